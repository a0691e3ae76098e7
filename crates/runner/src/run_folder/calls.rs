//! `calls.jsonl`: the calls between the nodes, and those of the clients, in the order in which they
//! were sent. The first line has the version of the format.

use std::collections::VecDeque;
use std::io;

use base::Time;
pub use calls::{Call, CallKind, CallProtocol, CallReply, SqlEdit, SqlExecution, TlsContent};
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::run_folder::folder::{Folder, JsonLinesFile};

/// The name of the file in the run folder.
pub const FILE: &str = "calls.jsonl";
/// The `from` of a call that no node has sent.
pub const CLIENTS: &str = "clients";

const VERSION: u32 = 1;
/// The file has this many calls from the start of a run.
const MAX_EARLY_CALLS: u64 = 80_000;
/// At least this many of the latest calls are in memory. The file gets them when the run ends.
const RECENT_CALLS: usize = 20_000;
/// How many calls leave the memory at once.
const BATCH_CALLS: usize = 1000;

/// One call, with its reply.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct CallRecord {
    /// The caller: a node, or [`CLIENTS`].
    pub from: String,
    /// The node that was called.
    pub to: String,
    /// Whether that is no node, but an outside host with a stand-in.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_outside: bool,
    /// Its port.
    pub port: u16,
    /// The number of the TCP connection in the run.
    pub connection: u64,
    /// When the caller wrote the call, on the clock of the history.
    #[serde(rename = "sent_ns", with = "Nanoseconds")]
    pub sent: Time,
    /// When the server wrote the reply, even if a fault then kept it from the caller.
    #[serde(rename = "replied_ns", with = "optional_nanoseconds", default, skip_serializing_if = "Option::is_none")]
    pub replied: Option<Time>,
    /// The protocol of the connection.
    pub protocol: CallProtocol,
    /// What the call does.
    pub kind: CallKind,
    /// Its text without the values.
    pub name: String,
    /// Set if it is a turn because TLS hides it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tls: Option<TlsContent>,
    /// Those of its values that the run's clients have sent.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub values: Vec<String>,
    /// The reply as the server wrote it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reply: Option<CallReply>,
    /// The digests of the ids in the reply to an HTTP write. Only hooks see them.
    #[serde(skip)]
    pub returned_ids: Vec<u64>,
    /// What it uses, if it is SQL. Only hooks see that.
    #[serde(skip)]
    pub sql: Option<SqlExecution>,
    /// The fault that hit it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fault: Option<CallFault>,
}

impl CallRecord {
    /// A call without a reply. Its port and its connection are 0.
    pub fn new(from: &str, to: &str, sent: Time, call: Call) -> CallRecord {
        CallRecord {
            from: from.into(),
            to: to.into(),
            is_outside: false,
            port: 0,
            connection: 0,
            sent,
            replied: None,
            protocol: call.protocol,
            kind: call.kind,
            name: call.name,
            tls: call.tls,
            values: call.values,
            reply: None,
            returned_ids: Vec::new(),
            sql: call.sql,
            fault: None,
        }
    }

    /// The file's own redaction would spare a password that is a plain word, and the parts of a secret.
    fn redact_values(&mut self, redact: &dyn Fn(&str) -> String) {
        if self.has_secret_in_path(redact) {
            self.values.clear();
        }
        for value in &mut self.values {
            *value = redact(value);
        }
    }

    /// A path or key is split: `sk_live_42` becomes the name `sk_live_?` and the value `42`.
    fn has_secret_in_path(&self, redact: &dyn Fn(&str) -> String) -> bool {
        if self.values.is_empty() || !matches!(self.protocol, CallProtocol::Http | CallProtocol::Redis) {
            return false;
        }
        // Any number of values before the secret may be missing.
        (0..self.name.matches('?').count()).any(|missing| {
            let mut parts = self.name.split('?').skip(missing);
            let mut path = parts.next().unwrap_or_default().to_string();
            for (value, part) in self.values.iter().zip(parts) {
                path.push_str(value);
                path.push_str(part);
            }
            redact(&path) != path
        })
    }
}

/// A fault that has hit a call.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CallFault {
    /// Its id in `faults.jsonl`.
    pub id: u32,
    /// Its kind, such as `lost-reply` or `kill`.
    pub kind: String,
}

impl CallFault {
    pub(crate) fn impact(&self) -> fault::FaultImpact {
        fault::FaultImpact::of_kind(&self.kind)
    }

    /// The fault with this id and kind.
    pub fn new(id: u32, kind: &str) -> CallFault {
        CallFault { id, kind: kind.into() }
    }
}

/// The calls of a run. There are none if its testbed does not see them.
pub fn read(folder: &Folder) -> Vec<CallRecord> {
    folder.read_lines(FILE)
}

