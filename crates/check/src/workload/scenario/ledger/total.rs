//! Checks that transfers of unknown outcome were done whole or not at all. Each account by itself
//! allows both, so only their total shows a debit without its credit.

use std::collections::BTreeMap;

use history::ErrorKind;
use history::verdicts::{AnomalyLocation, AnomalyType};

use super::explain::Explanation;
use super::{Account, Amount, Change, LedgerReport, Step, StepOperation, amount, show};

/// An account that was read before and after all its changes.
#[derive(Clone, Copy)]
struct AuditedAccount<'a> {
    last_read: &'a Step<'a>,
    /// The difference between those reads, less the acknowledged changes.
    unexplained: Amount,
    /// The sums of the changes of unknown outcome.
    credits: Amount,
    debits: Amount,
}

impl<'a> AuditedAccount<'a> {
    fn from_account(account: &Account<'a>) -> Option<AuditedAccount<'a>> {
        let first = account.reads.first()?;
        let last = account.reads.last()?;
        let unexplained = last.value - first.value;
        let mut audited = AuditedAccount { last_read: last.step, unexplained, credits: 0, debits: 0 };
        for Change { step, amount, ok } in &account.changes {
            let end = if *ok { step.done } else { step.sent };
            if step.sent < first.step.done || last.step.sent < end {
                return None;
            }
            match ok {
                true => audited.unexplained -= amount,
                false if *amount > 0 => audited.credits += amount,
                false => audited.debits += amount,
            }
        }
        Some(audited)
    }
}

/// A transfer of unknown outcome between two audited accounts.
struct UnknownTransfer<'a> {
    change: Change<'a>,
    from: AuditedAccount<'a>,
    to: AuditedAccount<'a>,
}

impl<'a> UnknownTransfer<'a> {
    fn from_operation(
        operation: &StepOperation<'a>,
        audited: &BTreeMap<&str, AuditedAccount<'a>>,
    ) -> Option<UnknownTransfer<'a>> {
        if operation.function != "transfer" || operation.is_ok() || !operation.may_have_happened() {
            return None;
        }
        let from = operation.field("from")?.to_string();
        let to = operation.field("to")?.to_string();
        let amount = amount(operation.field("amount")?)?;
        if from == to || amount <= 0 {
            return None;
        }
        let change = Change { step: operation.step, amount, ok: false };
        Some(UnknownTransfer { change, from: *audited.get(&*from)?, to: *audited.get(&*to)? })
    }

    /// Whether it may have arrived between the last reads of its accounts, so that only its credit
    /// (if `gap` is positive) or its debit was seen.
    fn may_be_late(&self, gap: Amount) -> bool {
        let (missed, seen) = if gap > 0 { (self.from, self.to) } else { (self.to, self.from) };
        let may_be_under_way =
            matches!(self.change.step.error(), None | Some(ErrorKind::Timeout | ErrorKind::Abandoned));
        may_be_under_way && missed.last_read.sent <= seen.last_read.done
    }
}

pub(super) fn check<'a>(
    operations: &[StepOperation<'a>],
    accounts: &BTreeMap<(&str, String), Account<'a>>,
    report: &mut LedgerReport,
) {
    let of_bank = accounts.iter().filter(|((object, _), _)| *object == "bank");
    let audited: BTreeMap<&str, AuditedAccount> =
        of_bank.filter_map(|((_, name), account)| Some((&**name, AuditedAccount::from_account(account)?))).collect();
    let transfers = Vec::from_iter(operations.iter().filter_map(|it| UnknownTransfer::from_operation(it, &audited)));
    let moved: Amount = transfers.iter().map(|it| it.change.amount).sum();
    let unexplained: Amount = audited.values().map(|it| it.unexplained).sum();
    let least = audited.values().map(|it| it.debits).sum::<Amount>() + moved;
    let most = audited.values().map(|it| it.credits).sum::<Amount>() - moved;
    let gap = unexplained - unexplained.clamp(least, most);
    if gap == 0 || transfers.is_empty() {
        return;
    }
    let (kind, excess) = if gap > 0 { (AnomalyType::MoneyMade, "much") } else { (AnomalyType::MoneyLost, "little") };
    let summary = format!("at the end, the accounts together hold {} too {excess}", show(gap.abs()));
    let late: Amount = transfers.iter().filter(|it| it.may_be_late(gap)).map(|it| it.change.amount).sum();
    if late >= gap.abs() {
        let causes = "a transfer without an answer was done by half, or arrived between the last reads";
        return report.undecided.push(format!("{summary}: {causes}"));
    }
    let suspects = transfers.iter().filter(|it| it.from.unexplained != 0 || it.to.unexplained != 0);
    let mut explanation = Explanation::default();
    explanation.conclude(summary);
    explanation
        .add_changes("these transfers may have been done by half", &Vec::from_iter(suspects.map(|it| it.change)));
    report.found.push(explanation.into_anomaly(kind, AnomalyLocation::Other("all accounts".into())));
}
