//! Finds scenarios whose reads never return anything, although their steps have written.

use std::collections::HashMap;
use std::time::Duration;

use base::Time;
use history::event::{EventPair, Events, Value};
use history::{Outcome, Phase};

use super::data_flow::{done, sent};
use super::is_nothing;

/// A read that follows its write more closely may only be stale, which is the system's bug.
const MAX_LAG: Duration = Duration::from_secs(5);

/// A step that has found nothing where another had written.
pub(super) struct EmptyRead {
    step: String,
    /// Whether the write has had time to appear.
    pub is_late: bool,
}

impl EmptyRead {
    /// The clearest one before `until`. `None` if any read has found something, or if the steps can
    /// show anomalies that have nothing to do with such reads.
    pub fn find(events: &Events, until: Time) -> Option<EmptyRead> {
        let mut written = HashMap::new();
        let mut reads = Vec::new();
        for step in events.operations().ok()?.iter().filter(|step| step.outcome == Outcome::Ok) {
            if step.value().get("wrong").is_some() {
                return None;
            }
            for means in step.invoke.value().get("means").into_iter().flat_map(Value::items) {
                let key = object_key(means)?;
                match means.get("function")?.word()? {
                    "read" | "dequeue" if result(&step, means).is_none_or(is_nothing) => {
                        if done(&step) < until {
                            reads.extend(written.get(&key).and_then(|time| EmptyRead::after_write(&step, *time)));
                        }
                    }
                    "write" | "add" | "enqueue" if !is_nothing(means.get("value")?) => {
                        written.entry(key).or_insert(done(&step));
                    }
                    _ => return None,
                }
            }
        }
        reads.into_iter().min_by_key(|read| !read.is_late)
    }

    pub fn reason(&self) -> String {
        format!(
            "nothing that was written ever came out; look at step `{}` in the plan: its request must name the same \
             place as the write, and `take` the value",
            self.step
        )
    }

    fn after_write(step: &EventPair<'_>, written: Time) -> Option<EmptyRead> {
        if sent(step) < written {
            return None;
        }
        let is_final = step.invoke.extra().get("phase").and_then(Value::word) == Some(Phase::Final.name());
        let name = step.invoke.value().get("step")?.word()?;
        Some(EmptyRead { step: name.into(), is_late: is_final || sent(step).since(written) >= MAX_LAG })
    }
}

/// `None` for the objects that return no written value.
fn object_key(means: Value<'_>) -> Option<String> {
    let object = means.get("object")?.word().filter(|object| ["register", "set", "total-queue"].contains(object))?;
    let key = ["key", "set", "queue"].iter().find_map(|name| means.get(name));
    Some(format!("{object} {}", key.map(|key| key.to_string()).unwrap_or_default()))
}

fn result<'a>(step: &EventPair<'a>, means: Value<'_>) -> Option<Value<'a>> {
    step.value().get("took")?.get(means.get("answer")?.word()?)
}
