//! Checks accounts and stock in scenarios: the changes must explain the reads. `O(n log n)`.
//!
//! Let an account start at `c`. A read of `v` means that `v - c` is the sum of all changes that
//! ended before it began, plus any that overlap it or have unknown outcome. That bounds `c`. If the
//! bounds of two reads are disjoint, money was created or lost between them. Stock must also never
//! fall below zero.

use std::collections::BTreeMap;

use check_object::counter::PrefixSums;
use check_report::Anomaly;
use check_types::AnomalyType;
use check_types::sort::sort_by_key;
use history::event::Value;

use super::anomaly;
use super::step::{Step, StepOperation};

/// Whether this module checks the operations on `object`.
pub(super) fn handles(object: &str) -> bool {
    ["bank", "stock"].contains(&object)
}

/// The result of the check.
#[derive(Default)]
pub(super) struct LedgerReport {
    pub found: Vec<Anomaly>,
    pub undecided: Vec<String>,
}

/// An amount in millionths, so that prices are exact.
type Amount = i128;
const ONE: Amount = 1_000_000;

#[derive(Clone, Copy)]
struct Change<'a> {
    step: &'a Step<'a>,
    amount: Amount,
    ok: bool,
}

#[derive(Clone, Copy)]
struct Read<'a> {
    step: &'a Step<'a>,
    value: Amount,
}

/// One account, or one kind of goods.
#[derive(Default)]
struct Account<'a> {
    changes: Vec<Change<'a>>,
    reads: Vec<Read<'a>>,
}

pub(super) fn decide(operations: &[StepOperation<'_>]) -> LedgerReport {
    let mut ledger = LedgerReport::default();
    let mut accounts: BTreeMap<(&str, String), Account> = BTreeMap::new();
    for operation in operations.iter().filter(|operation| operation.may_have_happened()) {
        if let Err(error) = record(operation, &mut accounts) {
            ledger.undecided.push(format!("{error}: {}", operation.step.describe()));
        }
    }
    for ((object, name), account) in &accounts {
        let name = if *object == "stock" { format!("item {name}") } else { format!("account {name}") };
        match account.contradiction(*object == "stock", &name) {
            Some(found) => ledger.found.push(found),
            None => ledger.undecided.extend(account.undecided_reason(&name)),
        }
    }
    // Report only the first reason, and count the others.
    let more = ledger.undecided.len().saturating_sub(1);
    ledger.undecided.truncate(1);
    if let Some(undecided_reason) = ledger.undecided.first_mut().filter(|_| more > 0) {
        undecided_reason.push_str(&format!(" (and {more} more like this)"));
    }
    ledger
}

/// Enters an operation into the accounts that it changes or reads.
fn record<'a>(
    operation: &StepOperation<'a>,
    accounts: &mut BTreeMap<(&'a str, String), Account<'a>>,
) -> Result<(), String> {
    let (step, ok) = (operation.step, operation.is_ok());
    let name =
        |field: &str| operation.field(field).map(|name| name.to_string()).ok_or(format!("`{field}` has no value"));
    let changes = match operation.function {
        "transfer" => vec![("from", -1), ("to", 1)],
        "deposit" => vec![("account", 1)],
        "withdraw" => vec![("account", -1)],
        "sell" => vec![("item", -1)],
        "restock" => vec![("item", 1)],
        _ if !ok => return Ok(()),
        _ => {
            let value = operation.answer().and_then(amount).ok_or("the value read is not a number")?;
            let name = name(if operation.object == "stock" { "item" } else { "account" })?;
            accounts.entry((operation.object, name)).or_default().reads.push(Read { step, value });
            return Ok(());
        }
    };
    let amount = operation.field("amount").and_then(amount).ok_or("`amount` is not a number")?;
    let names = changes.iter().map(|(field, _)| name(field)).collect::<Result<Vec<String>, String>>()?;
    // A transfer to the same account changes nothing.
    if names.len() == 2 && names[0] == names[1] {
        return Ok(());
    }
    for (name, (_, sign)) in names.into_iter().zip(changes) {
        accounts.entry((operation.object, name)).or_default().changes.push(Change { step, amount: sign * amount, ok });
    }
    Ok(())
}

/// `12`, `12.50`, `"12.50"`. Amounts are rounded to millionths: servers that add floats answer
/// 0.30000000000000004.
fn amount(value: Value<'_>) -> Option<Amount> {
    if let Some(number) = value.integer() {
        return Some(Amount::from(number) * ONE);
    }
    let text = value.word()?.trim();
    let float: f64 = text.parse().or_else(|_| text.replacen(',', ".", 1).parse()).ok()?;
    let scaled = (float * ONE as f64).round();
    (scaled.abs() < 1e30).then_some(scaled as Amount)
}

fn show(amount: Amount) -> String {
    let (whole, part) = (amount.abs() / ONE, amount.abs() % ONE);
    let part = if part == 0 { String::new() } else { format!(".{part:06}").trim_end_matches('0').to_string() };
    format!("{}{whole}{part}", if amount < 0 { "-" } else { "" })
}

/// The bounds that one read puts on the initial balance.
#[derive(Clone, Copy)]
struct Bound<'a> {
    read: Read<'a>,
    lower: Amount,
    upper: Amount,
}

