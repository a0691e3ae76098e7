//! The dependencies and direct anomalies that are inferred from a history, before any graph search.

use history::verdicts::{Class, Edge, TxnAnomaly, Variant, Verdict};

/// The dependency edges, and the anomalies that need no cycle.
#[derive(Default)]
pub struct Facts {
    /// Which transactions certainly happened: `ok`, or unknown and observed.
    pub live: Vec<bool>,
    /// ww, wr and rw edges between live transactions.
    pub edges: Vec<Edge>,
    /// Anomalies of single reads, the first few of each kind.
    pub direct: Vec<TxnAnomaly>,
    /// The number of anomalies of each kind.
    pub counts: std::collections::BTreeMap<(Class, Variant), usize>,
    /// Why reads do not identify their writers, if so. No level is `valid` then.
    pub ambiguous: Option<Verdict>,
    /// Why the version order is unknown and must be searched, if so.
    pub unordered: Option<String>,
    /// The unread versions as (key, writer), sorted and distinct. Their order is unknown.
    pub unread: Vec<(u32, u32)>,
}

/// How many anomalies of one kind are explained; the rest are only counted.
pub const MAX_EXPLAINED: usize = 4;

impl Facts {
    /// Counts an anomaly, and keeps it if it is one of the first of its kind.
    pub fn note(&mut self, class: Class, transactions: &[u32], explain: impl FnOnce() -> Vec<String>) {
        let count = self.counts.entry((class, Variant::Plain)).or_default();
        *count += 1;
        if *count <= MAX_EXPLAINED {
            let story = explain();
            let transactions = transactions.to_vec();
            self.direct.push(TxnAnomaly { class, variant: Variant::Plain, story, transactions, cycle: Vec::new() });
        }
    }
}
