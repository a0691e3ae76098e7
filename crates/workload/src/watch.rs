//! `watch`: keys are written and deleted, and watchers follow their changes by revision.
//!
//! **Object**: keys with a history of revisions. **Guarantee under test**: a watch delivers every
//! change from its start revision on, once and in order, or reports that revision as compacted.
//! **Anomalies**: missed, repeated and reordered events, and reused revisions. **Final reads**: the
//! remaining history of every key, on every node.
//!
//! | function | argument | result |
//! | --- | --- | --- |
//! | `write` | the value, or nil to delete | `[revision, value]` |
//! | `poll` | the start revision | a list of `[revision, value]`, or `{"compacted": revision}` |

use std::collections::BTreeMap;

use base::{Seed, Time};
use history::{Answer, Datum, Function, Invocation};
use plan::Table;
use plan::reference::field;

use crate::choice::{Choice, keys_field, value};
use crate::mix::unit;
use crate::{Generator, Workload};

/// The registry's entry.
pub static WATCH: Workload = Workload {
    name: "watch",
    object: "watch",
    about: "keys are written, and watchers follow their changes from revision to revision",
    reveals: "events that are missed, repeated or out of order, revisions that are given twice",
    functions: &[Function::Write, Function::Poll],
    options: &[
        keys_field("2", "How many keys there are."),
        field("deletes", "a share", "\"0%\"", "The share of the writes that delete their key."),
    ],
    build: |section, seed| Some(Box::new(WatchGenerator::from_plan(section, seed)?)),
};

/// The index of `write` in the mix.
const WRITE: usize = 0;
const FIRST_REVISION: i64 = 1;

struct WatchGenerator {
    choice: Choice<2>,
    deletes: f64,
    delete_seed: u64,
    /// By process and key: the revision at which the watcher resumes.
    positions: BTreeMap<(u32, u32), i64>,
    /// By key: the highest revision of an acknowledged write.
    last_revisions: BTreeMap<u32, i64>,
}

impl WatchGenerator {
    fn from_plan(section: &Table<'_>, seed: Seed) -> Option<WatchGenerator> {
        let (_, polls) = crate::mix::declared("poll");
        let choice = Choice::from_plan(section, seed, [("write", 1.0 - polls), ("poll", polls)], WATCH.options);
        let deletes = crate::mix::deletes_from_plan(section, WATCH.options)?;
        Some(WatchGenerator {
            choice: choice?,
            deletes,
            delete_seed: seed.derive("deletes").0,
            positions: BTreeMap::new(),
            last_revisions: BTreeMap::new(),
        })
    }
}

impl Generator for WatchGenerator {
    fn invocation(&mut self, index: u64, process: u32) -> Invocation {
        let key = self.choice.key(index);
        if self.choice.function(index) != WRITE {
            return poll(key, self.positions.get(&(process, key)).copied().unwrap_or(FIRST_REVISION));
        }
        let is_delete = unit(base::mix(self.delete_seed, index)) < self.deletes;
        unpadded(Function::Write, key, if is_delete { Datum::Nil } else { value(index) })
    }

    fn final_reads(&self) -> Vec<Invocation> {
        self.choice.keys().map(|key| poll(key, FIRST_REVISION)).collect()
    }

    fn follow_up(&self, read: &Invocation, answer: &Answer) -> Option<Invocation> {
        let key = read.request.key;
        let next = resume_revision(read, answer);
        (next <= *self.last_revisions.get(&key)?).then(|| poll(key, next))
    }

    fn listens(&self) -> bool {
        true
    }

    fn on_complete(&mut self, process: u32, invoked: &Invocation, answer: &mut Answer, _now: Option<Time>) {
        if !answer.is_ok() {
            return;
        }
        let key = invoked.request.key;
        if invoked.request.function == Function::Poll {
            self.positions.insert((process, key), resume_revision(invoked, answer));
        } else if let Some(revision) = revision_of(&answer.body) {
            let last = self.last_revisions.entry(key).or_default();
            *last = revision.max(*last);
        }
    }
}

fn poll(key: u32, start: i64) -> Invocation {
    unpadded(Function::Poll, key, start.into())
}

fn unpadded(function: Function, key: u32, argument: Datum) -> Invocation {
    let mut invocation = Invocation::new(WATCH.object, function, key, argument);
    invocation.request.size = 0;
    invocation
}

/// Where a watcher goes on: after its last event, or at the oldest revision that is left.
fn resume_revision(poll: &Invocation, answer: &Answer) -> i64 {
    let start = poll.value().integer().unwrap_or(FIRST_REVISION);
    let after_events = answer.body.items().iter().filter_map(revision_of).map(|it| it.saturating_add(1));
    let compacted = answer.body.get("compacted").and_then(Datum::integer);
    after_events.chain(compacted).fold(start, i64::max)
}

fn revision_of(event: &Datum) -> Option<i64> {
    event.items().first()?.integer()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn only_polls() -> WatchGenerator {
        let document = plan::Document::parse("my.toml", "workload = { keys = 1, mix.poll = '100%' }").unwrap();
        WatchGenerator::from_plan(&document.root().section("workload"), Seed(1)).unwrap()
    }

    fn answer(json: &str) -> Answer {
        Answer::ok(Datum::parse(json).unwrap())
    }

    #[test]
    fn a_watcher_resumes_after_its_last_event_or_at_the_compacted_revision() {
        let mut generator = only_polls();
        for (result, next) in [("[[2,7],[4,null]]", 5), ("[]", 5), (r#"{"compacted":9}"#, 9)] {
            let invoked = generator.invocation(0, 3);
            generator.on_complete(3, &invoked, &mut answer(result), None);
            assert_eq!(generator.invocation(0, 3), poll(0, next));
        }
        assert_eq!(generator.invocation(0, 4), poll(0, 1));
    }

    #[test]
    fn final_polls_go_on_until_the_last_acknowledged_revision() {
        let mut generator = only_polls();
        generator.on_complete(0, &Invocation::new("watch", Function::Write, 0, 7i64), &mut answer("[5,7]"), None);
        let next = |result| generator.follow_up(&poll(0, 1), &answer(result));
        assert_eq!(next("[]"), Some(poll(0, 1)));
        assert_eq!(next(r#"{"compacted":5}"#), Some(poll(0, 5)));
        assert_eq!(next(r#"{"compacted":6}"#), None);
        assert_eq!(next("[[5,7]]"), None);
    }
}
