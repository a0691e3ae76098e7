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

#[cfg(test)]
mod tests {
    use history::{Answer, Invocation};

    use super::*;
    use history::verdicts::Verdict;

    fn feed(mut object: OnlineChecker, calls: &[(Function, &str, &str)]) -> (Vec<Alarm>, Verdict) {
        let mut alarms = Vec::new();
        for (at, (function, argument, answer)) in calls.iter().enumerate() {
            let datum = |text: &str| Datum::parse(text).expect(text);
            let invocation = Invocation::new("object", *function, 0, datum(argument));
            let ticket = object.invoke(at as u32 % 2, &invocation.request, &invocation.body);
            let answer = Answer::ok(datum(answer));
            alarms.extend(object.complete(ticket, &answer.completion, &answer.body, at as u64));
        }
        (alarms, object.progress().verdict())
    }

    #[test]
    fn every_kind_of_object_is_checked() {
        use Function::{Acquire, Add, Read, Txn};
        let of = |workload, model| OnlineChecker::for_workload(workload, model).expect(workload);
        let set = [(Add, "1", "null"), (Read, "null", "[1]"), (Add, "2", "null"), (Read, "null", "[1]")];
        let (alarms, verdict) = feed(of("set", "linearizable"), &set);
        assert_eq!((alarms.len(), alarms[0].at, verdict), (1, 3, Verdict::Invalid), "2 is lost");
        assert_eq!(feed(of("set", "linearizable"), &set[..3]).1, Verdict::Valid);
        let counter = [(Add, "1", "null"), (Read, "null", "1"), (Read, "null", "0")];
        assert_eq!(feed(of("counter", "linearizable"), &counter).0.len(), 1);
        let lock = [(Acquire, r#""a""#, "7"), (Acquire, r#""b""#, "8")];
        assert_eq!(feed(of("fenced-mutex", "linearizable"), &lock).0.len(), 1, "held twice");
        assert!(OnlineChecker::for_workload("kafka", "jepsen").is_none());
        let mut lists = of("list-append", "strict-serializable");
        let steps = |text| Datum::parse(text).expect(text);
        let append = steps(r#"[["append",0,1]]"#);
        let ticket = lists.invoke(0, &Request::read(0), &append);
        assert_eq!(lists.complete(ticket, &Completion::ok(history::NIL), &append, 1), None);
        let ticket = lists.invoke(1, &Request::read(0), &steps(r#"[["r",0,null]]"#));
        lists.complete(ticket, &Completion::ok(history::NIL), &steps(r#"[["r",0,[]]]"#), 2);
        let Object::Appends(appends) = &mut lists.0 else { panic!("lists") };
        assert!(appends.finish().is_some(), "the append is lost");
        assert_eq!(feed(of("list-append", "strict-serializable"), &[(Txn, "[]", "[]")]).1, Verdict::Valid);
    }
}
