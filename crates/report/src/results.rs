//! The results of a run as plain data: the content of `results.json`.
//!
//! Times are seconds on the clock of the run, as in its history and its event stream; latencies are
//! microseconds, as their names say. Fields that a file lacks take their default, and fields that
//! are not known are ignored, so that files of other versions can be read; [`FORMAT`] changes when
//! the meaning of a field does.

use serde::{Deserialize, Deserializer, Serialize, Serializer};

pub use self::parts::{
    ExtraResults, FailureTrace, LoadBreakdown, LoadSummary, MeasurementTrust, PerformanceDetails, Reproduction,
    RunDescription, RunScope,
};

mod parts;

/// The version of `results.json`.
pub const FORMAT: u32 = 1;

/// The results of one run. Later versions may add fields.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct RunResults {
    /// The version of this format.
    pub format: u32,
    /// The worst verdict of the checks, and at best `unknown` if a fault has no evidence.
    pub verdict: Verdict,
    /// The reasons for a verdict other than `valid`, and other failures. The first is the headline.
    pub reasons: Vec<String>,
    /// The exit code: 1 `invalid` or an objective missed, else 2 something `unknown`, else 0.
    pub exit_code: u8,
    /// The seed that reproduces the run.
    pub seed: u64,
    /// Whether the latencies and rates of a run can be trusted.
    #[serde(flatten)]
    pub trust: MeasurementTrust,
    /// Which run this is: its names, its system, and when it took place.
    #[serde(flatten)]
    pub info: RunDescription,
    /// The figures of the load phase as a whole.
    #[serde(flatten)]
    pub load: LoadSummary,
    /// The consistency models that were checked.
    pub checks: Vec<Check>,
    /// The objectives and their results.
    #[serde(deserialize_with = "crate::stored::objectives")]
    pub objectives: Vec<Objective>,
    /// The faults that the run has tested, and what it has not tested.
    #[serde(flatten)]
    pub scope: RunScope,
    /// The failures, warnings and reasons for `unknown`, as data.
    #[serde(flatten, deserialize_with = "crate::stored::findings")]
    pub findings: Vec<crate::Finding>,
    /// The events and messages that lead to a failure.
    #[serde(flatten)]
    pub trace: FailureTrace,
    /// The figures of the load by function, step, server and error.
    #[serde(flatten)]
    pub breakdown: LoadBreakdown,
    /// How the system behaved over time, what it consumed, and what limited it.
    #[serde(flatten)]
    pub performance: PerformanceDetails,
    /// The tables that only some runs have, and the latency spectrum.
    #[serde(flatten)]
    pub extras: ExtraResults,
    /// Notes for the reader, such as omissions and clean-ups.
    pub notes: Vec<String>,
    /// What is needed to repeat the run.
    #[serde(flatten)]
    pub reproduction: Reproduction,
}

impl RunResults {
    /// The results of a run of the plan `name` before anything is known. Fill in the other fields,
    /// then call [`RunResults::conclude`].
    pub fn new(name: &str, seed: u64) -> RunResults {
        let info = RunDescription { name: name.to_string(), ..RunDescription::default() };
        RunResults { seed, info, ..RunResults::default() }
    }