/// The first calls of a run, between which none was left out.
pub(crate) fn read_unbroken(folder: &Folder) -> Vec<CallRecord> {
    let mut calls = read(folder);
    calls.truncate(MAX_EARLY_CALLS as usize);
    calls
}

/// The calls of a run in progress. They are numbered from 0, in the order in which they were added.
#[derive(Debug)]
pub struct CallLog {
    file: JsonLinesFile,
    recent: VecDeque<CallRecord>,
    /// The number of the first of `recent`.
    first: u64,
}

impl CallLog {
    /// Begins the file.
    pub fn create(folder: &Folder) -> io::Result<CallLog> {
        let mut file = folder.append(FILE)?;
        file.push(&json!({ "version": VERSION }))?;
        Ok(CallLog { file, recent: VecDeque::new(), first: 0 })
    }

    /// Adds the next call.
    pub fn push(&mut self, call: CallRecord) {
        self.recent.push_back(call);
    }

    /// The call with this number, while it is in memory.
    pub fn get_mut(&mut self, number: u64) -> Option<&mut CallRecord> {
        self.recent.get_mut(number.checked_sub(self.first)? as usize)
    }

    /// The calls in memory that were sent at this time or later.
    pub(crate) fn since(&self, time: Time) -> impl Iterator<Item = &CallRecord> {
        self.recent.range(self.recent.partition_point(|call| call.sent < time)..)
    }

    /// Takes old calls out of memory, and writes them if the file has room.
    pub fn write_old(&mut self) -> io::Result<()> {
        while self.recent.len() >= RECENT_CALLS + BATCH_CALLS {
            if self.first < MAX_EARLY_CALLS {
                self.write_oldest(BATCH_CALLS)?;
            } else {
                self.recent.drain(..BATCH_CALLS);
            }
            self.first += BATCH_CALLS as u64;
        }
        Ok(())
    }

    /// Writes the rest, at the end of the run.
    pub fn finish(&mut self) -> io::Result<()> {
        if self.first > MAX_EARLY_CALLS {
            self.file.push(&json!({ "omitted": self.first - MAX_EARLY_CALLS }))?;
        }
        self.write_oldest(self.recent.len())
    }

    fn write_oldest(&mut self, count: usize) -> io::Result<()> {
        let mut calls = Vec::from_iter(self.recent.drain(..count));
        if plan::secret::any_registered() {
            calls.iter_mut().for_each(|call| call.redact_values(&plan::secret::redact));
        }
        self.file.push_all(&calls).map(drop)
    }
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "Time")]
struct Nanoseconds(u64);

mod optional_nanoseconds {
    use base::Time;
    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    pub fn serialize<S: Serializer>(time: &Option<Time>, serializer: S) -> Result<S::Ok, S::Error> {
        time.map(Time::nanos).serialize(serializer)
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Time>, D::Error> {
        Ok(Option::deserialize(deserializer)?.map(Time))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_parts_of_a_secret_in_a_key_are_left_out() {
        let kept = |name: &str, values: &[&str]| {
            let mut call = CallRecord::new("app", "db", Time(0), Call::new(CallProtocol::Redis, name, CallKind::Read));
            call.values = values.iter().copied().map(String::from).collect();
            call.redact_values(&|text: &str| text.replace("sk_live_9f8e7d6c.5b4a3210", "[redacted]"));
            call.values.join(" ")
        };
        assert_eq!(kept("GET key:sk_live_?.?", &["9f8e7d6c", "5b4a3210"]), "");
        assert_eq!(kept("GET ?:?:sk_live_?.?", &["7", "9f8e7d6c", "5b4a3210"]), "");
        assert_eq!(kept("HGET key:?", &["7", "sk_live_9f8e7d6c.5b4a3210"]), "7 [redacted]");
    }

    #[test]
    fn a_long_run_keeps_its_first_and_its_last_calls() {
        let runs = tempfile::tempdir().unwrap();
        let folder = Folder::create(runs.path(), "calls", 1).unwrap();
        let mut log = CallLog::create(&folder).unwrap();
        log.first = 79_000;
        for number in 79_000..103_000 {
            log.push(CallRecord::new(
                "app",
                "db",
                Time(number),
                Call::new(CallProtocol::Redis, "GET ?", CallKind::Read),
            ));
            log.write_old().unwrap();
        }
        assert!(log.get_mut(82_999).is_none());
        log.get_mut(83_000).unwrap().replied = Some(Time(90_000));
        assert_eq!(log.since(Time(102_998)).count(), 2);
        log.finish().unwrap();
        let calls = read(&folder);
        assert!(calls.iter().map(|call| call.sent.0).eq((79_000..80_000).chain(83_000..103_000)));
        assert_eq!(calls[1000].replied, Some(Time(90_000)));
    }
}
