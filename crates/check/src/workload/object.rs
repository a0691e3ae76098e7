//! The workloads of queues, stacks, sets, counters, locks, banks and logs, and their [`Object`]s.

use crate::object::{self as object, Findings, Object, check_object, conclude};
use crate::report::Report;
use history::event::Events;
use history::object::{ObjectAction, Objects, from_events};

use super::{CheckError, CheckRequest, JEPSEN, Workload, observed, unread};

/// Defines workloads, mapping each of their models to an object.
macro_rules! workloads {
    ($($workload:ident, $name:literal, $aliases:expr, $summary:literal, { $($model:expr => $object:path),+ } $(, settings $settings:expr)?;)+) => {$(
        pub(super) const $workload: Workload = Workload {
            name: $name,
            aliases: $aliases,
            summary: $summary,
            models: &[$($model),+],
            settings: workloads!(@settings $($settings)?),
            decide: |events, model, request| decide(events, model, request, &[$(($model, &$object)),+]),
        };
    )+};
    (@settings) => { &[] };
    (@settings $settings:expr) => { $settings };
}

workloads! {
    FIFO_QUEUE, "fifo-queue", &["queue"], "`enqueue` and `dequeue` of a queue, first in, first out",
        { "linearizable" => object::queue::FIFO_QUEUE, "at-least-once" => object::delivery::AT_LEAST_ONCE_QUEUE, JEPSEN => object::delivery::TOTAL_QUEUE };
    AT_LEAST_ONCE, "at-least-once", &["at-least-once-queue"], "`enqueue` and `dequeue` of a queue that may deliver a value twice",
        { "at-least-once" => object::delivery::AT_LEAST_ONCE_QUEUE, JEPSEN => object::delivery::TOTAL_QUEUE };
    TOTAL_QUEUE, "total-queue", &[], "`enqueue`, `dequeue` and a last `drain` of a queue",
        { JEPSEN => object::delivery::TOTAL_QUEUE, "at-least-once" => object::delivery::AT_LEAST_ONCE_QUEUE };
    STACK, "stack", &[], "`push` and `pop` of a stack", { "linearizable" => object::model::STACK };
    PRIORITY_QUEUE, "priority-queue", &[], "`enqueue` and `dequeue` of a queue that gives its least value first",
        { "linearizable" => object::model::PRIORITY_QUEUE };
    SET, "set", &[], "`add` (and `remove`, `contains`) of elements and a `read` of the whole set at the end",
        { JEPSEN => object::set::SET, "linearizable" => object::set::LINEARIZABLE_SET };
    SET_FULL, "set-full", &[], "`add` of elements and `read`s of the whole set all the time",
        { JEPSEN => object::set::SET_FULL, "linearizable" => object::set::SET_FULL_LINEARIZABLE };
    KV, "kv", &[], "`get`, `put` and `append` of strings, one for each key", { "linearizable" => object::strings::KV };
    COUNTER, "counter", &[], "`add` to a number and `read` of it",
        { JEPSEN => object::counter::COUNTER, "linearizable" => object::counter::LINEARIZABLE_COUNTER };
    PN_COUNTER, "pn-counter", &[], "`add` to a number, also of less than nothing, and `read` of it at the end",
        { JEPSEN => object::counter::PN_COUNTER, "linearizable" => object::counter::LINEARIZABLE_COUNTER };
    MUTEX, "mutex", &["lock"], "`acquire` and `release` of a lock, by anyone", { "linearizable" => object::model::MUTEX };
    OWNED_MUTEX, "owned-mutex", &["owner-aware-mutex"], "`acquire` and `release` of a lock, by its holder",
        { "linearizable" => object::lock::OWNED_MUTEX };
    FENCED_MUTEX, "fenced-mutex", &[], "`acquire` of a lock that gives a token, and `release` by its holder",
        { "linearizable" => object::lock::FENCED_MUTEX };
    GUARDED_FILE, "guarded-file", &[],
        "`acquire` of a lock that gives a token, `write` of `[token value]`, `read`, and `release`; a lock may also be lost",
        { "linearizable" => object::guarded_file::GUARDED_FILE };
    BANK, "bank", &[], "`transfer` between accounts and `read` of them all", { JEPSEN => object::bank::BANK };
    UNIQUE_IDS, "unique-ids", &[], "`generate` of an id", { JEPSEN => object::unique_ids::UNIQUE_IDS };
    BROADCAST, "broadcast", &["g-set"], "`broadcast` (or `add`) of elements to nodes that replicate them, and `read`s of all",
        { "convergence" => object::broadcast::BROADCAST };
    LEADER, "leader", &["leader-election"], "`inspect` of `[leader term]`", { "one-leader" => object::leader::LEADER };
    LONG_FORK, "long-fork", &[], "transactions that write one key, once, or read a group of keys",
        { JEPSEN => object::long_fork::LONG_FORK }, settings &[("group-size", "how many keys are read together; inferred from the reads by default")];
}

