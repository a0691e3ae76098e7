//! A lock in a database. It gives each connection a thread, so a statement that has become slow
//! while its thread sleeps waits for another.

use super::causes::{Cause, MAIN_SHARE};
use super::{QUEUEING_FACTOR, Suspect, remedies};
use crate::summary::{CallSummary, LinkSummary, largest, ratio};
use crate::wording::{quoted, show_amount, time};
use crate::{Bottleneck, BottleneckKind};

const MIN_SLEEPING: f64 = 1.0;
/// A lock that is held for less of the time has no long queue.
const MIN_HOLDERS: f64 = 0.5;
/// More holders have different rows.
const ONE_HOLDER: f64 = 1.3;

/// The statement takes the lock itself, and its transaction goes on.
pub(super) fn held_by_transaction(suspect: &Suspect<'_>) -> Option<Bottleneck> {
    let (link, statement) = sleeping_statement(suspect)?;
    let holders: f64 = suspect.incoming().filter(|call| call.name == statement.name).map(|call| call.holders).sum();
    if holders < MIN_HOLDERS {
        return None;
    }
    let caller = quoted(&link.from);
    let held = time(ratio(statement.holders, statement.rate));
    let cause = match &statement.held_during {
        Some((call, during)) if *during >= MAIN_SHARE * statement.holders => {
            let sentence = format!("{caller} holds it during {}, for {held}.", quoted(call));
            Cause::with_call(call, sentence).with_remedy(remedies::CALL_OUTSIDE_TRANSACTION)
        }
        _ => Cause::without_call(format!("{caller} holds it for {held}, until its transaction ends.")),
    };
    let mut found = describe(suspect, statement, cause);
    found.figures.push(format!("{} transactions are between its reply and their end", show_amount(holders)));
    found.is_weak = holders > ONE_HOLDER || suspect.node().is_none();
    Some(found)
}

/// Another statement holds the lock, or a session does.
pub(super) fn without_holder(suspect: &Suspect<'_>) -> Option<Bottleneck> {
    suspect.node()?;
    let (_, statement) = sleeping_statement(suspect)?;
    // A commit that sleeps waits for a replica or for the log.
    if statement.name.starts_with("COMMIT") {
        return None;
    }
    // The earlier statements of the waiting transactions are held too, but block nobody.
    let is_waiting = |call: &CallSummary| call.held_during.as_ref().is_some_and(|(name, _)| *name == statement.name);
    let others = suspect.incoming().filter(|call| call.holders >= MIN_HOLDERS / 2.0 && !is_waiting(call));
    let cause = match largest(others, |call| call.holders) {
        Some(call) => {
            let held = time(call.holders / call.rate);
            Cause::with_call(&call.name, format!("Transactions stay open for {held} after {}.", quoted(&call.name)))
        }
        None => long_statement(suspect, statement).unwrap_or(Cause::without_call("Who holds it was not seen.")),
    };
    Some(Bottleneck { is_weak: true, ..describe(suspect, statement, cause) })
}

/// One that runs meanwhile, is long also without a queue, and lasts as long as the others wait.
fn long_statement(suspect: &Suspect<'_>, waiting: &CallSummary) -> Option<Cause> {
    let links = suspect.load.links_to(suspect.name);
    let calls = links.flat_map(|link| link.calls.iter().map(move |call| (link, call)));
    let may_hold = |call: &CallSummary| {
        let is_long = call.slowdown() < QUEUEING_FACTOR && call.seconds() >= waiting.seconds();
        is_long && call.in_flight >= MIN_HOLDERS / 2.0
    };
    let (link, call) = largest(calls.filter(|(_, call)| may_hold(call)), |(_, call)| call.in_flight)?;
    let sentence =
        format!("Meanwhile {} runs {}, for {}.", quoted(&link.from), quoted(&call.name), time(call.seconds()));
    Some(Cause::with_call(&call.name, sentence).with_remedy(remedies::OTHER_HOLDER))
}

fn sleeping_statement<'a>(suspect: &Suspect<'a>) -> Option<(&'a LinkSummary, &'a CallSummary)> {
    let link = suspect.link.filter(|link| link.is_sql())?;
    let is_proxy = suspect.outgoing().any(|onward| onward.is_sql() && onward.rate() >= link.rate() / 2.0);
    if is_proxy || suspect.leaves_requests_unread() {
        return None;
    }
    let statement = link.longest_call().filter(|call| call.slowdown() >= QUEUEING_FACTOR)?;
    let sleeping = suspect.in_flight() - suspect.node().map_or(0.0, |node| node.active_threads());
    (sleeping >= MIN_SLEEPING.max(suspect.in_flight() / 2.0)).then_some((link, statement))
}

fn describe(suspect: &Suspect<'_>, statement: &CallSummary, cause: Cause) -> Bottleneck {
    let limit = format!("Requests wait for a lock in {}, at {}.", suspect.label(), quoted(&statement.name));
    let mut found = suspect.bottleneck(BottleneckKind::Lock, limit, cause);
    found.figures.push(format!(
        "{} connections are in that statement, which takes {} instead of {}",
        show_amount(statement.in_flight),
        time(statement.seconds()),
        time(statement.unloaded)
    ));
    found.figures.extend(suspect.node().map(|node| {
        format!(
            "only {} threads of {} use a processor or the disk",
            show_amount(node.active_threads()),
            suspect.label()
        )
    }));
    found
}
