//! What a check returns: the verdict, the anomalies with their witnesses, and the proof.

use check_types::{AnomalyType, Commits, TxnAnomaly, Verdict};
use history::Operation;

/// The result of a check.
#[derive(Clone, Debug, PartialEq)]
pub struct Report {
    /// The name of the model.
    pub model: &'static str,
    /// Whether the history satisfies the model.
    pub verdict: Verdict,
    /// The reasons of an `invalid` verdict, one per key at most, by key. Beyond
    /// [`Options::anomalies`](check_types::Options) they are only counted.
    pub anomalies: Vec<Anomaly>,
    /// The number of keys (or other parts) that violate the model.
    pub broken: usize,
    /// The number of operations checked.
    pub operations: usize,
    /// An order in which the operations took effect, as indices into the history: the certificate
    /// of a `valid` verdict. Keys one after another; real time holds within a key, which is enough
    /// because linearizability is local (Herlihy & Wing, 1990). Only if
    /// [`Options::certificate`](check_types::Options) asked for it.
    pub order: Option<Vec<u32>>,
    /// For transactions: the verdict of every level, and all anomalies.
    pub isolation: Option<Box<Isolation>>,
}

/// The levels that a history of transactions satisfies and violates, whichever one was requested.
#[derive(Clone, Debug, PartialEq)]
pub struct Isolation {
    /// Every level and whether it holds.
    pub levels: Vec<(&'static str, Verdict)>,
    /// The levels that hold and are contained in no other that holds.
    pub strongest: Vec<&'static str>,
    /// The levels that are violated and contain no other that is.
    pub weakest_violated: Vec<&'static str>,
    /// Every kind of anomaly that was found, by name.
    pub found: Vec<IsolationAnomaly>,
    /// The anomalies that the requested level forbids, with the edges of their cycles.
    pub evidence: Vec<TxnAnomaly>,
    /// Commit orders that prove the satisfied levels, when no single order proves them all.
    pub commits: Vec<Commits>,
}

/// A kind of anomaly that a history has.
#[derive(Clone, Debug, PartialEq)]
pub struct IsolationAnomaly {
    /// As Elle calls it: `G-single-realtime`.
    pub name: String,
    /// How many were seen. Cycles count as one.
    pub count: usize,
    /// The first of them.
    pub witness: Option<Anomaly>,
}

impl Report {
    /// A report without anomalies or certificate.
    pub fn new(model: &'static str, verdict: Verdict, operations: usize) -> Report {
        Report { model, verdict, anomalies: Vec::new(), broken: 0, operations, order: None, isolation: None }
    }

    /// Truncates huge values in all text of the report.
    pub fn with_excerpts(mut self) -> Report {
        let shorten = |text: &mut String| *text = history::excerpt(text).into_owned();
        let found = self.isolation.iter_mut().flat_map(|isolation| &mut isolation.found);
        for anomaly in self.anomalies.iter_mut().chain(found.filter_map(|found| found.witness.as_mut())) {
            shorten(&mut anomaly.title);
            anomaly.story.iter_mut().for_each(shorten);
        }
        if let Verdict::Unknown { reason } = &mut self.verdict {
            shorten(reason);
        }
        self
    }
}

/// The kind of contradiction. Its successor is [`AnomalyType`]: see [`Anomaly::anomaly_type`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum AnomalyKind {
    /// A read returned a value that nobody wrote.
    PhantomRead,
    /// A read returned the value of a write that failed.
    AbortedRead,
    /// A read returned before the write of its value was invoked.
    ReadFromTheFuture,
    /// A read returned a value that had been overwritten before it was invoked.
    StaleRead,
    /// A value was seen again after another had replaced it.
    SplitBrain,
    /// Two compare-and-sets replaced the same value.
    LostUpdate,
    /// Compare-and-sets that wait for each other's values.
    CasCycle,
    /// A compare-and-set failed although the value that it expected was there all the time.
    FalseRefusal,
    /// No order of the operations explains what was seen.
    NoOrder,
    /// A contradiction of an object other than a register, as its checker names it.
    Object(&'static str),
    /// Transactions that an isolation level forbids; the title has the name of the anomaly.
    Isolation,
}

impl AnomalyKind {
    /// The name in reports.
    pub fn title(self) -> &'static str {
        match self {
            AnomalyKind::PhantomRead => AnomalyType::PhantomRead.title(),
            AnomalyKind::AbortedRead => AnomalyType::AbortedRead.title(),
            AnomalyKind::ReadFromTheFuture => AnomalyType::ReadFromTheFuture.title(),
            AnomalyKind::StaleRead => AnomalyType::StaleRead.title(),
            AnomalyKind::SplitBrain => AnomalyType::SplitBrain.title(),
            AnomalyKind::LostUpdate => AnomalyType::LostUpdate.title(),
            AnomalyKind::CasCycle => AnomalyType::CasCycle.title(),
            AnomalyKind::FalseRefusal => AnomalyType::FalseRefusal.title(),
            AnomalyKind::NoOrder => AnomalyType::NoOrder.title(),
            AnomalyKind::Object(title) => title,
            AnomalyKind::Isolation => AnomalyType::IsolationAnomaly.title(),
        }
    }
}

/// One reason why a history is invalid.
#[derive(Clone, Debug, PartialEq)]
pub struct Anomaly {
    /// Its kind.
    pub kind: AnomalyKind,
    /// The kind and where: `stale read, key 3`.
    pub title: String,
    /// The explanation, in sentences.
    pub story: Vec<String>,
    /// The witness: operations that violate the model by themselves, in order of invocation.
    pub operations: Vec<Operation>,
    /// Their indices in the checked history.
    pub indices: Vec<u32>,
    /// The witness as an SVG, if it cannot be drawn from `operations` alone.
    pub drawing: Option<String>,
}

impl Anomaly {
    /// The witness as a self-contained SVG that is legible on light and dark backgrounds.
    pub fn svg(&self) -> String {
        self.drawing.clone().unwrap_or_else(|| crate::picture::svg(&self.title, &self.operations))
    }
}

impl Report {
    /// Turns `valid` into `unknown` if `why` gives a reason why the history proves nothing.
    pub fn unless_unobserved(mut self, why: impl FnOnce() -> Option<String>) -> Report {
        let Some(reason) = (self.verdict == Verdict::Valid).then(why).flatten() else { return self };
        let unknown = Verdict::unknown(reason);
        if let Some(isolation) = &mut self.isolation {
            let kept = isolation.levels.iter_mut().filter(|(_, verdict)| *verdict == Verdict::Valid);
            kept.for_each(|(_, verdict)| *verdict = unknown.clone());
            isolation.strongest.clear();
        }
        Report { verdict: unknown, order: None, ..self }
    }
}