fn decide(
    events: &Events,
    model: &str,
    request: &CheckRequest,
    objects: &[(&str, &'static Object)],
) -> Result<Report, CheckError> {
    let missing = || CheckError::Unsupported(format!("no object has the model `{model}`"));
    let (_, object) = objects.iter().find(|(name, _)| *name == model).ok_or_else(missing)?;
    let history = from_events(events)?;
    Ok(with_evidence(check_object(&history, object, &request.options), &history, object.name, request))
}

/// The setting of `kafka` for logs that drop their oldest records.
pub const RETENTION: &str = "retention";

pub(super) const KAFKA: Workload = Workload {
    name: "kafka",
    aliases: &[],
    summary: "`send` to and `poll` of append-only logs",
    models: &[JEPSEN],
    settings: &[(RETENTION, "`true` if the logs drop their oldest records")],
    decide: |events, model, request| {
        let object = match request.settings.get(RETENTION).map(String::as_str) {
            None | Some("false") => &object::log::KAFKA,
            Some("true") => &object::log::KAFKA_WITH_RETENTION,
            Some(other) => {
                return Err(CheckError::Unsupported(format!("`{RETENTION}` is `true` or `false`, not `{other}`")));
            }
        };
        decide(events, model, request, &[(JEPSEN, object)])
    },
};

pub(super) const COMMENTS: Workload = Workload {
    name: "comments",
    aliases: &[],
    summary: "`write` of rows and `read`s of them all",
    models: &[JEPSEN, "linearizable"],
    settings: &[],
    decide: |events, model, request| {
        let mut history = from_events(events)?;
        // The rows are a set that only grows.
        let writes = history.calls.iter_mut().filter(|call| call.action == ObjectAction::Transact);
        writes.for_each(|call| call.action = ObjectAction::Add);
        let object = if model == JEPSEN { &object::comments::COMMENTS } else { &object::set::LINEARIZABLE_SET };
        Ok(with_evidence(check_object(&history, object, &request.options), &history, object.name, request))
    },
};

pub(super) const MULTI_REGISTER: Workload = Workload {
    name: "multi-register",
    aliases: &[],
    summary: "transactions that `read` and `write` several registers at once",
    models: &["linearizable"],
    settings: &[("initial", "what every register holds at first; what the first read of it finds, by default")],
    decide: |events, _, request| {
        let initial = request.number("initial")?;
        check_with_settings(events, request, MULTI_REGISTER.name, |history| {
            object::multi_register::decide(history, &request.options, initial)
        })
    },
};

pub(super) const REENTRANT: Workload = Workload {
    name: "reentrant-mutex",
    aliases: &["reentrant"],
    summary: "`acquire` and `release` of a lock that its holder may take again",
    models: &["linearizable"],
    settings: &[("holds", "how often its holder may take it; unlimited by default")],
    decide: |events, _, request| {
        let max_holds = request.number("holds")?.unwrap_or(u32::MAX);
        check_with_settings(events, request, REENTRANT.name, |history| {
            object::lock::reentrant(history, &request.options, max_holds)
        })
    },
};

pub(super) const SEMAPHORE: Workload = Workload {
    name: "semaphore",
    aliases: &[],
    summary: "`acquire` and `release` of permits",
    models: &["linearizable"],
    settings: &[("permits", "how many there are; 2 by default")],
    decide: |events, _, request| {
        let permits = request.number("permits")?.unwrap_or(2);
        check_with_settings(events, request, SEMAPHORE.name, |history| {
            object::lock::semaphore(history, &request.options, permits)
        })
    },
};

fn check_with_settings(
    events: &Events,
    request: &CheckRequest,
    workload: &str,
    decide: impl FnOnce(&Objects) -> Findings,
) -> Result<Report, CheckError> {
    let history = from_events(events)?;
    let findings = object::show(&history, workload, &request.settings, &request.options, || decide(&history));
    let report = conclude(&history, "linearizable", findings, &request.options);
    Ok(with_evidence(report, &history, workload, request))
}

/// Turns a vacuous `valid` into `unknown`.
pub(super) fn with_evidence(report: Report, history: &Objects, object: &str, request: &CheckRequest) -> Report {
    let report = report.unless_unobserved(|| observed::objects(history));
    request.unless_unread(report, || unread::objects(history, object))
}
