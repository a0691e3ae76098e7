//! Turns the results of a run into reports. Pure: it does not know where the results come from.
//!
//! - [`RunResults`]: the content of `results.json`, as plain data. [`RunResults::measured`] fills
//!   in the measurements, and [`RunResults::conclude`] derives the verdict and the exit code.
//! - Its renderers: [`to_terminal`](RunResults::to_terminal), [`to_html`](RunResults::to_html),
//!   [`to_json`](RunResults::to_json), [`to_junit`](RunResults::to_junit) for CI servers and
//!   [`to_openmetrics`](RunResults::to_openmetrics) for Prometheus.
//! - [`Finding`]: a failure or a reason for `unknown`, with a stable [`FindingKind`] and fields.
//! - [`UntestedList`]: what was not tested. With the findings it decides every exit code.
//! - [`Note`]: a remark, whose [`NoteKind`] says whether the run may still pass.
//! - [`FindingSummary`]: a failure in the user's own names, with which every output begins.
//! - [`SequenceDiagram`]: the requests to blame for a finding, with their calls and faults.
//! - [`junit`]: the writer of JUnit XML, which suites and audits use too.
//! - [`compare`]: the results of several plans side by side.

#![forbid(unsafe_code)]

mod agents;
pub mod checks;
mod client_stats;
pub mod compare;
mod conclude;
mod fault_phase;
mod finding;
pub mod growth;
mod html;
mod json;
pub mod junit;
mod lcov;
mod load_tables;
mod log_traffic;
mod measured;
mod node_metric;
mod notes;
mod openmetrics;
mod over_time;
mod results;
mod review;
mod sequence;
mod servers;
mod show;
pub mod signature;
pub mod skipped;
mod statuses;
mod stored;
pub mod stress;
mod summary;
mod terminal;
mod test_results;
mod timeline;
mod untested;

pub use agents::{AgentLoss, AgentResults, AgentsReport, LoadPart};
pub use client_stats::BestCase;
pub use diagnosis::{Bottleneck, BottleneckKind, Diagnosis, RequestCalls};
pub use fault_phase::FaultPhase;
pub use finding::{EvidenceKind, EvidenceLine, Finding, FindingCategory, FindingKind};
pub use growth::{NodeSeries, Trend, TrendDirection};
pub use history::verdicts::AnomalyType;
pub use html::without_log_lines;
pub use json::ParseError;
pub use lcov::LineCoverage;
pub use log_traffic::LogTraffic;
pub use node_metric::NodeMetric;
pub use notes::{Note, NoteKind};
pub use openmetrics::MetricsText;
pub use over_time::{LoadOverTime, ObjectiveOverTime, ObjectiveUnit, StepOverTime};
pub use results::{
    Anomaly, Check, Command, ErrorCount, ExtraResults, FORMAT, Fact, FailureTrace, Fault, Function, Gap, LatencyUs,
    Leader, LoadBreakdown, LoadSummary, MeasurementTrust, Message, Micros, NodeResources, Objective, ObjectiveStatus,
    Operations, PerformanceDetails, Problem, Rate, Recovery, RecoveryState, Reproduction, Resources, RunDescription,
    RunResults, RunScope, Scenario, Series, Severity, SpectrumPoint, Step, TimelineEvent, TimelineEventKind, Verdict,
    Window,
};
pub use review::{MetricTable, Review, TaskAttempt};
pub use sequence::{BlamedRequest, SequenceDiagram, SequenceRow, SequenceRowKind};
pub use servers::ServerResults;
pub use show::{capitalize, wrap};
pub use skipped::SkippedFault;
pub use statuses::{ResponseStatus, StatusWindow};
pub use stress::{Overload, Stress};
pub use summary::FindingSummary;
pub use terminal::Colour;
pub use test_results::TestResult;
pub use timeline::{FailureCause, RowKind, Timeline, TimelineRow};
pub use untested::{Untested, UntestedKind, UntestedList};
