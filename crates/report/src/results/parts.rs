//! The parts of [`RunResults`](super::RunResults). In `results.json` their fields stand side by side at
//! the top level, in this order.

use serde::{Deserialize, Serialize};

use crate::{
    AgentsReport, BestCase, Command, Diagnosis, ErrorCount, Fact, FailureCause, Fault, FaultPhase, Function, Gap,
    LatencyUs, Leader, LoadOverTime, LogTraffic, Message, MetricTable, NodeMetric, NodeSeries, Operations, Rate,
    Resources, Scenario, Series, ServerResults, SkippedFault, SpectrumPoint, StatusWindow, Step, Stress, TaskAttempt,
    TestResult, Timeline, TimelineEvent, Trend, UntestedList,
};

/// Whether the latencies and rates of a run can be trusted.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct MeasurementTrust {
    /// Whether latencies and rates are trustworthy.
    pub trusted: bool,
    /// Why they are untrusted; empty if they are trusted.
    pub untrusted_because: String,
    /// The other work on the machine, if it explains the miss of an objective; absent if not.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub outside_work: Option<measure::OutsideWork>,
}

/// Which run this is: its names, its system, and when it took place.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct RunDescription {
    /// The id of the run: the name of its folder.
    pub run: String,
    /// The name of the plan.
    pub name: String,
    /// The run folder, as people type it.
    pub folder: String,
    /// The system under test.
    pub system: String,
    /// Where its nodes ran.
    pub testbed: String,
    /// The nodes.
    pub nodes: Vec<String>,
    /// When the run started, as text (RFC 3339).
    pub started: String,
    /// How long the whole run took.
    pub seconds: f64,
}

/// The figures of the load phase as a whole.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct LoadSummary {
    /// When the load phase began.
    pub load_start: f64,
    /// How long the load phase took.
    pub load_seconds: f64,
    /// The outcomes of the operations.
    pub operations: Operations,
    /// The number of leader changes; 0 for a leaderless system.
    pub elections: u64,
    /// Operations per second.
    pub rate: Rate,
    /// Latency of all operations from when they were due; infinite for those that got no answer.
    pub latency_us: LatencyUs,
    /// The same for the answered operations alone; absent if all or none were answered.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub answered_latency_us: Option<LatencyUs>,
    /// The service time (`done - sent`) of answered operations.
    pub service_us: LatencyUs,
    /// How late the load generator itself was.
    pub lateness_us: LatencyUs,
    /// The other end of the error bar; absent if the load generator was punctual.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub best_case: Option<BestCase>,
    /// The note that says that the number of clients has limited the load. It is stored only among the notes.
    #[serde(skip)]
    pub too_few_clients: Option<String>,
    /// Share of the operations that got an answer, in `0..=1`.
    pub availability: Option<f64>,
    /// The longest time without an `ok` while operations were due.
    pub longest_gap: Option<Gap>,
}

/// The faults that the run has tested, and what it has not tested.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct RunScope {
    /// The injected faults, in order of time.
    pub faults: Vec<Fault>,
    /// The faults that were skipped because they cannot be injected on this testbed.
    pub left_out: Vec<SkippedFault>,
    /// What was asked for and not tested; absent if nothing.
    #[serde(skip_serializing_if = "UntestedList::is_empty")]
    pub untested: UntestedList,
    /// The ids of the optional faults that never began or had no effect; absent if none.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub dropped_faults: Vec<u32>,
    /// Whether a signal or an error ended the run before its end; absent if not.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub cut_short: bool,
}

/// The events and messages that lead to a failure.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct FailureTrace {
    /// The operations, faults, leaders and log lines around the first counterexample, if the run
    /// has timestamped logs.
    pub timeline: Vec<TimelineEvent>,
    /// All events. Only the page has them.
    #[serde(skip)]
    pub whole_timeline: Timeline,
    /// When the failure became inevitable; absent unless `assize replay --cause` has searched for that.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cause: Option<FailureCause>,
    /// The messages relevant to the first counterexample, or to the first written value. Empty if
    /// messages were not captured.
    pub messages: Vec<Message>,
}

