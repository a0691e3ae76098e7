//! Checks that no sale takes the stock below zero.

use history::verdicts::sort::sort_by_key;

use super::bounds::AccountBounds;
use super::explain::{Explanation, races};
use super::{Account, Change, show};

/// Finds the first acknowledged sale at which more was sold than there can have been.
pub(super) fn oversold<'a>(account: &Account<'a>, bounds: &AccountBounds<'a>) -> Option<Explanation<'a>> {
    let mut sales = Vec::from_iter(account.changes.iter().copied().filter(|change| change.ok && change.amount < 0));
    sort_by_key(&mut sales, |sale| sale.step.done);
    let sold = |sale: &Change| -bounds.debits.ended.until(sale.step.done);
    // The initial stock that the sales up to this one need.
    let needed = |sale: &Change| sold(sale) - bounds.credits.begun.until(sale.step.done);
    let upper = bounds.reads.iter().map(|bound| bound.always.upper).min()?;
    let over = sales.iter().position(|sale| needed(sale) > upper.min(bounds.before(sale.step.sent).upper))?;
    let sale = sales[over];

    let proofs = || bounds.reads.iter().filter(|bound| needed(&sale) > bound.at(sale.step.sent).upper);
    let earlier_proof = proofs().rfind(|bound| bound.read.step.done < sale.step.sent);
    let proof = earlier_proof.or_else(|| proofs().next())?;
    let worst = sales[over..].iter().rev().max_by_key(|sale| needed(sale))?;
    let excess = needed(worst) - proof.at(sale.step.sent).upper;
    let sold_before = earlier_proof.map_or(0, |bound| -bounds.debits.acknowledged.until(bound.read.step.done));
    let total = sold(worst) - sold_before;

    let mut explanation = Explanation::default();
    explanation.add_read(proof.read);
    let since = if sold_before > 0 { "after that, " } else { "" };
    let available = show(total - excess);
    explanation
        .conclude(format!("{since}there were never more than {available} to sell, and {} were sold", show(total)));
    explanation.add_step("the first that was sold although none was left", sale.step);
    let start = earlier_proof.map_or(0, |bound| bound.read.step.sent);
    add_rivals(&mut explanation, sale, account.changes_between(start, sale.step.done));
    Some(explanation)
}

/// Names the sale that took the last item, and two that may have been counted as one.
fn add_rivals<'a>(explanation: &mut Explanation<'a>, sale: Change<'a>, mut changes: Vec<Change<'a>>) {
    changes.retain(|it| it.amount < 0 && it.step.done <= sale.step.done && it.step.index != sale.step.index);
    let Some(previous) = changes.iter().max_by_key(|change| change.step.done) else { return };
    if sale.step.sent < previous.step.done {
        return explanation.add_race([*previous, sale]);
    }
    explanation.add_step("the sale before it", previous.step);
    if let Some(pair) = races(&changes).last() {
        explanation.add_race(pair);
    }
}

/// Finds a read of a stock that has fallen below zero, whatever became of sales with unknown outcome.
/// A stock that was negative before the run is not the run's doing.
pub(super) fn negative_read<'a>(account: &Account<'a>, bounds: &AccountBounds<'a>) -> Option<Explanation<'a>> {
    let mut reads = bounds.reads.iter().map(|bound| bound.read);
    let mut highest = reads.clone().next()?;
    let negative = reads.find(|read| {
        if read.value > highest.value && highest.value < 0 {
            highest = *read;
        }
        let has_fallen = highest.step.done < read.step.sent && highest.value > read.value;
        read.value < 0 && (has_fallen || bounds.debits.ended.before(read.step.sent) < 0)
    })?;
    let mut sales = account.changes_between(0, negative.step.done);
    sales.retain(|change| change.amount < 0);
    let mut explanation = Explanation::default();
    explanation.add_read(negative);
    explanation.conclude("the stock has fallen below zero, so more was sold than there was".into());
    explanation.add_changes("the sales before that", &sales);
    Some(explanation)
}
