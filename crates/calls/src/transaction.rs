//! Follows what a transaction has written, to name its commit.

use crate::CallKind;
use crate::names::{MAX_NAME_BYTES, bounded};

/// More do not fit into a name.
pub(crate) const MAX_WRITES: usize = 20;
/// Beyond this depth the outermost savepoints are forgotten.
const MAX_SAVEPOINTS: usize = 32;

#[derive(Debug, Default)]
pub(crate) struct OpenTransaction {
    /// Whether a write waits for a commit.
    pub is_open: bool,
    /// Whether a commit would roll back.
    pub has_failed: bool,
    /// Such as `INSERT orders`: each once, in order.
    writes: Vec<String>,
    /// The first call of a function that may write, such as `SELECT place_order`.
    function_call: Option<String>,
    savepoints: Vec<Savepoint>,
}

#[derive(Debug)]
struct Savepoint {
    name: String,
    earlier_writes: usize,
}

impl OpenTransaction {
    /// The write is also kept if no transaction is known, since the reply may still show one.
    pub fn write(&mut self, write: &str) -> CallKind {
        if self.writes.len() < MAX_WRITES && !self.writes.iter().any(|it| it == write) {
            self.writes.push(write.to_string());
        }
        if self.is_open { CallKind::TransactionWrite } else { CallKind::Write }
    }

    /// Takes a query that calls a function which may write. It names the commit only if nothing else does.
    pub fn call_function(&mut self, function_call: &str) -> CallKind {
        self.function_call.get_or_insert_with(|| function_call.to_string());
        if self.is_open { CallKind::Read } else { CallKind::Unknown }
    }

    /// Ends the transaction. Returns the name and kind of the call.
    pub fn commit(&mut self, verb: &str) -> (String, CallKind) {
        let mut ended = std::mem::take(self);
        if ended.writes.is_empty() {
            ended.writes.extend(ended.function_call);
        }
        if ended.writes.is_empty() || ended.has_failed {
            return (verb.to_string(), CallKind::Control);
        }
        let writes = bounded(ended.writes.join(", ").as_bytes(), MAX_NAME_BYTES - verb.len() - " ()".len());
        (format!("{verb} ({writes})"), CallKind::Commit)
    }

    pub fn discard_writes(&mut self) {
        self.writes.clear();
        self.function_call = None;
        self.savepoints.iter_mut().for_each(|savepoint| savepoint.earlier_writes = 0);
    }

    pub fn end(&mut self) {
        *self = Self::default();
    }

    pub fn add_savepoint(&mut self, name: &str) {
        if self.savepoints.len() == MAX_SAVEPOINTS {
            self.savepoints.remove(0);
        }
        self.savepoints.push(Savepoint { name: name.to_string(), earlier_writes: self.writes.len() });
    }

    pub fn release(&mut self, name: &str) {
        if let Some(index) = self.savepoints.iter().rposition(|it| it.name == name) {
            self.savepoints.truncate(index);
        }
    }

    pub fn roll_back_to(&mut self, name: &str) {
        self.has_failed = false;
        if let Some(index) = self.savepoints.iter().rposition(|it| it.name == name) {
            self.writes.truncate(self.savepoints[index].earlier_writes);
            self.savepoints.truncate(index + 1);
        }
    }
}