    /// The numbers of operations by outcome, each with its name. A load's users think of timeouts and errors.
    pub(crate) fn outcome_counts(&self) -> [(&'static str, u64); 3] {
        let Operations { ok, fail, info, .. } = self.load.operations;
        // The load of a URL has no run folder.
        if self.breakdown.steps.is_empty() && !self.info.folder.is_empty() {
            return [("ok", ok), ("fail", fail), ("info", info)];
        }
        let is_timeout = |error: &&ErrorCount| ["timeout", "never-sent"].contains(&error.kind.as_str());
        let timeouts =
            self.breakdown.errors.iter().filter(is_timeout).fold(0, |sum, error| error.count.saturating_add(sum));
        [("ok", ok), ("failed", fail.saturating_add(info).saturating_sub(timeouts)), ("timed out", timeouts)]
    }

    /// Leaves out the objectives that only repeat the verdict of a check.
    pub(crate) fn objectives_without_checks(&self) -> impl Iterator<Item = &Objective> {
        self.objectives.iter().filter(|objective| self.checks.iter().all(|check| check.model != objective.name))
    }
}

impl Default for RunResults {
    /// Nothing is known: `unknown` and not trusted.
    fn default() -> Self {
        RunResults {
            format: FORMAT,
            verdict: Verdict::Unknown,
            reasons: Vec::new(),
            exit_code: 2,
            seed: 0,
            trust: MeasurementTrust::default(),
            info: RunDescription::default(),
            load: LoadSummary::default(),
            checks: Vec::new(),
            objectives: Vec::new(),
            scope: RunScope::default(),
            findings: Vec::new(),
            trace: FailureTrace::default(),
            breakdown: LoadBreakdown::default(),
            performance: PerformanceDetails::default(),
            extras: ExtraResults::default(),
            notes: Vec::new(),
            reproduction: Reproduction::default(),
        }
    }
}

base::named_enum! {
    /// The result of a check.
    #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
    #[serde(rename_all = "lowercase")]
    pub enum Verdict {
        /// The history satisfies the model.
        Valid => "valid",
        /// Undecided.
        #[default]
        Unknown => "unknown",
        /// The history violates the model.
        Invalid => "invalid",
    }
}

/// The number of operations of the load phase with each outcome.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Operations {
    /// Operations that took effect.
    pub ok: u64,
    /// Operations that certainly did not take effect.
    pub fail: u64,
    /// Operations that may or may not have taken effect.
    pub info: u64,
    /// Operations with a definite response: `ok`, or a compare-and-set that found another value.
    pub answered: u64,
}

impl Operations {
    /// The number of operations that were due.
    pub fn total(&self) -> u64 {
        self.ok.saturating_add(self.fail).saturating_add(self.info)
    }

    /// The number that ended with an error or without a response.
    pub(crate) fn unanswered(&self) -> u64 {
        self.total().saturating_sub(self.answered)
    }
}

/// Operations per second.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Rate {
    /// The offered rate.
    pub asked: f64,
    /// The rate of `ok` completions.
    pub achieved: f64,
}

/// A latency in microseconds, or infinite. In JSON it is a number or the string `"never"`, so that
/// infinity cannot be mistaken for a small number.
#[derive(Clone, Copy, Debug, PartialEq, PartialOrd)]
pub enum Micros {
    /// Answered after this long.
    Finite(f64),
    /// Never answered.
    Never,
}

impl Micros {
    /// The number; `None` for never.
    pub fn finite(self) -> Option<f64> {
        match self {
            Micros::Finite(micros) => Some(micros),
            Micros::Never => None,
        }
    }

    pub(crate) fn or_infinity(self) -> f64 {
        self.finite().unwrap_or(f64::INFINITY)
    }
}

impl Serialize for Micros {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Micros::Finite(micros) => serializer.serialize_f64((micros * 1e3).round() / 1e3),
            Micros::Never => serializer.serialize_str("never"),
        }
    }
}

impl<'de> Deserialize<'de> for Micros {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        #[derive(Deserialize)]
        #[serde(untagged)]
        enum Raw {
            Number(f64),
            Text(String),
        }
        match Raw::deserialize(deserializer)? {
            Raw::Number(micros) => Ok(Micros::Finite(micros)),
            Raw::Text(text) if text == "never" => Ok(Micros::Never),
            Raw::Text(text) => Err(serde::de::Error::custom(format!("`{text}` is not a latency"))),
        }
    }
}

/// Percentiles in microseconds. `null` when nothing was measured.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct LatencyUs {
    /// Median.
    pub p50: Option<Micros>,
    /// 90th percentile.
    pub p90: Option<Micros>,
    /// 99th percentile.
    pub p99: Option<Micros>,
    /// 99.9th percentile.
    pub p999: Option<Micros>,
    /// The longest.
    pub max: Option<Micros>,
    /// The mean of the answered ones.
    pub mean: Option<Micros>,
}

