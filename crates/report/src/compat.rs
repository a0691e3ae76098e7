//! Keeps programs that were written against the released API compiling.

#![allow(missing_docs)]

use measure::{Histogram, Measurement, Trust};
use serde::{Deserialize, Serialize};

use crate::compare::{CompareGate, CompareMethod, CompareTable, Comparison, GateResult, PairedMetric};
use crate::*;
pub use crate::{
    NodeSeries as NodeCourse, ObjectiveStatus as Standing, SkippedFault as LeftOut, TimelineEvent as Moment,
    TimelineEventKind as MomentKind, TrendDirection as Course,
};

mod findings;
pub(crate) mod signatures;

pub mod left_out {
    pub use crate::skipped::{SkippedFault as LeftOut, describe as told, refusal_reasons as refused};
}

pub(crate) mod growth {
    pub use crate::growth::{NodeSeries as NodeCourse, TrendDirection as Course, node_series as courses};
}

pub(crate) mod compare {
    pub use crate::compare::{
        CompareMetric as CompareFigure, PairedMetric as Figure, PlanSummary as Side, RatioEstimate as Found,
    };

    pub fn run_figures(results: &super::Results) -> String {
        results.upgrade().summary_line()
    }
}

macro_rules! frozen_results {
    ($($field:ident: $type:ty,)*) => {
        /// The fields that [`RunResults`] had when it was released. Converting to it drops newer ones.
        #[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
        #[serde(from = "RunResults", into = "RunResults")]
        pub struct Results {
            $(pub $field: $type,)*
        }

        impl From<RunResults> for Results {
            fn from(new: RunResults) -> Results {
                Results { $($field: new.$field,)* }
            }
        }

        impl From<Results> for RunResults {
            #[allow(clippy::needless_update)]
            fn from(old: Results) -> RunResults {
                let mut new = RunResults { $($field: old.$field,)* ..RunResults::default() };
                new.update_implied_findings();
                new
            }
        }
    };
}

frozen_results! {
    format: u32, verdict: Verdict, reasons: Vec<String>, exit_code: u8, seed: u64, trusted: bool,
    untrusted_because: String, run: String, name: String, folder: String, system: String, testbed: String,
    nodes: Vec<String>, started: String, seconds: f64, load_start: f64, load_seconds: f64, operations: Operations,
    elections: u64, rate: Rate, latency_us: LatencyUs, service_us: LatencyUs, lateness_us: LatencyUs,
    availability: Option<f64>, longest_gap: Option<Gap>, checks: Vec<Check>, objectives: Vec<Objective>,
    faults: Vec<Fault>, left_out: Vec<LeftOut>, problems: Vec<Problem>, anomalies: Vec<Anomaly>, timeline: Vec<Moment>,
    messages: Vec<Message>, functions: Vec<Function>, steps: Vec<Step>, scenarios: Vec<Scenario>,
    errors: Vec<ErrorCount>, leaders: Vec<Leader>, series: Series, resources: Option<Resources>, stress: Option<Stress>,
    trends: Vec<Trend>, nodes_over_time: Vec<NodeCourse>, spectrum: Vec<SpectrumPoint>, notes: Vec<String>,
    repeat: Vec<Command>, versions: Vec<Fact>, machine: Vec<Fact>, plan: String,
}

impl Default for Results {
    fn default() -> Results {
        RunResults::default().into()
    }
}

impl Results {
    pub fn measured(&mut self, measurement: &Measurement, lateness: &Histogram, trust: &Trust) {
        let mut new = self.upgrade();
        new.measured(measurement, lateness, trust);
        *self = new.into();
    }

    pub fn conclude(&mut self) {
        let mut new = self.upgrade();
        new.conclude();
        *self = new.into();
    }

    pub fn without(&self) -> Option<String> {
        self.upgrade().without()
    }

    fn upgrade(&self) -> RunResults {
        self.clone().into()
    }
}

pub fn html(results: &Results) -> String {
    results.upgrade().to_html()
}

pub fn json(results: &Results) -> String {
    results.upgrade().to_json()
}

pub fn junit(results: &Results) -> String {
    results.upgrade().to_junit()
}

pub fn openmetrics(results: &Results, measured: &Measurement) -> String {
    results.upgrade().to_openmetrics(measured)
}

pub fn terminal(results: &Results, width: usize, colour: Colour) -> String {
    results.upgrade().to_terminal(width, colour)
}

pub fn parse(text: &str) -> Result<Results, ParseError> {
    RunResults::from_json(text).map(Results::from)
}

#[doc(hidden)]
impl Comparison {
    pub fn of(pairs: &[(Results, Results)]) -> Comparison {
        Comparison::from_pairs(&pairs.iter().map(|(a, b)| (a.upgrade(), b.upgrade())).collect::<Vec<_>>())
    }
}

#[doc(hidden)]
impl CompareTable {
    pub fn from_runs(over: &str, method: CompareMethod, rows: &[(String, Vec<Results>)]) -> CompareTable {
        let rows = rows.iter().map(|(name, runs)| (name.clone(), runs.iter().map(Results::upgrade).collect()));
        CompareTable::from_results(over, method, &rows.collect::<Vec<_>>())
    }
}

#[doc(hidden)]
impl CompareGate {
    pub fn judge(&self, table: &CompareTable) -> Vec<GateResult> {
        self.check(table)
    }
}

#[doc(hidden)]
impl PairedMetric {
    pub fn says(&self) -> String {
        self.summary()
    }
}

#[doc(hidden)]
impl Operations {
    pub fn asked(&self) -> u64 {
        self.total()
    }
}
