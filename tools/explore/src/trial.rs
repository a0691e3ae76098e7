//! A trial: the run of one case, and what it has shown.

use std::collections::{BTreeMap, BTreeSet};

use api_workload::{ApiFinding, ApiSuspect, CallHit};
use report::signature::Signature;
use report::{Finding, FindingKind};
use runner::MoveRecord;
use runner::oracles::AssertionRecord;
use serde::{Deserialize, Serialize};
use virtual_backend::activity::ReachedFunctions;
use virtual_backend::cost::{CostPart, RunCost};
use virtual_backend::events::CrashPoint;
use virtual_backend::test_threads::TestThreads;
use virtual_backend::versions::RunVersions;

use crate::case::{Case, DrawnFault, Failpoint};
use crate::coverage::calls::{CallProfile, may_hit_same_call};
use crate::coverage::failovers::Outage;
use crate::coverage::is_reached;
use crate::coverage::services::Link;
use crate::running::first_run::SavedStartUse;
use crate::running::symptoms;
use crate::running::warnings::SLOW_RECOVERY;
use crate::space::BasePlan;
use crate::strategies::longer_load::LONGER_LOAD;

/// One run of a search: a line of `trials.jsonl`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Trial {
    /// Counts from 0 over all parts of a search.
    pub number: u64,
    pub case: Case,
    pub outcome: Outcome,
    /// What the workload `api` adds to its findings.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub api_findings: Vec<ApiFinding>,
    /// The faults that it has aimed itself.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub api_hits: Vec<CallHit>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub api_suspects: Vec<ApiSuspect>,
    /// Whether the suspect of its case was judged, and legal.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_cleared_suspect: bool,
    /// How long it took, by the wall clock.
    pub seconds: f64,
    /// The name of its run folder, if that is kept.
    pub run: Option<String>,
    /// The crash points reached. Only those new to the search are stored.
    pub points: Vec<CrashPoint>,
    pub assertions: Vec<AssertionRecord>,
    /// The failpoints at which its faults began; `None` in a search that has only its case to go by.
    #[serde(default)]
    pub hits: Option<Vec<Failpoint>>,
    /// The functions reached. Only those new to the search are stored.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub modules: BTreeMap<String, ReachedFunctions>,
    /// The same for the system calls that can be held, and for the links.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub holdable_calls: BTreeSet<String>,
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub links: BTreeSet<Link>,
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub http_links: BTreeSet<Link>,
    /// Its places are only those that are new to the search.
    #[serde(default, skip_serializing_if = "TestThreads::is_empty")]
    pub test_threads: TestThreads,
    /// Who has looked up whom, if that is new to the search.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub lookups: BTreeSet<Link>,
    /// The calls between services that are new to the search.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub call_profiles: Vec<CallProfile>,
    /// The name and the error of each action that has failed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub failed_actions: Vec<(String, String)>,
    #[serde(default)]
    pub has_fault_before_load: bool,
    #[serde(default)]
    pub failovers: usize,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub outages: Vec<Outage>,
    #[serde(default)]
    pub has_compared_replicas: bool,
    /// The moves that have begun.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub moves: Vec<MoveRecord>,
    /// Its symptoms that do not count, each with the reason.
    #[serde(skip)]
    pub excused: Vec<String>,
    /// What it has shown that is bad, and no failure.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub warnings: BTreeSet<String>,
    /// The system calls of the nodes, and the most threads of one.
    #[serde(default)]
    pub calls: u64,
    #[serde(default)]
    pub threads: usize,
    /// If it has failed, a few lines that say how.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub evidence: Vec<String>,
    /// The millisecond of its load at which a fault has hit a request to blame, or else its failure has shown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub suspect_ms: Option<u64>,
    /// Its drawn value size, if the system turned out not to support it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub dropped_size: Option<String>,
    /// The signature of each symptom; empty in the searches of earlier versions.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub signatures: Vec<Signature>,
    /// Its failures, without their evidence.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub findings: Vec<Finding>,
    /// If it has failed, what its saved plan would keep of the run.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub versions: RunVersions,
    /// Where its time went.
    #[serde(default)]
    pub cost: RunCost,
    /// How long its load has lasted.
    #[serde(default)]
    pub load_ms: u64,
    /// The operations that were answered in that time.
    #[serde(default)]
    pub operations: u64,
    /// Their median service time.
    #[serde(default)]
    pub latency_us: f64,
    /// Whether it is a first trial with less load than the plan's, which would have cost too much.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_light: bool,
    /// Set in the first trial, and in the one after which the saved start was tested.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub saved_start: Option<SavedStartUse>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Outcome {
    Passed,
    /// With these symptoms.
    Failed(BTreeSet<String>),
    /// The verdict is `unknown`, for this reason.
    Undecided(String),
    /// The run ended with an error before any verdict.
    Error(String),
    /// It has only failures that are known or fixed. This is never stored.
    Excused,
}