/// A stretch without an `ok`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Gap {
    /// When it began.
    pub start_seconds: f64,
    /// How long it was.
    pub seconds: f64,
}

/// One checked model.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Check {
    /// Its name: `linearizable`.
    pub model: String,
    /// Whether the history satisfies it.
    pub verdict: Verdict,
    /// Why it is unknown, or how often it was broken; may be empty.
    pub reason: String,
    /// How many operations were checked.
    pub operations: u64,
    /// How long the check took.
    pub seconds: f64,
}

base::named_enum! {
    /// Whether an objective was reached.
    #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
    #[serde(rename_all = "lowercase")]
    pub enum ObjectiveStatus {
        /// The objective was met.
        Met => "met",
        /// Undecided.
        #[default]
        Unknown => "unknown",
        /// The objective was missed.
        Missed => "missed",
    }
}

impl ObjectiveStatus {
    /// The exit code of a command that has only this to report.
    pub fn exit_code(self) -> u8 {
        match self {
            ObjectiveStatus::Met => 0,
            ObjectiveStatus::Missed => 1,
            ObjectiveStatus::Unknown => 2,
        }
    }
}

/// An objective and its result.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Objective {
    /// Its name: `p99 latency`.
    pub name: String,
    /// The threshold: `at most 20.0 ms`.
    pub target: String,
    /// The measured value: `8.42 ms`.
    pub measured: String,
    /// The status of the objective.
    pub standing: ObjectiveStatus,
    /// Why it is unknown or missed; may be empty.
    pub reason: String,
    /// Whether it is unknown only because the measurement cannot be trusted.
    #[serde(skip)]
    pub is_untrusted: bool,
}

/// One injected fault.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Fault {
    /// Its number in the schedule.
    pub id: u32,
    /// The kind of fault: `kill`, `partition`.
    pub kind: String,
    /// The target in the plan: `leader`, `minority`.
    pub target: String,
    /// The nodes that the target resolved to.
    pub nodes: Vec<String>,
    /// When it began.
    pub start: f64,
    /// When it was healed.
    pub end: f64,
    /// The evidence that it took effect, as text.
    pub evidence: Vec<String>,
    /// Whether the evidence is sufficient. If not, the run is `unknown`.
    pub proven: bool,
    /// Share of the operations due while it was in force that got an answer; `null` when none was
    /// due.
    pub availability: Option<f64>,
    /// Its impact on the service; `null` when that was not measured.
    pub recovery: Option<Recovery>,
}

/// Whether the system recovered from a fault.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum RecoveryState {
    /// The system recovered.
    Recovered,
    /// The system had not recovered when the load ended.
    NotRecovered,
    /// It looked good, but the load ended too early to tell.
    CutShort,
    /// There was nothing to compare with.
    #[default]
    Unmeasured,
}

/// The impact of a fault on the service. Faults that overlap, or begin before the recovery from
/// another, share one.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Recovery {
    /// Whether the system recovered.
    pub state: RecoveryState,
    /// The recovery time from the start of the group's first fault. `null` unless it recovered.
    pub seconds: Option<f64>,
    /// When the group's first fault began.
    pub start: f64,
    /// The longest time without an `ok` while operations were due.
    pub longest_gap_seconds: f64,
    /// The ids of the faults in the group.
    pub shared_by: Vec<u32>,
}

base::named_enum! {
    /// How bad a problem is.
    #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
    #[serde(rename_all = "lowercase")]
    pub enum Severity {
        /// The system violated its consistency model, lost data or crashed.
        Critical => "critical",
        /// It missed an objective or behaved in a way that its users will feel.
        #[default]
        Major => "major",
        /// Worth knowing.
        Minor => "minor",
    }
}

/// A [`Finding`](crate::Finding) as text, as `results.json` lists it under `problems`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Problem {
    /// Short and stable, unique in the report: `stale-read-key-3`.
    pub id: String,
    /// How bad it is.
    pub severity: Severity,
    /// One line.
    pub title: String,
    /// The lines of evidence.
    pub evidence: Vec<String>,
    /// The command that reproduces it; may be empty.
    pub repeat: String,
}

