//! Decides whether the operations of a run could have broken a model. A history without reads is
//! linearizable whatever the system does, and one without overlapping transactions is serializable.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

/// The isolation levels that the table names, strongest first.
pub const TRANSACTION_MODELS: &[&str] = &[
    "strict-serializable",
    "serializable",
    "snapshot-isolation",
    "repeatable-read",
    "monotonic-atomic-view",
    "read-committed",
    "read-uncommitted",
];

/// The models that only forbid losing, duplicating or never spreading what was acknowledged.
const DURABILITY_MODELS: &[&str] = &["jepsen", "eventual-convergence", "close-to-open-consistent", "exactly-once"];

/// Slightly fewer reads than the lightest plan that is known to show stale reads.
const MIN_READS: usize = 50;
/// A floor, and no guarantee: Galera's rarest anomaly has shown after 1 200, MariaDB's after 5 000.
const MIN_CONTENDED_TRANSACTIONS: usize = 1000;

/// What a run has exercised. Only operations that succeeded in the load phase count.
#[derive(Debug, Default)]
pub struct Exercise {
    faults: usize,
    operations: usize,
    /// Reads of keys that the run has written.
    reads: usize,
    /// Transactions of several operations.
    transactions: usize,
    /// Transactions that overlapped another one on a key that either of them wrote.
    contended_transactions: usize,
}

impl Exercise {
    /// Counts operations in the output of `assize export --format jsonl`, which has a line for each
    /// operation on a register, and otherwise one for each invocation and each completion.
    pub fn from_history(history: &str, faults: usize) -> Exercise {
        let mut exercise = Exercise { faults, ..Exercise::default() };
        let mut written = BTreeSet::new();
        // By process: the invocation in flight, and whether it has conflicted with another.
        let mut open: BTreeMap<String, (Value, bool)> = BTreeMap::new();
        for line in history.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok()) {
            let process = line["process"].to_string();
            if line["type"] == "invoke" {
                let mut is_contended = false;
                for (_, is_other_contended) in open.values_mut().filter(|(other, _)| conflict(&line, other)) {
                    *is_other_contended = true;
                    is_contended = true;
                }
                open.insert(process, (line, is_contended));
                continue;
            }
            let is_ok = line["type"] == "ok" || line["outcome"] == "ok";
            let (invocation, is_contended) = open.remove(&process).unwrap_or((line, false));
            if !is_ok || invocation["phase"] != "load" {
                continue;
            }
            let key = invocation["key"].to_string();
            exercise.operations += 1;
            if steps(&invocation).len() > 1 {
                exercise.transactions += 1;
                exercise.contended_transactions += usize::from(is_contended);
            }
            if invocation["f"] == "read" {
                exercise.reads += usize::from(written.contains(&key));
            } else {
                written.insert(key);
            }
        }
        exercise
    }

    /// Whether a system that lacks this model had a fair chance to show it.
    pub fn could_break(&self, model: &str) -> bool {
        if DURABILITY_MODELS.contains(&model) {
            self.faults > 0 && self.operations > 0
        } else if TRANSACTION_MODELS.iter().any(|level| model.ends_with(level)) {
            // Clients that never pause reach 85 % and more. With pauses, three rarely overlap.
            self.contended_transactions >= MIN_CONTENDED_TRANSACTIONS.max(self.transactions * 2 / 3)
        } else {
            self.reads >= MIN_READS
        }
    }
}

fn steps(transaction: &Value) -> &[Value] {
    transaction["value"].as_array().map_or(&[], Vec::as_slice)
}

/// Whether one transaction writes a key that the other uses. A step is `[function, key, value]`.
fn conflict(one: &Value, other: &Value) -> bool {
    steps(one).iter().any(|a| steps(other).iter().any(|b| a[1] == b[1] && (a[0] != "r" || b[0] != "r")))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A thousand rounds of these events, each given as its type, process, function and value.
    fn repeated(events: &[(&str, u32, &str, &str)], faults: usize) -> Exercise {
        let line = |(kind, process, f, value): &(&str, u32, &str, &str)| {
            format!(r#"{{"type":"{kind}","process":{process},"f":"{f}","key":0,"value":{value},"phase":"load"}}"#)
                + "\n"
        };
        Exercise::from_history(&events.iter().map(line).collect::<String>().repeat(1000), faults)
    }

    #[test]
    fn an_isolation_level_needs_long_transactions_that_meet_on_a_key() {
        let long = r#"[["r",1,null],["append",1,5]]"#;
        let short = r#"[["append",1,6]]"#;
        let elsewhere = r#"[["r",2,null],["append",2,5]]"#;
        let reads = r#"[["r",1,null],["r",2,null]]"#;
        let overlapping = |a, b| {
            let events = [("invoke", 0, "txn", a), ("invoke", 1, "txn", b), ("ok", 0, "txn", a), ("ok", 1, "txn", b)];
            repeated(&events, 1).could_break("serializable")
        };
        assert!(overlapping(long, short));
        assert!(!overlapping(short, short) && !overlapping(long, elsewhere) && !overlapping(reads, reads));
        assert!(!repeated(&[("invoke", 0, "txn", long), ("ok", 0, "txn", long)], 1).could_break("read-committed"));
    }

    #[test]
    fn linearizability_needs_reads_and_durability_needs_faults() {
        let add = ("ok", 0, "add", "1");
        let read = ("ok", 1, "read", "[1]");
        assert!(repeated(&[add, read], 0).could_break("linearizable"));
        assert!(!repeated(&[add, ("fail", 1, "read", "null")], 1).could_break("linearizable"));
        assert!(!repeated(&[read], 1).could_break("linearizable"));
        assert!(repeated(&[add], 1).could_break("jepsen") && !repeated(&[add], 0).could_break("jepsen"));
    }
}