impl Trial {
    /// A trial that has shown nothing yet.
    pub(crate) fn new(case: Case, outcome: Outcome) -> Trial {
        Trial {
            number: 0,
            case,
            outcome,
            api_findings: Vec::new(),
            api_hits: Vec::new(),
            api_suspects: Vec::new(),
            has_cleared_suspect: false,
            seconds: 0.0,
            run: None,
            points: Vec::new(),
            assertions: Vec::new(),
            hits: Some(Vec::new()),
            modules: BTreeMap::new(),
            test_threads: TestThreads::default(),
            lookups: BTreeSet::new(),
            holdable_calls: BTreeSet::new(),
            links: BTreeSet::new(),
            http_links: BTreeSet::new(),
            call_profiles: Vec::new(),
            failed_actions: Vec::new(),
            has_fault_before_load: false,
            failovers: 0,
            outages: Vec::new(),
            has_compared_replicas: false,
            moves: Vec::new(),
            excused: Vec::new(),
            warnings: BTreeSet::new(),
            calls: 0,
            threads: 0,
            evidence: Vec::new(),
            suspect_ms: None,
            dropped_size: None,
            signatures: Vec::new(),
            findings: Vec::new(),
            versions: RunVersions::new(),
            cost: RunCost::default(),
            load_ms: 0,
            operations: 0,
            latency_us: 0.0,
            is_light: false,
            saved_start: None,
        }
    }

    pub(crate) fn api_finding(&self, symptom: &str) -> Option<&ApiFinding> {
        let location = self.findings.iter().find(|finding| finding.signature().text == symptom)?.field("location")?;
        self.api_findings.iter().find(|finding| finding.location == location)
    }

    pub(crate) fn symptoms(&self) -> impl Iterator<Item = &String> {
        (if let Outcome::Failed(symptoms) = &self.outcome { Some(symptoms) } else { None }).into_iter().flatten()
    }

    pub(crate) fn fails_with(&self, symptom: &str) -> bool {
        self.symptoms().any(|it| it == symptom)
    }

    pub(crate) fn has_verdict(&self) -> bool {
        !matches!(self.outcome, Outcome::Undecided(_) | Outcome::Error(_))
    }

    /// Why it has no verdict.
    pub(crate) fn undecided_reason(&self) -> Option<&str> {
        match &self.outcome {
            Outcome::Undecided(reason) | Outcome::Error(reason) => Some(reason.lines().next().unwrap_or_default()),
            Outcome::Passed | Outcome::Failed(_) | Outcome::Excused => None,
        }
    }

    /// Adds the time of a further run that it has needed.
    pub(crate) fn add_seconds(&mut self, part: CostPart, seconds: f64) {
        self.seconds += seconds;
        *self.cost.seconds.entry(part).or_default() += seconds;
    }

    /// Its seconds and system calls, as if it had had the plan's whole load.
    pub(crate) fn work_of_whole_load(&self, plan: &BasePlan) -> (f64, u64) {
        let factor = self.case.load_ms().map_or(1.0, |load_ms| plan.load_ms as f64 / load_ms as f64);
        let seconds = self.seconds + (factor - 1.0) * self.cost.of(CostPart::Load);
        (seconds, self.cost.calls_before_load + (factor * self.load_calls() as f64) as u64)
    }

    /// The same at the plan's own rate. That is too much if the nodes also work without requests.
    pub(crate) fn work_at_full_rate(&self, plan: &BasePlan) -> (f64, u64) {
        let ratio = self.rate_divisor(plan);
        let (seconds, calls) = self.work_of_whole_load(plan);
        let before_load = self.cost.calls_before_load;
        (seconds * ratio as f64, before_load + (calls - before_load) * ratio)
    }

    /// The plan's rate divided by its own.
    pub(crate) fn rate_divisor(&self, plan: &BasePlan) -> u64 {
        BasePlan::rate_ratio(plan.rate_index(&self.case).unwrap_or(0))
    }

    /// The system calls from the start of its load on.
    pub(crate) fn load_calls(&self) -> u64 {
        self.calls.saturating_sub(self.cost.calls_before_load)
    }

    /// About how many it had made at a millisecond of its load.
    pub(crate) fn calls_until(&self, at_ms: Option<u64>) -> u64 {
        self.cost.calls_before_load + self.load_calls() * at_ms.unwrap_or(0) / self.load_ms.max(1)
    }

    /// The signature of one of its symptoms.
    pub(crate) fn signature(&self, symptom: &str) -> Signature {
        let stored = self.signatures.iter().find(|signature| signature.text == symptom);
        stored.cloned().unwrap_or_else(|| Signature::from_text(symptom))
    }

