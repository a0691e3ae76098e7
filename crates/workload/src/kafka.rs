//! `kafka`: producers append to logs, consumers follow them.
//!
//! **Object**: append-only logs. **Guarantee under test**: an offset has one value, nothing
//! acknowledged is lost, consumers advance without skipping (Jepsen's rules), and a reassigned
//! consumer does not start beyond the committed offset. **Anomalies**: lost, duplicated and skipped
//! records, and reused offsets. **Final reads**: every whole log, on every node.

use std::collections::{BTreeMap, BTreeSet};

use history::{Answer, Datum, Function, Invocation};
use plan::reference::field;

use crate::choice::{Choice, keys_field, value};
use crate::{Generator, Workload};

/// The registry's entry.
pub static KAFKA: Workload = Workload {
    name: "kafka",
    object: "log",
    about: "values are sent to logs and polled from them, and consumers say how far they have come",
    reveals: "lost records, records that are there twice, offsets that are given twice",
    // `assign` is invoked only where a plan gives it a share.
    functions: &[Function::Send, Function::Poll, Function::Commit],
    options: &[
        keys_field("4", "How many logs there are."),
        field(
            "retention",
            "`true` or `false`",
            "`false`",
            "Whether the logs drop their oldest records. Those before the first of the final polls are then not lost.",
        ),
    ],
    build: |section, seed| {
        let shares = ["send", "poll", "commit", "assign"].map(crate::mix::declared);
        // Only the check needs it.
        section.get::<bool>("retention");
        let choice = Choice::from_plan(section, seed, shares, KAFKA.options)?;
        Some(Box::new(KafkaGenerator { choice, consumers: BTreeMap::new(), ends: BTreeMap::new() }))
    },
};

/// Indices into the mix.
const SEND: usize = 0;
const POLL: usize = 1;
const COMMIT: usize = 2;

struct KafkaGenerator {
    choice: Choice<4>,
    /// The consumer state of each process.
    consumers: BTreeMap<u32, Consumer>,
    /// For each log, the offset after its last acknowledged record.
    ends: BTreeMap<u32, i64>,
}

#[derive(Default)]
struct Consumer {
    /// The offset of each log from which it polls next.
    next: BTreeMap<u32, i64>,
    /// The logs from which it has polled records since its last assignment.
    polled: BTreeSet<u32>,
}

impl KafkaGenerator {
    fn poll(&self, process: u32) -> Invocation {
        let consumer = self.consumers.get(&process);
        let at = |log| consumer.and_then(|consumer| consumer.next.get(&log)).copied().unwrap_or(0);
        poll(self.choice.keys().map(|log| (log, at(log))))
    }

    /// Handles `["send", log, [offset, value]]`. Without an offset, the log has at least one
    /// record.
    fn acknowledge(&mut self, step: &Datum) {
        let [_, log, record] = step.items() else { return };
        let Some(log) = number(log) else { return };
        let offset = record.items().first().and_then(Datum::integer).unwrap_or(0);
        let end = self.ends.entry(log).or_default();
        *end = offset.saturating_add(1).max(*end);
    }

    /// A commit of the consumer's offsets, or `None` if it has polled nothing.
    fn commit(&self, process: u32) -> Option<Invocation> {
        let consumer = self.consumers.get(&process).filter(|consumer| !consumer.polled.is_empty())?;
        let positions = consumer.polled.iter().map(|log| (*log, consumer.next[log].into()));
        Some(Invocation::new("log", Function::Commit, 0, Datum::map(positions)))
    }
}

impl Generator for KafkaGenerator {
    fn invocation(&mut self, index: u64, process: u32) -> Invocation {
        match self.choice.function(index) {
            SEND => {
                let send = ["send".into(), self.choice.key(index).into(), value(index)];
                Invocation::new("log", Function::Send, 0, [send.into()])
            }
            POLL => self.poll(process),
            COMMIT => self.commit(process).unwrap_or_else(|| self.poll(process)),
            _ => Invocation::new("log", Function::Assign, 0, Datum::list(self.choice.keys().map(Datum::from))),
        }
    }

    fn last(&self) -> Vec<Invocation> {
        self.choice.keys().map(|log| poll([(log, 0)])).collect()
    }

    fn follow_up(&self, read: &Invocation, answer: &Answer) -> Option<Invocation> {
        let (log, from) = read.body.items().first()?.items().get(1)?.pairs().first()?;
        let (log, from) = (number(log)?, from.integer()?);
        let mut reader = Consumer::default();
        answer.body.items().iter().for_each(|step| reader.advance(step));
        let next = reader.next.get(&log).map_or(from, |next| from.max(*next));
        (next > from || self.ends.get(&log).is_some_and(|end| from < *end)).then(|| poll([(log, next)]))
    }

