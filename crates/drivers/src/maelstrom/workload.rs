//! Translates operations into the requests of Maelstrom's workloads, and their replies into
//! completions.

use history::{Answer, Completion, Datum, ErrorKind, Function, Invocation, NIL};

base::named_enum! {
    /// A Maelstrom workload, which defines the requests that nodes must serve.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    pub enum MaelstromWorkload {
        /// Nodes echo a text.
        Echo => "echo",
        /// Nodes generate unique ids.
        UniqueIds => "unique-ids",
        /// A message reaches every node.
        Broadcast => "broadcast",
        /// A set that only grows.
        GSet => "g-set",
        /// A counter that only grows.
        GCounter => "g-counter",
        /// A counter that grows and shrinks.
        PnCounter => "pn-counter",
        /// Registers with compare-and-set.
        LinKv => "lin-kv",
        /// Transactions over lists.
        TxnListAppend => "txn-list-append",
        /// Transactions over registers.
        TxnRwRegister => "txn-rw-register",
        /// Logs.
        Kafka => "kafka",
    }
    with names
}

impl MaelstromWorkload {
    /// The `workload.kind` that generates its operations.
    pub fn workload(self) -> &'static str {
        match self {
            MaelstromWorkload::Echo | MaelstromWorkload::UniqueIds => "unique-ids",
            MaelstromWorkload::Broadcast | MaelstromWorkload::GSet => "set-full",
            MaelstromWorkload::GCounter | MaelstromWorkload::PnCounter => "pn-counter",
            MaelstromWorkload::LinKv => "cas-register",
            MaelstromWorkload::TxnListAppend => "list-append",
            MaelstromWorkload::TxnRwRegister => "rw-register",
            MaelstromWorkload::Kafka => "kafka",
        }
    }

    pub(super) fn functions(self) -> &'static [Function] {
        match self {
            MaelstromWorkload::Echo | MaelstromWorkload::UniqueIds => &[Function::Generate],
            MaelstromWorkload::Broadcast
            | MaelstromWorkload::GSet
            | MaelstromWorkload::GCounter
            | MaelstromWorkload::PnCounter => &[Function::Add, Function::Read],
            MaelstromWorkload::LinKv => Function::OF_REGISTERS,
            MaelstromWorkload::TxnListAppend | MaelstromWorkload::TxnRwRegister => &[Function::Txn],
            MaelstromWorkload::Kafka => &[Function::Send, Function::Poll, Function::Commit, Function::Assign],
        }
    }

    /// The fields of the request other than `msg_id`; `None` if this workload has no such
    /// operation, or it cannot succeed. The pair of client and number is unique to the request.
    pub(super) fn request(
        self,
        invocation: &Invocation,
        (client, number): (u32, i64),
    ) -> Option<Vec<(&'static str, Datum)>> {
        let function = invocation.request.function;
        let value = invocation.value();
        let kind = |name: &str| ("type", Datum::from(name));
        Some(match (self, function) {
            (MaelstromWorkload::Echo, Function::Generate) => {
                // The replies are checked as ids, so the texts must differ.
                vec![kind("echo"), ("echo", format!("Please echo {number} for client {client}").as_str().into())]
            }
            (MaelstromWorkload::UniqueIds, Function::Generate) => vec![kind("generate")],
            (MaelstromWorkload::Broadcast, Function::Add) => vec![kind("broadcast"), ("message", value)],
            (MaelstromWorkload::GSet, Function::Add) => vec![kind("add"), ("element", value)],
            (MaelstromWorkload::GCounter | MaelstromWorkload::PnCounter, Function::Add) => {
                vec![kind("add"), ("delta", value)]
            }
            (MaelstromWorkload::LinKv, Function::Read) => vec![kind("read"), ("key", invocation.request.key.into())],
            (MaelstromWorkload::LinKv, Function::Write) => {
                vec![kind("write"), ("key", invocation.request.key.into()), ("value", value)]
            }
            // Maelstrom has no compare-and-set for a key that does not exist yet.
            (MaelstromWorkload::LinKv, Function::Cas) if invocation.request.expected == NIL => return None,
            (MaelstromWorkload::LinKv, Function::Cas) => {
                let [from, to] = [0, 1].map(|index| value.items().get(index).cloned().unwrap_or_default());
                vec![kind("cas"), ("key", invocation.request.key.into()), ("from", from), ("to", to)]
            }
            (_, Function::Read) => vec![kind("read")],
            (MaelstromWorkload::TxnListAppend | MaelstromWorkload::TxnRwRegister, Function::Txn) => {
                vec![kind("txn"), ("txn", value)]
            }
            (MaelstromWorkload::Kafka, Function::Send) => {
                let [log, value] = [1, 2].map(|index| value.items().first()?.items().get(index).cloned());
                vec![kind("send"), ("key", log_name(&log?)), ("msg", value?)]
            }
            (MaelstromWorkload::Kafka, Function::Poll) => {
                let positions = value.items().first()?.items().get(1)?.clone();
                let from = positions.pairs().iter().map(|(log, at)| (log_name(log), at.clone()));
                vec![kind("poll"), ("offsets", Datum::Map(from.collect()))]
            }
            (MaelstromWorkload::Kafka, Function::Commit) => {
                // Maelstrom commits the last offset that was processed, not the next.
                let last =
                    value.pairs().iter().map(|(log, at)| (log_name(log), Datum::from(at.integer().unwrap_or(1) - 1)));
                vec![kind("commit_offsets"), ("offsets", Datum::Map(last.collect()))]
            }
            (MaelstromWorkload::Kafka, Function::Assign) => {
                vec![kind("list_committed_offsets"), ("keys", Datum::list(value.items().iter().map(log_name)))]
            }
            _ => return None,
        })
    }

    /// Translates a reply into the answer to an operation.
    pub(super) fn answer(self, invocation: &Invocation, reply: &Datum) -> Answer {
        let kind = reply.get("type").and_then(Datum::text).unwrap_or_default();
        if kind == "error" {
            return error(self, invocation, reply);
        }
        let function = invocation.request.function;
        let field = |name: &str| reply.get(name).cloned().ok_or(name.to_string());
        let value = match (self, function) {
            (MaelstromWorkload::Echo, _) => field("echo"),
            (MaelstromWorkload::UniqueIds, _) => field("id"),
            // An empty set may be `null`.
            (MaelstromWorkload::Broadcast, Function::Read) => field("messages").map(null_as_empty),
            (MaelstromWorkload::GSet, Function::Read) => field("value").map(null_as_empty),
            (MaelstromWorkload::TxnListAppend | MaelstromWorkload::TxnRwRegister, _) => field("txn"),
            (MaelstromWorkload::Kafka, Function::Send) => field("offset").map(|offset| sent(invocation, offset)),
            (MaelstromWorkload::Kafka, Function::Poll) => field("msgs").map(|found| polled(&found)),
            (MaelstromWorkload::Kafka, Function::Assign) => field("offsets").map(|found| by_log(&found, Datum::clone)),
            (_, Function::Read) => field("value"),
            _ => Ok(Datum::Nil),
        };
        match value {
            Ok(value) => Answer::ok(value),
            Err(missing) => {
                let text = format!("`{kind}` came without `{missing}`");
                Answer { completion: Completion::info(ErrorKind::Malformed), body: text.as_str().into() }
            }
        }
    }
}