    /// One of its symptoms, for people.
    pub(crate) fn headline(&self, symptom: &str) -> String {
        symptoms::headline(&self.signature(symptom), &self.findings)
    }

    pub(crate) fn has_symptom(&self, kind: FindingKind) -> bool {
        self.symptoms().any(|symptom| self.signature(symptom).kind == kind)
    }

    /// Whether it has not recovered, although its nodes live. Replicas that differ take the place of that symptom.
    pub(crate) fn has_stopped_serving(&self) -> bool {
        let has_finding = self.findings.iter().any(|finding| finding.kind == FindingKind::NoRecovery);
        let do_replicas_differ = symptoms::OF_REPLICAS.iter().any(|kind| self.has_symptom(*kind));
        self.has_symptom(FindingKind::NoRecovery) || (has_finding && do_replicas_differ)
    }

    /// Withdraws the failures of this kind. If no other is left, the run is undecided for this reason.
    pub(crate) fn withdraw(&mut self, kind: FindingKind, reason: &str) {
        self.signatures.retain(|signature| signature.kind != kind);
        self.findings.retain(|finding| finding.kind != kind);
        self.outcome = match self.signatures.is_empty() {
            true => Outcome::Undecided(reason.into()),
            false => Outcome::Failed(symptoms::texts(&self.signatures)),
        };
    }

    /// Whether its run is worth repeating with one more fault: a failure would only come again, and
    /// moves aim at crash points themselves.
    pub(crate) fn is_repeatable(&self) -> bool {
        self.outcome == Outcome::Passed && !self.has_longer_load() && !self.case.has_moves()
    }

    /// Whether its load has ended without a recovery, later than a backoff or a backlog explains.
    pub(crate) fn may_stay_overloaded(&self) -> bool {
        let is_long_over = |fault: &DrawnFault| fault.end_ms() + fault.lasts_ms <= self.load_ms;
        self.warnings.contains(SLOW_RECOVERY)
            && self.symptoms().next().is_none()
            && !self.has_longer_load()
            && !self.case.has_moves()
            && self.case.effective_faults().all(is_long_over)
    }

    fn has_longer_load(&self) -> bool {
        self.case.strategy.kind().name == LONGER_LOAD.name
    }

    /// Whether the aimed fault began at its crash point; `None` if the run had none, or no verdict.
    pub(crate) fn has_hit_target(&self) -> Option<bool> {
        if matches!(self.outcome, Outcome::Error(_)) {
            return None;
        }
        let (target, _) = self.case.aimed_fault()?.trigger.as_ref()?;
        Some(self.hits.as_ref()?.contains(target))
    }

    pub(crate) fn failpoints_hit(&self) -> Vec<Failpoint> {
        let triggers = self.case.effective_faults().filter_map(|fault| Some(fault.trigger.clone()?.0));
        self.hits.clone().unwrap_or_else(|| triggers.collect())
    }

    /// Whether it has a fault like each of those in `other`.
    pub(crate) fn has_faults_like(&self, other: &Trial) -> bool {
        let has_one = |wanted| self.case.effective_faults().any(|fault| self.is_like(fault, other, wanted));
        other.case.effective_faults().all(has_one)
    }

    /// Whether one of its faults has the class of one in `other`. A triggered fault also matches a timed
    /// fault of its kind and one nearby, and a hold matches one at some of its functions.
    pub(crate) fn is_like(&self, fault: &DrawnFault, other: &Trial, wanted: &DrawnFault) -> bool {
        let is_near = |own: &Failpoint| other.hits_of(wanted).any(|theirs| own.is_near(theirs));
        // A power cut is also a kill.
        let covers_kind =
            fault.kind == wanted.kind || (fault.kind.is_crash() && fault.kind.milder == Some(wanted.kind));
        let is_timed = wanted.class() == wanted.kind.to_string();
        (wanted.functions.is_empty() && fault.class() == wanted.class())
            || wanted.functions.iter().any(|function| fault.functions.contains(function))
            || may_hit_same_call(fault, wanted)
            || (covers_kind && (is_timed || self.hits_of(fault).any(is_near)))
    }

    /// Where a triggered fault began, with the calls before. A minimised fault no longer names those.
    fn hits_of(&self, fault: &DrawnFault) -> impl Iterator<Item = &Failpoint> {
        let without_context = |point: &Failpoint| Failpoint { following: None, ..point.clone() };
        let trigger = fault.trigger.as_ref().map(|(point, _)| without_context(point));
        self.hits.iter().flatten().filter(move |hit| Some(without_context(hit)) == trigger)
    }

    /// The number of crash points and assertions reached.
    pub(crate) fn reached(&self) -> usize {
        self.points.len() + self.assertions.iter().filter(|it| is_reached(it)).count()
    }
}
