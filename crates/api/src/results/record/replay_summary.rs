//! How much of a recording replays, and what is compared.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

const MAX_LISTED: usize = 8;
const STARTS_ANEW: &str = "state: the recorded pages, because no rows of an SQL database are compared. Each trial \
    starts the system anew, which is much slower";

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct ReplaySummary {
    pub writes: usize,
    /// Those that replay and change what is compared, without logins.
    pub tested_writes: usize,
    /// The names of those that do not replay.
    pub failing: Vec<String>,
    /// Of those that replay, are no logins, and change nothing that is compared.
    pub without_effect: Vec<String>,
    pub first_failure: Vec<String>,
    /// Empty if each trial starts anew.
    pub stores: Vec<String>,
    pub store_problems: Vec<String>,
    pub ignored: Vec<String>,
    /// The patterns of the keys of Redis that are compared.
    pub keys: Vec<String>,
    pub has_second_user: bool,
    /// The hosts that services have tried to reach, each with the first step during which they did.
    pub outside_hosts: BTreeMap<String, String>,
    /// Where the browser has sent requests that are left out.
    pub foreign_origins: BTreeSet<String>,
    pub secure_origins: BTreeSet<String>,
}

impl ReplaySummary {
    pub fn lines(&self) -> Vec<String> {
        let replayed = self.writes - self.failing.len();
        let mut lines = vec![format!("{replayed} of {} recorded writes replay", self.writes)];
        if self.tested_writes < replayed {
            lines[0] +=
                &format!("; without logins and those that change nothing, that leaves {} to test", self.tested_writes);
        }
        lines.extend(self.first_failure.iter().cloned());
        lines.extend(listed("further writes that do not replay", self.failing.iter().skip(1)));
        lines.extend(listed("these change nothing that is compared", self.without_effect.iter()));
        let outside = self.outside_hosts.iter().take(MAX_LISTED);
        lines.extend(
            outside.map(|(host, step)| format!("step {step} needs an outside host, which it cannot reach: {host}")),
        );
        lines.extend(listed("left out: the requests to other hosts", self.foreign_origins.iter()));
        lines.extend(listed("replayed without TLS and HTTP/2", self.secure_origins.iter()));
        lines.extend(self.store_problems.iter().cloned());
        lines.push(listed("state", self.stores.iter()).unwrap_or(STARTS_ANEW.into()));
        if self.stores.iter().any(|store| store.starts_with("Redis")) {
            lines.push(match listed("of Redis, these keys are compared", self.keys.iter()) {
                Some(line) => format!("{line}; the others are only restored"),
                None => "Redis is only restored, and not compared: no write changes a key of data there".into(),
            });
        }
        lines.extend(listed("ignored", self.ignored.iter()));
        if !self.has_second_user {
            lines.push("no second user: record a sign-up to get one".into());
        }
        lines
    }
}

fn listed<'a>(title: &str, items: impl ExactSizeIterator<Item = &'a String>) -> Option<String> {
    let more = items.len().saturating_sub(MAX_LISTED);
    let mut shown = Vec::from_iter(items.take(MAX_LISTED).cloned());
    shown.extend((more > 0).then(|| format!("and {more} more")));
    (!shown.is_empty()).then(|| format!("{title}: {}", shown.join(", ")))
}