impl<'a> Account<'a> {
    fn contradiction(&self, is_stock: bool, name: &str) -> Option<Anomaly> {
        let bounds = self.bounds();
        // The initial amount is at least `lower` by one read, and at most `upper` by the other.
        let lower = bounds.iter().max_by_key(|bound| bound.lower)?;
        let upper = bounds.iter().min_by_key(|bound| bound.upper)?;
        if is_stock && let Some(found) = self.oversold(upper, name) {
            return Some(found);
        }
        if lower.lower <= upper.upper {
            return None;
        }
        let is_surplus = lower.read.step.sent > upper.read.step.sent;
        let (first, last) = if is_surplus { (upper.read, lower.read) } else { (lower.read, upper.read) };
        let (changed, gap) = (last.value - first.value, lower.lower - upper.upper);
        let explained = if is_surplus { changed - gap } else { changed + gap };
        let kind = match (is_stock, is_surplus) {
            (true, true) => AnomalyType::StockTooHigh,
            (true, false) => AnomalyType::StockTooLow,
            (false, true) => AnomalyType::MoneyMade,
            (false, false) => AnomalyType::MoneyLost,
        };
        let limit = if is_surplus { "at most" } else { "at least" };
        let mut story = vec![
            format!("{} was read: {}", show(first.value), first.step.describe()),
            format!("{} was read: {}", show(last.value), last.step.describe()),
            format!(
                "between them it changed by {}; what was done explains {limit} {}, which is {} {}",
                show(changed),
                show(explained),
                show(gap),
                if is_surplus { "too much" } else { "too little" }
            ),
        ];
        let mut steps = vec![first.step, last.step];
        self.explain_overlap(if is_surplus { -gap } else { gap }, &mut story, &mut steps);
        Some(anomaly(kind, name.to_string(), story, &steps))
    }

    /// Sums the credits or the debits: by completion (acknowledged only), or by invocation.
    fn change_sums(&self, credits: bool, completed: bool) -> PrefixSums {
        let selected = self.changes.iter().filter(|change| (change.amount > 0) == credits && (change.ok || !completed));
        let timed = selected.map(|change| (if completed { change.step.done } else { change.step.sent }, change.amount));
        PrefixSums::from_additions(timed.collect())
    }