/// A counterexample, as `results.json` lists it under `anomalies`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Anomaly {
    /// The model that it breaks.
    pub model: String,
    /// The kind and where: `stale read, key 3`.
    pub title: String,
    /// The explanation, in sentences.
    pub story: Vec<String>,
    /// The picture: a self-contained SVG document; may be empty.
    pub svg: String,
}

/// The source of an event on the timeline.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum TimelineEventKind {
    /// A fault begins or ends.
    Fault,
    /// A new leader was observed.
    Leader,
    /// An operation is invoked or completes.
    Operation,
    /// A node writes to its log.
    #[default]
    Log,
}

/// An event on the timeline of a failure.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct TimelineEvent {
    /// When, in seconds of the run.
    pub at: f64,
    /// Its source.
    pub kind: TimelineEventKind,
    /// Which node or process.
    pub who: String,
    /// What happened, or the line.
    pub text: String,
}

/// A message between nodes, or with a client or a service.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Message {
    /// When it was sent, in seconds of the run.
    pub sent: f64,
    /// When it arrived; `null` if it was lost.
    pub came: Option<f64>,
    /// The sender.
    pub from: String,
    /// The recipient.
    pub to: String,
    /// A summary of its content.
    pub text: String,
    /// Why it was lost; empty if it arrived.
    pub lost: String,
}

/// The metrics of one function.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Function {
    /// Its name: `read`.
    pub name: String,
    /// The outcomes of its operations.
    pub operations: Operations,
    /// Their latency.
    pub latency_us: LatencyUs,
}

/// The metrics of one step of a scenario.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Step {
    /// The name of its scenario.
    pub scenario: String,
    /// Its name.
    pub name: String,
    /// The outcomes of its requests.
    pub operations: Operations,
    /// How many answers were not as the plan expects.
    pub unexpected: u64,
    /// Their latency.
    pub latency_us: LatencyUs,
}

impl Step {
    /// Requests, refusals, errors and unexpected responses.
    pub(crate) fn counts(&self) -> [u64; 4] {
        let Operations { ok, answered, .. } = self.operations;
        let all = self.operations.total();
        [all, answered - ok, all - answered, self.unexpected]
    }
}

/// The metrics of one scenario's iterations.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Scenario {
    /// Its name.
    pub name: String,
    /// How often it was begun.
    pub begun: u64,
    /// How often its last step was answered in the load phase.
    pub completed: u64,
    /// How long that took from when the first step was due, with all pauses.
    pub duration_us: LatencyUs,
}

/// How often an error was seen.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct ErrorCount {
    /// Its name: `timeout`.
    pub kind: String,
    /// How often.
    pub count: u64,
}

/// The resource usage of the load phase, including the wait for its last responses.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Resources {
    /// By node.
    pub nodes: Vec<NodeResources>,
    /// Processor time of the load generator's thread.
    pub generator_cpu_seconds: f64,
    /// Processor time of assize as a whole: the generator, and relays and observation beside it.
    pub bench_cpu_seconds: f64,
    /// Processor time of all nodes for each operation that ended `ok`, in microseconds.
    pub cpu_us_per_ok: Option<f64>,
    /// Syncs of all nodes for each acknowledged mutation.
    pub syncs_per_write: Option<f64>,
    /// Messages between nodes for each operation that ended `ok`, where relays count them.
    pub messages_per_ok: Option<f64>,
}

impl Resources {
    /// Relates the cost of the nodes to the `ok` operations and to the mutations among them. A
    /// ratio needs a measurement from every node.
    pub fn new(nodes: Vec<NodeResources>, generator: f64, bench: f64, ok: u64, written: u64) -> Resources {
        let cpu: Option<f64> = nodes.iter().map(|node| node.cpu_seconds).sum();
        let syncs: Option<u64> = nodes.iter().map(|node| node.syncs).sum();
        let per = |total: Option<f64>, count: u64| total.filter(|_| count > 0).map(|total| total / count as f64);
        Resources {
            cpu_us_per_ok: per(cpu.map(|seconds| seconds * 1e6), ok),
            syncs_per_write: per(syncs.map(|syncs| syncs as f64), written),
            nodes,
            generator_cpu_seconds: generator,
            bench_cpu_seconds: bench,
            messages_per_ok: None,
        }
    }

