//! Selects the online checker of a workload, and feeds it events in the recorder's format.

use history::{Completion, Datum, Function, Request, object};

use super::{Alarm, AppendStream, ObjectStream, Progress, RegisterStream, Step, Ticket};

/// The online checker of a run. An event is a [`Request`] or [`Completion`], plus a body for
/// non-numeric values.
pub struct OnlineChecker(Object);

enum Object {
    Registers(RegisterStream),
    Calls(ObjectStream),
    Appends(AppendStream),
}

/// The workloads with an online linearizability checker, and their [`ObjectStream::names`].
const CALLS: &[(&str, &str)] = &[
    ("set", "linearizable-set"),
    ("counter", "linearizable-counter"),
    ("fifo-queue", "fifo-queue"),
    ("fenced-mutex", "fenced-mutex"),
];

impl OnlineChecker {
    /// The checker of a workload and model; `None` if they can only be checked offline.
    pub fn for_workload(workload: &str, model: &str) -> Option<OnlineChecker> {
        let object = match (workload, model) {
            ("register" | "cas-register", "linearizable") => Object::Registers(RegisterStream::new()),
            ("list-append", "strict-serializable") => Object::Appends(AppendStream::default()),
            (_, "linearizable") => {
                let (_, name) = CALLS.iter().find(|(of, _)| *of == workload)?;
                Object::Calls(ObjectStream::for_object(name)?)
            }
            _ => return None,
        };
        Some(OnlineChecker(object))
    }

    /// Invokes an operation; `body` is its argument if that is not a number.
    pub fn invoke(&mut self, process: u32, request: &Request, body: &Datum) -> Ticket {
        match &mut self.0 {
            Object::Registers(registers) => registers.invoke(process, request),
            Object::Appends(appends) => {
                let steps: Vec<Step> = body.items().iter().filter_map(step).collect();
                appends.invoke(process, &steps)
            }
            Object::Calls(calls) => {
                let argument = i64::try_from(request.argument).unwrap_or(object::NOTHING);
                calls.invoke(process, request.key, action(request.function), argument)
            }
        }
    }

    /// Completes an operation at time `at`; `body` is its result if that is not a number. Returns
    /// the first violation of its object.
    pub fn complete(&mut self, ticket: Ticket, completion: &Completion, body: &Datum, at: u64) -> Option<Alarm> {
        match &mut self.0 {
            Object::Registers(registers) => registers.complete(ticket, completion, at),
            Object::Appends(appends) => {
                let lists: Vec<Vec<i64>> = body.items().iter().filter_map(read).collect();
                let lists: Vec<&[i64]> = lists.iter().map(Vec::as_slice).collect();
                appends.complete(ticket, completion.outcome, &lists, at)
            }
            Object::Calls(calls) => {
                let result = i64::try_from(completion.result).unwrap_or(object::NOTHING);
                calls.complete(ticket, completion.outcome, result, &integers(body), at)
            }
        }
    }

    /// The state of the check so far.
    pub fn progress(&self) -> &Progress {
        match &self.0 {
            Object::Registers(registers) => registers.progress(),
            Object::Calls(calls) => calls.progress(),
            Object::Appends(appends) => appends.progress(),
        }
    }
}

fn action(function: Function) -> object::ObjectAction {
    // An unknown function leaves the object undecided.
    object::ObjectAction::find(function.name()).unwrap_or(object::ObjectAction::Watch)
}

/// `["append", 3, 7]` or `["r", 3, null]`.
fn step(step: &Datum) -> Option<Step> {
    let [function, key, value] = step.items() else { return None };
    let key = u32::try_from(key.integer()?).ok()?;
    match function.text()? {
        "append" => Some(Step::Append { key, value: value.integer()? }),
        _ => Some(Step::Read { key }),
    }
}

/// The list of a completed read such as `["r", 3, [1, 2]]`.
fn read(step: &Datum) -> Option<Vec<i64>> {
    match step.items() {
        [function, _, list] if function.text() == Some("r") => Some(integers(list)),
        _ => None,
    }
}

fn integers(list: &Datum) -> Vec<i64> {
    list.items().iter().filter_map(Datum::integer).collect()
}
