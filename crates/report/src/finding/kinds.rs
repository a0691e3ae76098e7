//! The table of the kinds of finding. The reference page is generated from it.
//!
//! An entry has a description, a name that never changes, a category, fields and templates. Of a
//! list of templates, the first whose fields are all present is used:
//!
//! - `{key}` is the value of the field `key`;
//! - `{#message}` is the value with its numbers replaced by `N`;
//! - `{count=1}` is the value, and counts as absent unless it is `1`.
//!
//! Findings with the same `signature` are one group. Without one, the title is the signature.
//! Each kind also needs its causes and next steps, in `advice/`.

use history::verdicts::AnomalyType;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::{Severity, Verdict};

/// What a kind of finding means for the verdict and for groups of failures.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FindingCategory {
    /// The clients saw wrong data. One bug often causes several such kinds.
    Data,
    /// A node has crashed or hangs.
    Crash,
    /// Any other failure. Each signature is a bug of its own.
    Failure,
    /// A failure that other findings of its run may explain.
    Summary,
    /// A reason why the run proves too little.
    Undecided,
    /// Worth knowing; changes no verdict.
    Warning,
}

impl FindingCategory {
    /// The verdict of a check that has such a finding.
    pub fn verdict(self) -> Verdict {
        match self {
            FindingCategory::Undecided => Verdict::Unknown,
            FindingCategory::Warning => Verdict::Valid,
            _ => Verdict::Invalid,
        }
    }

    pub(super) fn severity(self) -> Severity {
        match self {
            FindingCategory::Undecided | FindingCategory::Summary => Severity::Major,
            FindingCategory::Warning => Severity::Minor,
            _ => Severity::Critical,
        }
    }
}

struct KindEntry {
    name: &'static str,
    about: &'static str,
    category: FindingCategory,
    fields: &'static [&'static str],
    titles: &'static [&'static str],
    signatures: &'static [&'static str],
}