    /// Processor time of all nodes; `None` unless every node was measured.
    pub fn cpu_seconds(&self) -> Option<f64> {
        self.nodes.iter().map(|node| node.cpu_seconds).sum()
    }
}

/// The resource usage of one node.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct NodeResources {
    /// Which node.
    pub node: String,
    /// Processor time, user and system; `null` for a node that assize did not start.
    pub cpu_seconds: Option<f64>,
    /// How often it made writes durable; `null` if the node does not report it.
    pub syncs: Option<u64>,
}

/// An observed leader.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Leader {
    /// When it was first seen.
    pub at: f64,
    /// Which node.
    pub node: String,
    /// Its term, ballot or view.
    pub term: u64,
}

/// The load phase, window by window.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Series {
    /// The length of a window; the last may be shorter.
    pub window_seconds: f64,
    /// In order of time.
    pub windows: Vec<Window>,
}

/// What happened in one window. Operations belong to the window in which they were due.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Window {
    /// When it starts.
    pub start: f64,
    /// How long it is.
    pub seconds: f64,
    /// Operations due.
    pub asked: u64,
    /// Of these, ended `ok`.
    pub ok: u64,
    /// Of these, ended `fail`.
    pub fail: u64,
    /// Of these, ended `info`.
    pub info: u64,
    /// Of these, answered.
    pub answered: u64,
    /// Operations, due at any time, whose `ok` arrived here.
    pub completed: u64,
    /// Median latency.
    pub p50_us: Option<Micros>,
    /// 99th percentile.
    pub p99_us: Option<Micros>,
    /// The longest.
    pub max_us: Option<Micros>,
}

/// This share of all operations took at most `latency_us`.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct SpectrumPoint {
    /// In `0..=1`.
    pub quantile: f64,
    /// The latency.
    pub latency_us: Micros,
}

/// A follow-up command.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Command {
    /// What it does: `repeat this run`.
    pub what: String,
    /// The command line.
    pub command: String,
}

/// A named value.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Fact {
    /// `kernel`.
    pub name: String,
    /// `Linux 6.12`.
    pub value: String,
}

impl Fact {
    /// A fact from its two parts.
    pub fn new(name: impl Into<String>, value: impl Into<String>) -> Fact {
        Fact { name: name.into(), value: value.into() }
    }
}

impl Command {
    /// A command from its two parts.
    pub fn new(what: impl Into<String>, command: impl Into<String>) -> Command {
        Command { what: what.into(), command: command.into() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cost_is_known_only_when_every_node_says() {
        let node = |cpu_seconds, syncs| NodeResources { node: "n1".into(), cpu_seconds, syncs };
        let known = Resources::new(vec![node(Some(1.0), Some(30)), node(Some(2.0), Some(10))], 0.5, 0.7, 1000, 400);
        assert_eq!((known.cpu_us_per_ok, known.syncs_per_write), (Some(3000.0), Some(0.1)));
        let silent = Resources::new(vec![node(Some(1.0), None), node(None, Some(10))], 0.5, 0.7, 1000, 400);
        assert_eq!((silent.cpu_us_per_ok, silent.syncs_per_write), (None, None));
        let idle = Resources::new(vec![node(Some(1.0), Some(30))], 0.5, 0.7, 0, 0);
        assert_eq!((idle.cpu_us_per_ok, idle.syncs_per_write), (None, None));
    }

    #[test]
    fn counts_of_a_damaged_file_do_not_overflow() {
        assert_eq!(Operations { ok: 1, fail: u64::MAX, ..Default::default() }.total(), u64::MAX);
    }
}