/// Maelstrom names logs by strings.
fn log_name(log: &Datum) -> Datum {
    match log {
        Datum::Integer(log) => log.to_string().as_str().into(),
        other => other.clone(),
    }
}

fn log_number(log: &Datum) -> Datum {
    log.text().and_then(|text| text.parse::<i64>().ok()).map_or_else(|| log.clone(), Datum::from)
}

fn null_as_empty(value: Datum) -> Datum {
    if value.is_nil() { Datum::list([]) } else { value }
}

/// `[["send", log, [offset, value]]]`.
fn sent(invocation: &Invocation, offset: Datum) -> Datum {
    let value = invocation.value();
    let step = value.items().first().map(Datum::items).unwrap_or_default();
    let [log, value] = [1, 2].map(|index| step.get(index).cloned().unwrap_or_default());
    Datum::list([["send".into(), log, [offset, value].into()].into()])
}

/// `[["poll", {log: [[offset, value], ...]}]]`.
fn polled(found: &Datum) -> Datum {
    // An empty list may be `null`.
    Datum::list([["poll".into(), by_log(found, |records| null_as_empty(records.clone()))].into()])
}

/// Converts a map that is keyed by Maelstrom's log names.
fn by_log(found: &Datum, convert: impl Fn(&Datum) -> Datum) -> Datum {
    Datum::Map(found.pairs().iter().map(|(log, value)| (log_number(log), convert(value))).collect())
}