/// The figures of the load by function, step, server and error.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct LoadBreakdown {
    /// The same metrics for each function.
    pub functions: Vec<Function>,
    /// The same metrics for each step of scenarios.
    pub steps: Vec<Step>,
    /// The steps that have both errors and answers, with their answered requests alone.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub answered_steps: Vec<Step>,
    /// The same metrics for each named group of steps. A pass through it counts as one operation.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub transactions: Vec<Step>,
    /// The same metrics for each server; absent if all operations went to one.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub servers: Vec<ServerResults>,
    /// The metrics of whole scenario iterations.
    pub scenarios: Vec<Scenario>,
    /// Why operations did not end `ok`, the most frequent first.
    pub errors: Vec<ErrorCount>,
    /// The same by the status and message that the system gave; absent if it gave none.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub error_messages: Vec<ErrorCount>,
    /// Repeats, reconnects, redirects that were not followed and dropped streams; absent if none.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub incidents: Vec<ErrorCount>,
}

impl LoadBreakdown {
    pub(crate) const TRANSACTION_COLUMNS: [&str; 9] =
        ["", "passes", "refused", "errors", "p50", "p90", "p99", "max", "mean"];

    /// The rows of the table of transactions.
    pub(crate) fn transaction_rows(&self) -> Vec<Vec<String>> {
        let row = |transaction: &Step| {
            let [passes, refused, errors, _] = transaction.counts().map(base::units::show_count);
            let mut row = vec![format!("{}: {}", transaction.scenario, transaction.name), passes, refused, errors];
            row.extend(crate::show::percentiles(&transaction.latency_us));
            row.push(crate::show::micros(transaction.latency_us.mean));
            row
        };
        self.transactions.iter().map(row).collect()
    }

    /// The rows of the table of steps: each step by its name, and below it its answered requests.
    pub(crate) fn step_rows(&self) -> impl Iterator<Item = (String, &Step)> {
        self.steps.iter().flat_map(|step| {
            let answered = self.answered_steps.iter().find(|it| it.scenario == step.scenario && it.name == step.name);
            let answered = answered.map(|answered| ("  answered only".to_string(), answered));
            std::iter::once((format!("{}: {}", step.scenario, step.name), step)).chain(answered)
        })
    }
}

/// How the system behaved over time, what it consumed, and what limited it.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct PerformanceDetails {
    /// The observed leaders.
    pub leaders: Vec<Leader>,
    /// The load phase over time.
    pub series: Series,
    /// Its users, steps and objectives over time; absent in virtual time.
    #[serde(skip_serializing_if = "LoadOverTime::is_empty")]
    pub over_time: LoadOverTime,
    /// How its requests ended over time. Only the page has that.
    #[serde(skip)]
    pub statuses: Vec<StatusWindow>,
    /// The records of a workload on logs; absent for other workloads.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub log_traffic: Option<LogTraffic>,
    /// The resource usage of the load phase; `null` when that was not measured.
    pub resources: Option<Resources>,
    /// The bottleneck, and where the time goes.
    #[serde(skip_serializing_if = "Diagnosis::is_empty")]
    pub diagnosis: Diagnosis,
    /// The load before, during and after each fault.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub fault_phases: Vec<FaultPhase>,
    /// The behaviour under overload; `null` if the load does not change.
    pub stress: Option<Stress>,
    /// The trends over the load phase: memory, open files, threads and disk of each node, and
    /// latency.
    pub trends: Vec<Trend>,
    /// The same metrics of each node over the whole run.
    pub nodes_over_time: Vec<NodeSeries>,
    /// The series that were read from the nodes' own metrics; absent for most.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub node_metrics: Vec<NodeMetric>,
}

/// The tables that only some runs have, and the latency spectrum.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct ExtraResults {
    /// The attempts of the tasks of batch jobs; absent for other systems.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub tasks: Vec<TaskAttempt>,
    /// Measurements that only this system or workload has; absent for most.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub tables: Vec<MetricTable>,
    /// The single tests from the JUnit files of test commands, the failed ones first; absent for most.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub tests: Vec<TestResult>,
    /// The load by agent and by region; absent without load agents.
    #[serde(skip_serializing_if = "AgentsReport::is_empty")]
    pub load_agents: AgentsReport,
    /// Latency by share of operations.
    pub spectrum: Vec<SpectrumPoint>,
}

/// What is needed to repeat the run.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Reproduction {
    /// Follow-up commands, such as repeating or rechecking the run.
    pub repeat: Vec<Command>,
    /// Versions of assize and of the system.
    pub versions: Vec<Fact>,
    /// The machine it ran on.
    pub machine: Vec<Fact>,
    /// The plan as executed.
    pub plan: String,
}
