//! Calls that are refused, given up or repeated. They take little time, or hide where it goes.

use super::causes::Cause;
use super::{Suspect, remedies};
use crate::summary::{CallSummary, LinkSummary, largest, ratio};
use crate::wording::{percent, quoted, show_amount, time};
use crate::{Bottleneck, BottleneckKind, CLIENTS};

/// The share of errors that a usual objective allows.
const USUAL_ERROR_SHARE: f64 = 0.01;
/// A caller that gives up this share of its calls wastes much of the server's work.
const MIN_ABANDONED_SHARE: f64 = 0.1;
/// A call that a request causes so much more often than at light load is being repeated.
const MIN_GROWTH: f64 = 1.4;

fn refused(link: &LinkSummary) -> f64 {
    link.sum(|call| call.refused)
}

/// Follows the errors that the clients get to the node at which they begin.
pub(super) fn refusals_reach_clients(suspect: &Suspect<'_>) -> Option<Bottleneck> {
    const MIN_SHARE_OF_ERRORS: f64 = 0.3;
    let load = suspect.load;
    let front = largest(load.links_from(CLIENTS), |link| refused(link))?;
    if refused(front) < USUAL_ERROR_SHARE * load.clients.offered {
        return None;
    }
    let origin = Suspect { name: &front.to, link: Some(front), ..*suspect }.follow(|caller, link| {
        let errors: f64 = caller.load.links_to(caller.name).map(refused).sum();
        let of_service: f64 = super::replicas::links_like(caller.load, link).map(refused).sum();
        of_service >= MIN_SHARE_OF_ERRORS * errors
    });
    let link = origin.link?;
    let call = largest(&link.calls, |call| call.refused)?;
    // Other errors in HTTP follow from a timeout or a bug, and name no limit.
    let is_consequence = matches!(call.refusal.as_str(), "500" | "502" | "504");
    let gives_up = origin.outgoing().any(|link| abandoned_call(link).is_some());
    (!is_consequence && !gives_up).then(|| refusal(&origin, link, call))
}

/// The caller tries again, so its clients only wait.
pub(super) fn refusals_are_repeated(suspect: &Suspect<'_>) -> Option<Bottleneck> {
    let links = suspect.load.links.iter().filter(|link| link.from != CLIENTS);
    let calls = links.flat_map(|link| link.calls.iter().map(move |call| (link, call)));
    let is_repeated =
        |call: &CallSummary| call.growth >= MIN_GROWTH && call.refused >= call.sent * (1.0 - 1.0 / call.growth) / 2.0;
    let (link, call) = largest(calls.filter(|(_, call)| is_repeated(call)), |(_, call)| call.refused)?;
    Some(refusal(&Suspect { name: &link.to, link: Some(link), ..*suspect }, link, call))
}

fn refusal(suspect: &Suspect<'_>, link: &LinkSummary, call: &CallSummary) -> Bottleneck {
    let share = percent(ratio(refused(link), link.sum(|call| call.sent)).max(ratio(call.refused, call.sent)));
    let [name, caller] = [&call.name, &link.from].map(|name| quoted(name));
    let limit = format!("{} refuses {share} of the calls {name}, with {}.", suspect.label(), call.refusal);
    let accepted = format!(
        "It takes about {} a second, and {} at once.",
        show_amount(call.sent - call.refused),
        show_amount(link.in_flight())
    );
    let cause = Cause::with_call(&call.name, accepted + &repeats(&caller, call));
    let is_conflict = ["40001", "40P01", "55P03", "1205", "1213"].iter().any(|code| call.refusal.ends_with(code));
    let cause = match call.refusal.as_str() {
        _ if is_conflict => cause.with_remedy(remedies::FEWER_CONFLICTS),
        "error 53300" | "error 1040" | "error 1203" => cause.with_remedy(remedies::FEWER_CONNECTIONS),
        _ => cause,
    };
    suspect.bottleneck(BottleneckKind::Refusals, limit, cause)
}

fn repeats(caller: &str, call: &CallSummary) -> String {
    if call.growth < MIN_GROWTH {
        return String::new();
    }
    format!(" {caller} retries: it sends {} times as many for a request as at light load.", show_amount(call.growth))
}

fn abandoned_call(link: &LinkSummary) -> Option<&CallSummary> {
    let is_often = link.sum(|call| call.abandoned) >= MIN_ABANDONED_SHARE * link.sum(|call| call.sent);
    largest(&link.calls, |call| call.abandoned).filter(|call| is_often && call.abandoned > 0.0 && link.from != CLIENTS)
}

/// A server goes on with calls that were given up. So its workers and its queue cannot be counted from outside.
pub(super) fn add_timeouts(suspect: &Suspect<'_>, found: &mut Bottleneck) {
    let Some((link, call)) = suspect.link.and_then(|link| Some((link, abandoned_call(link)?))) else { return };
    let caller = quoted(&link.from);
    let sentence = format!(
        "{caller} gives up {} of its calls {} after {}.{}",
        percent(ratio(call.abandoned, call.sent)),
        quoted(&call.name),
        time(call.timeout),
        repeats(&caller, call)
    );
    use BottleneckKind::{Concurrency, Dependency, Unknown, Workers};
    if !matches!(found.kind, Workers | Concurrency | Dependency | Unknown) {
        found.cause += &format!(" {sentence}");
        return;
    }
    let state = match suspect.node() {
        _ if suspect.leaves_requests_unread() => "has no free worker".to_string(),
        _ if call.unloaded > 0.0 => format!("answers in {} without a queue, but not now", time(call.unloaded)),
        _ => "does not answer in time".into(),
    };
    let limit = format!("Calls to {} time out: it {state}.", suspect.label());
    *found = suspect.bottleneck(BottleneckKind::Timeouts, limit, Cause::with_call(&call.name, sentence));
}