    fn bounds(&self) -> Vec<Bound<'a>> {
        let [credits_begun, credits_ended] = [false, true].map(|ended| self.change_sums(true, ended));
        let [debits_begun, debits_ended] = [false, true].map(|ended| self.change_sums(false, ended));
        let bound = |read: &Read<'a>| {
            let (sent, done) = (read.step.sent, read.step.done);
            let low = credits_ended.before(sent) + debits_begun.until(done);
            let high = credits_begun.until(done) + debits_ended.before(sent);
            Bound { read: *read, lower: read.value - high, upper: read.value - low }
        };
        self.reads.iter().map(bound).collect()
    }

    /// Finds the sale at which the total sold exceeds the maximum possible stock.
    fn oversold(&self, upper: &Bound<'a>, name: &str) -> Option<Anomaly> {
        let (credits_begun, debits_ended) = (self.change_sums(true, false), self.change_sums(false, true));
        let mut sales: Vec<&Change> = self.changes.iter().filter(|change| change.ok && change.amount < 0).collect();
        sort_by_key(&mut sales, |sale| sale.step.done);
        let available = |sale: &Change| upper.upper + credits_begun.until(sale.step.done);
        let sold = |sale: &Change| -debits_ended.until(sale.step.done);
        let over = sales.iter().position(|sale| sold(sale) > available(sale))?;
        let sale = sales[over];
        let last = sales[sales.len() - 1];
        let mut story = vec![
            format!("{} was read: {}", show(upper.read.value), upper.read.step.describe()),
            format!("there were never more than {} to sell, and {} were sold", show(available(last)), show(sold(last))),
            format!("the first that was sold although none was left: {}", sale.step.describe()),
        ];
        let mut steps = vec![upper.read.step, sale.step];
        self.explain_overlap(sale.amount, &mut story, &mut steps);
        Some(anomaly(AnomalyType::Oversold, name.to_string(), story, &steps))
    }

    /// Mentions two concurrent changes, of which one may have overwritten the other.
    fn explain_overlap(&self, amount: Amount, story: &mut Vec<String>, steps: &mut Vec<&'a Step<'a>>) {
        let Some(pair) = self.overlapping_changes(amount) else { return };
        story.push("these two were done at the same time, and one may have undone the other:".to_string());
        story.extend(pair.map(|change| format!("{}: {}", show(change.amount), change.step.describe())));
        let is_new = |step: &&Step| !steps.iter().any(|old| std::ptr::eq(*old, *step));
        let new: Vec<_> = pair.iter().map(|change| change.step).filter(is_new).collect();
        steps.extend(new);
    }

    /// Two concurrent changes. Prefers a pair with a change of `amount`, which may be the lost one.
    fn overlapping_changes(&self, amount: Amount) -> Option<[Change<'a>; 2]> {
        let mut changes: Vec<Change> = self.changes.iter().copied().filter(|change| change.ok).collect();
        sort_by_key(&mut changes, |change| change.step.sent);
        let pairs = || {
            changes.iter().enumerate().flat_map(|(at, one)| {
                let later = changes[at + 1..].iter().take_while(|other| other.step.sent < one.step.done);
                later.map(|other| [*one, *other])
            })
        };
        pairs().find(|pair| pair.iter().any(|change| change.amount == amount)).or_else(|| pairs().next())
    }

    /// Why the account is undecided: some changes are not enclosed by two reads.
    fn undecided_reason(&self, name: &str) -> Option<String> {
        let acknowledged = || self.changes.iter().filter(|change| change.ok);
        let first = acknowledged().map(|change| change.step.sent).min()?;
        let last = acknowledged().map(|change| change.step.done).max()?;
        let before = self.reads.iter().any(|read| read.step.done <= first);
        let after = self.reads.iter().any(|read| read.step.sent >= last);
        let what = match (before, after) {
            (true, true) => return None,
            (false, true) => "before its first change",
            (true, false) => "after its last change",
            (false, false) => "before and after its changes",
        };
        let hint = "`[[workload.audit]]` reads at both ends of the run";
        Some(format!("nobody knows what {name} held {what}; {hint}"))
    }
}