macro_rules! finding_kinds {
    ($(
        $(#[doc = $about:literal])+
        $kind:ident = $name:literal, $category:ident {
            fields: [$($field:ident),*],
            title: [$($title:literal),+ $(,)?],
            $(signature: [$($signature:literal),+ $(,)?],)?
        }
    )*) => {
        /// The kind of a [`Finding`](crate::Finding).
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum FindingKind {
            $($(#[doc = $about])+ $kind,)*
            /// An anomaly that a checker has found in the history.
            Anomaly(AnomalyType),
        }

        impl FindingKind {
            /// Every kind.
            pub fn all() -> impl Iterator<Item = FindingKind> {
                let anomalies = AnomalyType::ALL.iter().copied().map(FindingKind::Anomaly);
                [$(FindingKind::$kind),*].into_iter().chain(anomalies)
            }

            fn entry(self) -> KindEntry {
                match self {
                    $(FindingKind::$kind => KindEntry {
                        name: $name,
                        about: concat!($($about),+),
                        category: FindingCategory::$category,
                        fields: &[$(stringify!($field)),*],
                        titles: &[$($title),+],
                        signatures: &[$($($signature),+)?],
                    },)*
                    FindingKind::Anomaly(anomaly) => anomaly_entry(anomaly),
                }
            }
        }
    };
}

finding_kinds! {
    // The end of a run.

    /// A function, scenario, test command or readiness probe that worked before the faults still fails
    /// after `recovery.timeout`. Or the system does not serve its steady load again by then.
    NoRecovery = "no-recovery", Failure {
        fields: [function, scenario, test, node, step, access, since],
        title: [
            "the test `{test}` does not pass again after the faults",
            "the scenario `{scenario}` did not recover on {node}",
            "the scenario `{scenario}` did not recover",
            "{node} did not recover",
            "did not recover",
        ],
        signature: ["the test `{test}` does not pass again after the faults", "did not recover"],
    }
    /// A key with an acknowledged write cannot be read after the recovery, while other keys can.
    UnreadableKey = "unreadable-key", Failure {
        fields: [key, count, error],
        title: ["key {key} stays unreadable"],
        signature: ["a key stays unreadable"],
    }
    /// The nodes' own copies of the data still differ after `recovery.timeout`.
    ReplicasDiffer = "replicas-differ", Data {
        fields: [count, keys],
        title: ["replicas differ"],
    }
    /// Two nodes have applied different entries at one index of their logs, or one node has at two times.
    LogsDiverge = "logs-diverge", Data {
        fields: [index, count],
        title: ["replicas have applied different entries at index {index}"],
        signature: ["replicas have applied different entries at one index"],
    }
    /// After `recovery.timeout`, a node's data differs, and its log agrees with the others but is shorter.
    ReplicaLags = "replica-lags", Failure {
        fields: [node, index, latest, line, error],
        title: [
            "{node} has not caught up: it is at index {index} of {latest}, and its log repeats `{line}`",
            "{node} has not caught up: it is at index {index} of {latest}, and its last error was `{error}`",
            "{node} has not caught up: it is at index {index} of {latest}",
        ],
        signature: ["a replica does not catch up"],
    }
    /// A probe failed at the end, but the plan, its data or this machine's disk may be the cause.
    RecoveryNotShown = "recovery-not-shown", Undecided {
        fields: [function, scenario, node],
        title: [
            "not known whether the scenario `{scenario}` has recovered",
            "not known whether {node} has recovered",
            "not known whether the system works at the end",
        ],
    }
    /// A function or step kept failing until the load ended, and no probe has shown that it works. Or the
    /// system stayed overloaded after a fault, and may have been catching up.
    LoadEndsInFailures = "load-ends-in-failures", Undecided {
        fields: [operation],
        title: ["did not recover while the load ran"],
    }
    /// No node answered some of the final reads.
    FinalReadsFailed = "final-reads-failed", Undecided {
        fields: [count, reads, error],
        title: [
            "{count} of {reads} final reads did not succeed, so acknowledged writes may be lost ({error})",
            "{count} of {reads} final reads did not succeed, so acknowledged writes may be lost",
        ],
        signature: ["final reads did not succeed"],
    }
    /// A node's own copy of the data could not be read, or all copies are empty.
    ReplicasNotCompared = "replicas-not-compared", Undecided {
        fields: [],
        title: ["the replicas were not compared"],
    }
    /// A node did not answer final reads that other nodes answered.
    NodeServesNoReads = "node-serves-no-reads", Undecided {
        fields: [node],
        title: ["{node} does not serve reads at the end"],
        signature: ["a node does not serve reads at the end"],
    }

    // Test commands.

    /// A test command failed, and no fault excuses that.
    FailedTest = "failed-test", Failure {
        fields: [command, test, message, reason, detector],
        title: [
            "the test `{command}` failed: {test}: {reason}",
            "the test `{command}` failed: {test}",
            "the test `{command}` failed: {reason}",
            "the test `{command}` failed",
        ],
        signature: [
            "the test `{command}` failed: {test}: {#reason}",
            "the test `{command}` failed: {test}",
            "the test `{command}` failed: {#message}",
            "the test `{command}` failed",
        ],
    }
    /// A test command was never started.
    TestNotRun = "test-not-run", Undecided {
        fields: [command],
        title: ["the test `{command}` never ran", "no test ran"],
    }
    /// No run of a test command passed, and none failed without an excuse. Its program or its JUnit
    /// file may be missing.
    TestNotPassed = "test-not-passed", Undecided {
        fields: [command],
        title: ["the test `{command}` never passed"],
    }
    /// The plan has no load, and no test command was running during any fault.
    TestsMetNoFault = "tests-met-no-fault", Undecided {
        fields: [],
        title: ["no test ran during a fault"],
    }
    /// The test commands show neither that the system works after the faults nor that it does not.
    TestsShowNoRecovery = "tests-show-no-recovery", Undecided {
        fields: [command],
        title: ["the test `{command}` has shown nothing since the faults", "no test has passed since the faults"],
    }
    /// k6 reported failed checks or an exception, neither of which changes its exit code.
    FailedChecks = "failed-checks", Undecided {
        fields: [command],
        title: ["checks of k6 failed in the test `{command}`"],
    }

    // The other oracles.

    /// An assertion inside a program failed.
    FailedAssertion = "failed-assertion", Failure {
        fields: [message],
        title: ["assertion failed: {message}"],
    }
    /// A log has a line that `check.log_patterns` forbids.
    LogMatch = "log-match", Failure {
        fields: [pattern],
        title: ["a log matches `{pattern}`"],
    }
    /// `check.command` failed on the data that the nodes left.
    DataRejected = "data-rejected", Data {
        fields: [],
        title: ["`check.command` rejects the data"],
    }
    /// A program may not have written all its assertions.
    MissingAssertions = "missing-assertions", Undecided {
        fields: [],
        title: ["assertions may be missing"],
    }
    /// A node has no log for `check.log_patterns`.
    MissingLog = "missing-log", Undecided {
        fields: [node],
        title: ["{node} has no log in which to look for `check.log_patterns`"],
    }
    /// `check.command` could not be run, or timed out.
    DataNotChecked = "data-not-checked", Undecided {
        fields: [error],
        title: ["`check.command` cannot be run: {error}", "`check.command` takes longer than `check.command_timeout`"],
    }

    // Nodes.

    /// A node ended, and no fault caused that. `message` is the panic in its log, and `frames` the
    /// top of its stack.
    NodeExit = "node-exit", Crash {
        fields: [node, exit, reason, message, frames],
        title: ["{node} ended by itself with {exit}", "{node} ended by itself: {reason}"],
        signature: [
            "a node ended by itself with {exit}: {#message}",
            "a node has crashed: in {frames}",
            "a node ended by itself with {exit}",
            "a node ended by itself: {reason}",
        ],
    }
    /// A process of a node crashed, for example with a segmentation fault.
    ProcessCrash = "process-crash", Crash {
        fields: [node, cause, message, frames],
        title: ["{node} has a process that crashed with {cause}"],
        signature: [
            "a node has a process that crashed with {cause}: {#message}",
            "a node has crashed: in {frames}",
            "a node has a process that crashed with {cause}",
        ],
    }
    /// A node's log has a panic, a fatal error or a sanitizer's report.
    Panic = "panic", Crash {
        fields: [node, message, frames],
        title: ["{node} has a panic in its log"],
        signature: [
            "a node has a panic in its log: {#message}",
            "a node has crashed: in {frames}",
            "a node has a panic in its log",
        ],
    }
    /// The nodes made more than `virtual.max_calls` system calls without progress.
    Livelock = "livelock", Crash {
        fields: [node, line],
        title: ["{node} has a livelock, and its log repeats `{line}`", "{node} has a livelock"],
        signature: ["a node has a livelock"],
    }
    /// A node never became ready after a fault had hit its first start.
    FailedRestart = "failed-restart", Crash {
        fields: [node],
        title: ["{node} has not come up after a fault during its start"],
        signature: ["a node has not come up after a fault during its start"],
    }
    /// A node broke Maelstrom's protocol, or answered too few requests.
    ProtocolViolation = "protocol-violation", Data {
        fields: [node, violation],
        title: ["{node} {violation}"],
        signature: ["N {#violation}"],
    }
    /// A node ended while this machine's disk was full.
    DiskFull = "disk-full", Undecided {
        fields: [node, exit],
        title: ["{node} ended by itself with {exit}, when the disk was full"],
        signature: ["a node ended when the disk was full"],
    }
    /// A node logged an exception and kept running.
    Exception = "exception", Warning {
        fields: [node, message, frames],
        title: ["{node} has an exception in its log"],
        signature: ["a node has an exception in its log: {#message}", "a node has an exception in its log"],
    }
    /// A node stopped or panicked after a fault had damaged one of its files. The others must serve on.
    DamageDetected = "damage-detected", Warning {
        fields: [node, exit],
        title: [
            "{node} stopped with {exit} after one of its files was damaged",
            "{node} logged a panic after one of its files was damaged",
        ],
        signature: ["a node stopped or panicked after one of its files was damaged"],
    }
    /// In a rolling restart, a node still ran at the end of its grace period.
    StopTimeout = "stop-timeout", Warning {
        fields: [node, grace],
        title: ["{node} did not stop within {grace}, and was killed"],
        signature: ["{node} did not stop within {grace}, and was killed"],
    }
    /// The kernel killed a process of a node during a `low-memory` fault.
    MemoryKill = "memory-kill", Warning {
        fields: [node],
        title: ["the kernel killed a process of {node} for lack of memory, during a `low-memory` fault"],
        signature: ["the kernel killed a process of a node for lack of memory"],
    }
    /// A node was down when the run was cut short, perhaps because of a fault or the signal.
    NodeDown = "node-down", Warning {
        fields: [node, exit],
        title: [
            "{node} was down when the run was cut short; it ended with {exit}",
            "{node} was down when the run was cut short",
        ],
        signature: ["a node was down when the run was cut short"],
    }

    // The history. Its anomalies are in the table of `AnomalyType`.

    /// The final reads do not show acknowledged writes. That fails the run unless both
    /// the model and `objectives.lost_writes` allow it.
    LostWrites = "lost-writes", Data {
        fields: [count],
        title: ["{count=1} acknowledged write is lost", "{count} acknowledged writes are lost"],
        signature: ["acknowledged writes are lost"],
    }
    /// The history breaks a model. The anomalies say how.
    ModelViolated = "model-violated", Summary {
        fields: [model],
        title: ["`{model}` does not hold"],
    }
    /// Answers did not have the shape that their operations expect.
    MalformedAnswers = "malformed-answers", Undecided {
        fields: [],
        title: ["answers were not understood"],
    }
    /// Nothing that was written was ever read back, which may be a mistake in the plan.
    NothingRead = "nothing-read", Undecided {
        fields: [],
        title: ["nothing that was written was read"],
    }
    /// A function was invoked and never succeeded.
    NeverOk = "never-ok", Undecided {
        fields: [function],
        title: ["no {function} was ever ok"],
    }
    /// The checkers of assize contradict each other.
    CheckerBug = "checker-bug", Undecided {
        fields: [],
        title: ["a checker has failed"],
    }
    /// The checker ran out of its budget, or the history shows too little.
    ModelUndecided = "model-undecided", Undecided {
        fields: [model],
        title: ["not known whether `{model}` holds"],
    }

    // Faults, load and objectives.

    /// Something that the plan asks for was [not tested](reports.md#what-was-not-tested), and
    /// `untested` does not accept that.
    NotTested = "not-tested", Undecided {
        fields: [what, why],
        title: ["`{what}` was not tested"],
    }
    /// A fault left no evidence that it took effect.
    UnprovenFault = "unproven-fault", Undecided {
        fields: [id, fault, target],
        title: [
            "no evidence that fault #{id} ({fault} {target}) took effect",
            "no evidence that fault #{id} ({fault}) took effect",
        ],
    }
    /// No work overlapped a fault, and no later work looked for what was written before it.
    UntestedFault = "untested-fault", Undecided {
        fields: [id, fault],
        title: ["fault #{id} ({fault}) was not tested"],
    }
    /// Latency or throughput had not returned to their level before a fault when the load ended.
    SlowRecovery = "slow-recovery", Warning {
        fields: [id, fault, nodes],
        title: ["slow recovery from fault {id}: {fault} of {nodes}", "slow recovery from fault {id}: {fault}"],
        signature: ["no recovery from a fault: {fault}"],
    }
    /// No other node took over after a fault that has `failover = true`.
    NoFailover = "no-failover", Undecided {
        fields: [id, fault, nodes],
        title: [
            "no node took over from {nodes} after fault #{id} ({fault})",
            "no node took over after fault #{id} ({fault})",
        ],
    }
    /// Requests through a Service failed while Kubernetes replaced its pods in a rollout or an eviction.
    LostInPlannedChange = "lost-in-planned-change", Failure {
        fields: [count, change, workload, cause],
        title: [
            "{change} of `{workload}` lost {count=1} request: {cause}",
            "{change} of `{workload}` lost {count} requests: {cause}",
            "{change} of `{workload}` lost {count=1} request",
            "{change} of `{workload}` lost {count} requests",
        ],
        signature: ["a planned change of `{workload}` lost requests: {cause}", "a planned change of `{workload}` lost requests"],
    }
    /// A step of a scenario always failed, while others succeeded.
    FailedStep = "failed-step", Summary {
        fields: [step, attempts],
        title: ["step `{step}` never succeeded in {attempts} attempts"],
        signature: ["`every step succeeds` does not hold"],
    }
    /// A step was never sent, was refused, was still polling at the end, or failed like all others.
    UntestedStep = "untested-step", Undecided {
        fields: [step, attempts, refused, polls],
        title: [
            "step `{step}` was still polling when the load ended, after {polls} tries",
            "step `{step}` never succeeded: {refused} of {attempts} attempts were refused",
            "step `{step}` never succeeded in {attempts} attempts",
            "step `{step}` was never sent in the load phase",
        ],
    }
    /// More than 1 % of the answers were redirects that the client did not follow, and did not expect.
    OnlyRedirects = "only-redirects", Undecided {
        fields: [count, answers],
        title: [
            "{count} of {answers} answers were redirects that were not followed",
            "every answer was a redirect that was not followed",
        ],
        signature: ["answers were redirects that were not followed"],
    }
    /// Temporary redirects have led nine tenths of the steps to one page, and no check looks at it.
    DivertedSteps = "diverted-steps", Undecided {
        fields: [count, answers],
        title: ["{count} of {answers} steps were redirected to one and the same page"],
        signature: ["steps were redirected to one and the same page"],
    }
    /// An admin operation of the plan did not succeed.
    AdminFailed = "admin-failed", Undecided {
        fields: [operation],
        title: ["admin operation {operation}"],
    }
    /// A load agent did not send and report its whole share, or its clock jumped.
    AgentFailed = "agent-failed", Undecided {
        fields: [],
        title: ["a load agent has failed"],
    }
    /// An objective was missed. The exit code is 1, whatever the verdict.
    ObjectiveMissed = "objective-missed", Summary {
        fields: [objective, measured, target],
        title: ["objective missed: {objective} {measured}, wanted {target}", "objective missed: {objective}"],
        signature: ["objective missed: {objective}"],
    }
    /// An objective could not be measured. The exit code is at best 2, whatever the verdict.
    ObjectiveUndecided = "objective-undecided", Undecided {
        fields: [objective],
        title: ["not known whether an objective is met: {objective}"],
    }

    // The rest.

    /// A signal or an error ended the run early.
    CutShort = "cut-short", Undecided {
        fields: [],
        title: ["the run did not finish"],
    }
    /// `check.stop` ended the run at a violation that the whole history does not prove.
    StoppedEarly = "stopped-early", Undecided {
        fields: [],
        title: ["the run was ended at its first violation (`check.stop`)"],
    }
    /// A check failed that has no kind of its own, such as a protocol's invariants or a check of an
    /// audit.
    CheckFailed = "check-failed", Summary {
        fields: [check],
        title: ["`{check}` does not hold"],
    }
    /// A check without a kind of its own could not be decided.
    CheckUndecided = "check-undecided", Undecided {
        fields: [check],
        title: ["not known whether `{check}` holds"],
    }
    /// A failure that another version of assize has stored, and that has none of the kinds above.
    Other = "other", Data {
        fields: [title],
        title: ["{title}"],
        signature: ["{#title}"],
    }
    /// Keys in the sample of `workload.preload` do not hold their value at the end.
    PreloadDamaged = "preload-damaged", Data {
        fields: [count, keys],
        title: ["preloaded data is lost or damaged in {count} of {keys} keys that were read back"],
        signature: ["preloaded data is lost or damaged"],
    }

    // Background tasks.

    /// The final read does not list background tasks that were accepted.
    LostTasks = "lost-tasks", Failure {
        fields: [count],
        title: ["{count=1} accepted task is lost", "{count} accepted tasks are lost"],
        signature: ["accepted tasks are lost"],
    }
    /// Background tasks were not yet done when `tasks.within` had passed.
    LateTasks = "late-tasks", Failure {
        fields: [count],
        title: ["{count=1} task is late", "{count} tasks are late"],
        signature: ["tasks are late"],
    }
    /// A read lists background tasks more than once, and `tasks.done` is `exactly-once`.
    RepeatedTasks = "repeated-tasks", Failure {
        fields: [count],
        title: ["{count=1} task was done more than once", "{count} tasks were done more than once"],
        signature: ["tasks are done more than once"],
    }
    /// The reads do not show whether background tasks have met their deadlines.
    TasksUndecided = "tasks-undecided", Undecided {
        fields: [count],
        title: [
            "not known whether {count=1} task was done in time",
            "not known whether {count} tasks were done in time",
            "not known whether tasks are done",
        ],
        signature: ["not known whether tasks are done"],
    }

    // Mistakes in the plan.

    /// The system held data before the run wrote it, so its anomalies prove nothing.
    OldData = "old-data", Undecided {
        fields: [],
        title: ["the system did not start empty"],
    }
    /// Your own model or rule has raised an exception, hangs, or is not deterministic.
    ModelFailed = "model-failed", Undecided {
        fields: [],
        title: ["the model or a rule has a mistake"],
    }
    /// One of your own operations often has an unknown outcome without a fault. Every model allows those.
    UncheckedOutcomes = "unchecked-outcomes", Undecided {
        fields: [operation],
        title: ["many calls of `{operation}` have an unknown outcome without a fault"],
    }
    /// A request does not tell the workload's keys apart, so anomalies prove nothing.
    MissingKey = "missing-key", Undecided {
        fields: [setting],
        title: ["`{setting}` names no key"],
    }
}

/// The anomalies whose location is a part of an API or a user's rule, so that each location is a bug of its own.
const LOCATED_ANOMALIES: [AnomalyType; 7] = [
    AnomalyType::RequestRace,
    AnomalyType::IgnoredPrecondition,
    AnomalyType::StaleCache,
    AnomalyType::ListMismatch,
    AnomalyType::LostOrRepeatedRequest,
    AnomalyType::HalfDoneRequest,
    AnomalyType::BrokenRule,
];

/// The field `anomaly` is present only where it says more than the title of the type.
fn anomaly_entry(anomaly: AnomalyType) -> KindEntry {
    let is_located = LOCATED_ANOMALIES.contains(&anomaly);
    let is_own_bug = is_located || anomaly == AnomalyType::CorruptValue;
    KindEntry {
        name: anomaly.name(),
        about: anomaly.about(),
        category: if is_own_bug { FindingCategory::Failure } else { FindingCategory::Data },
        fields: &["anomaly", "key", "item", "account", "step", "location"],
        titles: &[
            "{anomaly}, key {key}",
            "{anomaly}, item {item}",
            "{anomaly}, account {account}",
            "{anomaly}, step `{step}`",
            "{anomaly}, {location}",
            "{anomaly}",
        ],
        signatures: if is_located { &["{anomaly}: {location}", "{anomaly}"] } else { &["{#anomaly}"] },
    }
}

impl FindingKind {
    /// The kind with this name.
    pub fn find(name: &str) -> Option<FindingKind> {
        FindingKind::all().find(|kind| kind.name() == name)
    }

    /// Its name in `results.json` and in `expect`, which never changes.
    pub fn name(self) -> &'static str {
        self.entry().name
    }

    /// What it means, in Markdown.
    pub fn about(self) -> &'static str {
        self.entry().about.trim_start()
    }

    /// Its category.
    pub fn category(self) -> FindingCategory {
        self.entry().category
    }

    /// The names of the fields that its findings can have.
    pub fn fields(self) -> &'static [&'static str] {
        self.entry().fields
    }

    pub(super) fn titles(self) -> &'static [&'static str] {
        self.entry().titles
    }

    pub(super) fn signatures(self) -> &'static [&'static str] {
        self.entry().signatures
    }
}

impl Serialize for FindingKind {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.name())
    }
}

/// A kind of a later version is read as [`FindingKind::Other`].
impl<'de> Deserialize<'de> for FindingKind {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<FindingKind, D::Error> {
        Ok(FindingKind::find(&String::deserialize(deserializer)?).unwrap_or(FindingKind::Other))
    }
}
