//! Says what fills a resource.

use super::{Suspect, remedies};
use crate::CLIENTS;
use crate::summary::{CallSummary, LinkSummary, LoadSummary, largest, ratio};
use crate::wording::{percent, quoted, show_amount, time};

/// A call that comes so often for one request is in a loop.
const MIN_REPEATS: f64 = 5.0;
/// A call with this share of the time is the cause.
pub(super) const MAIN_SHARE: f64 = 0.4;
/// About what sending a call and reading its answer cost in an interpreter.
const CPU_SECONDS_PER_CALL: f64 = 0.000_3;
/// Linux delays an ACK by at least 40 ms, and Nagle's algorithm holds a second write back until it comes.
const DELAYED_ACK: std::ops::Range<f64> = 0.035..0.048;
/// The name that the decoders give a login.
const LOGIN: &str = "login";

pub(super) struct Cause {
    pub call: Option<String>,
    pub sentence: String,
    /// If it is another than the usual one for the resource.
    pub remedy: Option<&'static str>,
}

impl Cause {
    pub fn without_call(sentence: impl Into<String>) -> Cause {
        Cause { call: None, sentence: sentence.into(), remedy: None }
    }

    pub fn with_call(call: &str, sentence: String) -> Cause {
        Cause { call: Some(call.into()), sentence, remedy: None }
    }

    pub fn with_remedy(self, remedy: &'static str) -> Cause {
        Cause { remedy: Some(remedy), ..self }
    }
}

/// What a node computes for: its own calls if they are very many, or else those that it serves.
pub(super) fn of_cpu(suspect: &Suspect<'_>, cpu: f64) -> Cause {
    let calls = suspect.outgoing().flat_map(|link| link.calls.iter().map(move |call| (link, call)));
    let is_costly = |call: &CallSummary| {
        let cost = if call.name == LOGIN { call.demand() } else { call.rate * CPU_SECONDS_PER_CALL };
        cost >= MAIN_SHARE * cpu
    };
    let costly = largest(calls.filter(|(_, call)| is_costly(call)), |(_, call)| call.rate);
    costly.and_then(|(link, call)| repetition(suspect.load, link, call)).unwrap_or_else(|| served_call(suspect))
}

/// What the requests that a node has read wait for.
pub(super) fn of_waiting(suspect: &Suspect<'_>, in_service: f64) -> Cause {
    let link = largest(suspect.outgoing(), |link| link.in_flight());
    match link.filter(|link| link.in_flight() >= MAIN_SHARE * in_service) {
        Some(link) => longest_call(suspect.load, link),
        None => served_call(suspect),
    }
}

/// The call with most of a link's time.
pub(super) fn longest_call(load: &LoadSummary, link: &LinkSummary) -> Cause {
    let Some(call) = link.longest_call() else { return unseen() };
    repetition(load, link, call).unwrap_or_else(|| {
        let [name, to] = [&call.name, &link.to].map(|name| quoted(name));
        if DELAYED_ACK.contains(&call.body_seconds) && call.body_seconds >= MAIN_SHARE * call.answered_seconds {
            let late = time(call.body_seconds);
            let sentence = format!("The body of {name} comes {late} after its head, as long as a delayed ACK takes.");
            return Cause::with_call(&call.name, sentence).with_remedy(remedies::NO_DELAY);
        }
        let sentence = format!("Most time goes to {name}, for which {to} takes {}.", time(call.answered_seconds));
        Cause { remedy: remedies::of_statement(link, call), ..Cause::with_call(&call.name, sentence) }
    })
}

/// The call that gives a node most work. Behind a queue all calls are slow, so it goes by their
/// times without one.
pub(super) fn served_call(suspect: &Suspect<'_>) -> Cause {
    let seconds = |call: &CallSummary| call.own.unwrap_or(call.unloaded);
    let work = |call: &CallSummary| (call.rate * seconds(call)).min(call.in_flight);
    let Some(call) = largest(suspect.incoming(), |call| work(call)) else { return unseen() };
    let link = suspect.load.links_to(suspect.name).find(|link| link.calls.iter().any(|it| it.name == call.name));
    if let Some(cause) = link.and_then(|link| repetition(suspect.load, link, call)) {
        return cause;
    }
    let of_name: f64 = suspect.incoming().filter(|it| it.name == call.name).map(work).sum();
    let share = ratio(of_name, suspect.incoming().map(work).sum());
    let name = quoted(&call.name);
    if share < MAIN_SHARE {
        return Cause::without_call(format!("No call stands out: {name} has most of its time, {}.", percent(share)));
    }
    let includes_other_calls =
        call.own.is_none() && suspect.outgoing().any(|link| link.protocol.is_some() && link.rate() >= call.rate / 2.0);
    if includes_other_calls && suspect.incoming().count() > 1 {
        return Cause::without_call("To see which request causes that, begin with a light load.");
    }
    let sentence =
        format!("{name} takes {} of its time, {} a call without a queue.", percent(share), time(seconds(call)));
    Cause { remedy: link.and_then(|link| remedies::of_statement(link, call)), ..Cause::with_call(&call.name, sentence) }
}

/// A call in a loop, or a login for most requests.
fn repetition(load: &LoadSummary, link: &LinkSummary, call: &CallSummary) -> Option<Cause> {
    if link.from == CLIENTS || link.protocol.is_none() {
        return None;
    }
    let [name, from, to] = [&call.name, &link.from, &link.to].map(|name| quoted(name));
    if call.name == LOGIN {
        let sentence = format!("{from} logs in to {to} anew {} times a second.", show_amount(call.rate));
        return Some(Cause::with_call(LOGIN, sentence).with_remedy(remedies::KEEP_CONNECTIONS));
    }
    let counts = load.requests.iter().filter_map(|request| {
        let count = request.calls.as_ref()?.iter().find(|it| it.name == call.name && !it.is_uncertain)?.count;
        Some((count as f64, format!("each {}", quoted(&request.request))))
    });
    let on_average = (ratio(call.rate, load.clients.answered), "a request, on average".to_string());
    let (count, request) = largest(counts.filter(|it| it.0 >= MIN_REPEATS), |it| it.0).unwrap_or(on_average);
    let sentence = format!("{from} sends {name} to {to} {count:.0} times for {request}.");
    (count >= MIN_REPEATS).then(|| Cause::with_call(&call.name, sentence).with_remedy(remedies::BATCH))
}

fn unseen() -> Cause {
    Cause::without_call("Which requests cause that is not known, because no calls to it were decoded.")
}