    fn listens(&self) -> bool {
        true
    }

    fn heard(&mut self, process: u32, invoked: &Invocation, answer: &Answer) {
        if !answer.is_ok() {
            return;
        }
        if invoked.request.function == Function::Send {
            answer.body.items().iter().for_each(|step| self.acknowledge(step));
        }
        let consumer = self.consumers.entry(process).or_default();
        match invoked.request.function {
            Function::Poll => answer.body.items().iter().for_each(|step| consumer.advance(step)),
            Function::Assign => {
                let offsets = answer.body.pairs().iter().filter_map(|(log, at)| Some((number(log)?, at.integer()?)));
                *consumer = Consumer { next: offsets.collect(), polled: BTreeSet::new() };
            }
            _ => {}
        }
    }
}

impl Consumer {
    /// Handles `["poll", {log: [[offset, value], ...]}]`.
    fn advance(&mut self, step: &Datum) {
        let [_, logs] = step.items() else { return };
        for (log, records) in logs.pairs() {
            let last = records.items().iter().filter_map(|record| record.items().first()?.integer()).max();
            if let (Some(log), Some(last)) = (number(log), last) {
                let next = self.next.entry(log).or_default();
                *next = (*next).max(last.saturating_add(1));
                self.polled.insert(log);
            }
        }
    }
}

/// A poll of these logs, each from its offset.
fn poll(positions: impl IntoIterator<Item = (u32, i64)>) -> Invocation {
    let positions = Datum::map(positions.into_iter().map(|(log, offset)| (log, offset.into())));
    Invocation::new("log", Function::Poll, 0, [["poll".into(), positions].into()])
}

fn number(log: &Datum) -> Option<u32> {
    log.integer().and_then(|log| u32::try_from(log).ok())
}

#[cfg(test)]
mod tests {
    use base::Seed;

    use super::*;

    fn logs() -> KafkaGenerator {
        let document = plan::Document::parse("my.toml", "").unwrap();
        let shares = [("send", 0.0), ("poll", 0.0), ("commit", 0.0), ("assign", 1.0)];
        let choice = Choice::from_plan(&document.root().section("workload"), Seed(1), shares, &[keys_field("2", "")]);
        KafkaGenerator { choice: choice.unwrap(), consumers: BTreeMap::new(), ends: BTreeMap::new() }
    }

    #[test]
    fn final_polls_go_on_until_the_log_has_shown_its_last_acknowledged_record() {
        let mut logs = logs();
        let answer = |text: &str| Answer::ok(Datum::parse(text).unwrap());
        let send = Invocation::new("log", Function::Send, 0, Datum::Nil);
        logs.heard(0, &send, &answer(r#"[["send",1,[4,99]]]"#));
        let empty = answer(r#"[["poll",{}]]"#);
        assert_eq!(logs.follow_up(&poll([(0, 0)]), &empty), None);
        assert_eq!(logs.follow_up(&poll([(1, 0)]), &answer(r#"[["poll",{"1":[[3,98]]}]]"#)), Some(poll([(1, 4)])));
        assert_eq!(logs.follow_up(&poll([(1, 4)]), &empty), Some(poll([(1, 4)])));
        assert_eq!(logs.follow_up(&poll([(1, 5)]), &empty), None);
    }

    #[test]
    fn a_consumer_goes_on_after_what_it_saw_and_anew_from_what_was_committed() {
        let mut logs = logs();
        let parsed = |text: &str| Datum::parse(text).unwrap();
        assert_eq!(logs.poll(3).value(), parsed(r#"[["poll",{"0":0,"1":0}]]"#));
        assert!(logs.commit(3).is_none(), "there is nothing to commit");
        let poll = logs.poll(3);
        logs.heard(3, &poll, &Answer::ok(parsed(r#"[["poll",{"1":[[4,7],[6,8]]}]]"#)));
        assert_eq!(logs.poll(3).value(), parsed(r#"[["poll",{"0":0,"1":7}]]"#));
        assert_eq!(logs.commit(3).unwrap().value(), parsed(r#"{"1":7}"#));
        let anew = logs.invocation(0, 3);
        assert_eq!((anew.request.function, anew.value()), (Function::Assign, parsed("[0,1]")));
        logs.heard(3, &anew, &Answer::ok(parsed(r#"{"1":6}"#)));
        assert_eq!(logs.poll(3).value(), parsed(r#"[["poll",{"0":0,"1":6}]]"#));
        assert!(logs.commit(3).is_none());
    }
}