/// Translates an error. Its code says whether the failure is definite.
fn error(workload: MaelstromWorkload, invocation: &Invocation, reply: &Datum) -> Answer {
    // Some nodes write the number under another name.
    let code = ["code", "error"].into_iter().find_map(|name| reply.get(name)?.integer());
    let function = invocation.request.function;
    let (definite, kind) = match code {
        Some(20) if workload == MaelstromWorkload::LinKv && function == Function::Read => {
            return Answer::ok(Datum::Nil);
        }
        Some(0) => (false, ErrorKind::Timeout),
        Some(1) => (true, ErrorKind::Unreachable),
        Some(11) => (true, ErrorKind::Unavailable),
        Some(14 | 30) => (true, ErrorKind::Conflict),
        Some(20 | 22) if function == Function::Cas => (true, ErrorKind::Precondition),
        Some(10 | 12 | 20..=22) => (true, ErrorKind::Other),
        _ => (false, ErrorKind::Other),
    };
    // An operation without effects always fails definitely.
    let definite = definite || !function.is_mutation();
    let completion = if definite { Completion::fail(kind) } else { Completion::info(kind) };
    Answer { completion, body: reply.get("text").filter(|text| text.text().is_some()).cloned().unwrap_or_default() }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fields(workload: MaelstromWorkload, invocation: &Invocation) -> String {
        workload.request(invocation, (0, 7)).map_or("none".into(), |fields| Datum::map(fields).to_string())
    }

    fn on_reply(workload: MaelstromWorkload, invocation: &Invocation, reply: &str) -> String {
        let answer = workload.answer(invocation, &Datum::parse(reply).unwrap());
        format!("{} {}", answer.completion.outcome, answer.value())
    }

    #[test]
    fn requests_are_maelstroms() {
        let add = |value: i64| Invocation::new("set", Function::Add, 0, value);
        assert_eq!(fields(MaelstromWorkload::Broadcast, &add(5)), r#"{"type":"broadcast","message":5}"#);
        assert_eq!(fields(MaelstromWorkload::PnCounter, &add(-5)), r#"{"type":"add","delta":-5}"#);
        assert_eq!(
            fields(MaelstromWorkload::LinKv, &history::Request::cas(2, 3, 4).into()),
            r#"{"type":"cas","key":2,"from":3,"to":4}"#
        );
        assert_eq!(fields(MaelstromWorkload::LinKv, &history::Request::cas(2, NIL, 4).into()), "none");
        let poll = Datum::parse(r#"[["poll",{"0":0,"1":4}]]"#).unwrap();
        let poll = Invocation::new("log", Function::Poll, 0, poll);
        assert_eq!(fields(MaelstromWorkload::Kafka, &poll), r#"{"type":"poll","offsets":{"0":0,"1":4}}"#);
    }

    #[test]
    fn replies_say_what_happened() {
        let read = Invocation::new("set", Function::Read, 0, Datum::Nil);
        let add = Invocation::new("set", Function::Add, 0, 1i64);
        assert_eq!(on_reply(MaelstromWorkload::Broadcast, &read, r#"{"type":"read_ok","messages":[1,2]}"#), "ok [1,2]");
        assert_eq!(on_reply(MaelstromWorkload::Broadcast, &read, r#"{"type":"read_ok","messages":null}"#), "ok []");
        assert_eq!(on_reply(MaelstromWorkload::GSet, &add, r#"{"type":"error","code":11}"#), "fail null");
        assert_eq!(
            on_reply(MaelstromWorkload::GSet, &add, r#"{"type":"error","code":13,"text":"oh"}"#),
            r#"info "oh""#
        );
        assert_eq!(
            on_reply(MaelstromWorkload::LinKv, &history::Request::read(1).into(), r#"{"type":"error","code":20}"#),
            "ok null"
        );
        assert_eq!(
            on_reply(MaelstromWorkload::UniqueIds, &read, r#"{"type":"generate_ok"}"#),
            r#"info "`generate_ok` came without `id`""#
        );
    }

    #[test]
    fn only_a_failed_comparison_says_something_about_a_value() {
        let completion = |workload: MaelstromWorkload, request: history::Request, code: i64| {
            let reply = Datum::map([("type", "error".into()), ("code", code.into())]);
            workload.answer(&request.into(), &reply).completion
        };
        let cas = history::Request::cas(0, 1, 2);
        assert_eq!(completion(MaelstromWorkload::LinKv, cas, 22), Completion::fail(ErrorKind::Precondition));
        assert_eq!(completion(MaelstromWorkload::LinKv, cas, 21), Completion::fail(ErrorKind::Other));
        assert_eq!(completion(MaelstromWorkload::LinKv, cas, 1000), Completion::info(ErrorKind::Other));
        assert_eq!(
            completion(MaelstromWorkload::GCounter, history::Request::read(0), 20),
            Completion::fail(ErrorKind::Other)
        );
    }

    #[test]
    fn log_names_map_to_numbers() {
        let invocation = |function, value: &str| Invocation::new("log", function, 0, Datum::parse(value).unwrap());
        let poll = invocation(Function::Poll, r#"[["poll",{"0":2}]]"#);
        let reply = r#"{"type":"poll_ok","msgs":{"0":[[2,11]],"1":null}}"#;
        assert_eq!(on_reply(MaelstromWorkload::Kafka, &poll, reply), r#"ok [["poll",{"0":[[2,11]],"1":[]}]]"#);
        let commit = invocation(Function::Commit, r#"{"0":3}"#);
        assert_eq!(fields(MaelstromWorkload::Kafka, &commit), r#"{"type":"commit_offsets","offsets":{"0":2}}"#);
        let anew = invocation(Function::Assign, "[0,1]");
        assert_eq!(fields(MaelstromWorkload::Kafka, &anew), r#"{"type":"list_committed_offsets","keys":["0","1"]}"#);
        let reply = r#"{"type":"list_committed_offsets_ok","offsets":{"0":2}}"#;
        assert_eq!(on_reply(MaelstromWorkload::Kafka, &anew, reply), r#"ok {"0":2}"#);
    }
}
