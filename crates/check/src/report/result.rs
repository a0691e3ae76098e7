//! What a check returns: the verdict, the anomalies with their witnesses, and the proof.

use history::Operation;
use history::verdicts::{AnomalyFacts, AnomalyLocation, AnomalyType, Commits, Limit, TxnAnomaly, Verdict};

/// The result of a check.
#[derive(Clone, Debug, PartialEq)]
pub struct Report {
    /// The name of the model.
    pub model: &'static str,
    /// Whether the history satisfies the model.
    pub verdict: Verdict,
    /// The reasons of an `invalid` verdict, one per key at most, by key. Beyond
    /// [`Options::anomalies`](history::verdicts::Options) they are only counted.
    pub anomalies: Vec<Anomaly>,
    /// The number of keys (or other parts) that violate the model.
    pub broken: usize,
    /// The number of operations checked.
    pub operations: usize,
    /// An order in which the operations took effect, as indices into the history: the certificate
    /// of a `valid` verdict. Keys one after another; real time holds within a key, which is enough
    /// because linearizability is local (Herlihy & Wing, 1990). Only if
    /// [`Options::certificate`](history::verdicts::Options) asked for it.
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
            anomaly.location = std::mem::take(&mut anomaly.location).map(|text| history::excerpt(&text).into_owned());
            anomaly.title = anomaly.location.after(&anomaly.name);
            anomaly.story.iter_mut().chain(&mut anomaly.facts.conclusion).for_each(shorten);
        }
        if let Verdict::Unknown { reason, .. } = &mut self.verdict {
            shorten(reason);
        }
        self
    }
}

/// One reason why a history is invalid.
#[derive(Clone, Debug, PartialEq)]
pub struct Anomaly {
    /// Its stable kind.
    pub kind: AnomalyType,
    /// What it is called: the title of its kind, or something more exact, such as `G2-item`.
    pub name: String,
    /// Where it is.
    pub location: AnomalyLocation,
    /// The name and the location, for people: `stale read, key 3`.
    pub title: String,
    /// The explanation, in sentences.
    pub story: Vec<String>,
    /// What the explanation says, as data.
    pub facts: AnomalyFacts,
    /// The witness: operations that violate the model by themselves, in order of invocation.
    pub operations: Vec<Operation>,
    /// Their indices in the checked history.
    pub indices: Vec<u32>,
    /// The witness as an SVG, if it cannot be drawn from `operations` alone.
    pub drawing: Option<String>,
}

impl Anomaly {
    /// An anomaly that is called after its kind, without an explanation or a witness.
    pub fn new(kind: AnomalyType, location: AnomalyLocation) -> Anomaly {
        Anomaly::named(kind, kind.title(), location)
    }

    /// The same with a more exact name.
    pub fn named(kind: AnomalyType, name: &str, location: AnomalyLocation) -> Anomaly {
        Anomaly {
            kind,
            name: name.to_string(),
            title: location.after(name),
            location,
            story: Vec::new(),
            facts: AnomalyFacts::default(),
            operations: Vec::new(),
            indices: Vec::new(),
            drawing: None,
        }
    }

    /// The witness as a self-contained SVG that is legible on light and dark backgrounds.
    pub fn svg(&self) -> String {
        self.drawing.clone().unwrap_or_else(|| crate::report::picture::svg(&self.title, &self.operations))
    }
}

impl Report {
    /// Turns `valid` into `unknown` if `limit` has stopped the check. A recheck that was cut short has
    /// found no bug either, so that verdict gets the limit's reason too.
    pub fn unless_stopped(self, limit: &Limit) -> Report {
        match limit.exceeded() {
            Some(reason) if self.verdict.is_bug() => Report::new(self.model, Verdict::unknown(reason), self.operations),
            reason => self.unless_unobserved(|| reason.map(str::to_string)),
        }
    }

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
