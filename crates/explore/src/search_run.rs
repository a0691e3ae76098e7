//! [`SearchRun`]: the run of one case, and what it has shown.
//!
//! Its parts are flattened when it is stored. Serde cannot read a map with numbers as keys inside such a part.

use std::collections::{BTreeMap, BTreeSet};

use api::{ApiFinding, ApiSuspect, CallHit};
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
use crate::space::{BasePlan, PlanLoad, PlanTimes};
use crate::strategies::longer_load::LONGER_LOAD;

/// One run of a search: a line of `trials.jsonl`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct SearchRun {
    /// Counts from 0 over all parts of a search.
    pub number: u64,
    pub case: Case,
    pub outcome: Outcome,
    #[serde(flatten)]
    pub api: RunApi,
    /// How long it took, by the wall clock.
    pub seconds: f64,
    /// The name of its run folder, if that is kept.
    #[serde(rename = "run")]
    pub folder_name: Option<String>,
    #[serde(flatten)]
    pub reach: RunReach,
    #[serde(flatten)]
    pub effects: RunEffects,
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
    #[serde(flatten)]
    pub failure: RunFailure,
    #[serde(flatten)]
    pub work: RunWork,
    /// Set in the first run, and in the one after which the saved start was tested.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub saved_start: Option<SavedStartUse>,
}

/// What the workload `api` has reported in a run.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct RunApi {
    /// The details of the run's findings.
    #[serde(rename = "api_findings", default, skip_serializing_if = "Vec::is_empty")]
    pub findings: Vec<ApiFinding>,
    /// The faults that the workload has aimed itself.
    #[serde(rename = "api_hits", default, skip_serializing_if = "Vec::is_empty")]
    pub hits: Vec<CallHit>,
    #[serde(rename = "api_suspects", default, skip_serializing_if = "Vec::is_empty")]
    pub suspects: Vec<ApiSuspect>,
    /// Whether the suspect of the run's case was judged, and legal.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_cleared_suspect: bool,
}

/// The places in the system that a run has reached. Later runs aim their faults at them.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct RunReach {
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
}

/// What the faults and moves of a run have done to the system.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct RunEffects {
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
}

/// How a run has failed. It is empty for a run that has passed.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct RunFailure {
    /// A few lines that say how.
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
    /// What its saved plan would keep of the run.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub versions: RunVersions,
}

/// How much load a run has had, and what it has cost.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct RunWork {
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
    /// Whether it is a first run with less load than the plan's, which would have cost too much.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_light: bool,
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

impl SearchRun {
    /// A run that has shown nothing yet.
    pub(crate) fn new(case: Case, outcome: Outcome) -> SearchRun {
        SearchRun {
            number: 0,
            case,
            outcome,
            api: RunApi::default(),
            seconds: 0.0,
            folder_name: None,
            reach: RunReach { hits: Some(Vec::new()), ..RunReach::default() },
            effects: RunEffects::default(),
            excused: Vec::new(),
            warnings: BTreeSet::new(),
            calls: 0,
            threads: 0,
            failure: RunFailure::default(),
            work: RunWork::default(),
            saved_start: None,
        }
    }

    pub(crate) fn api_finding(&self, symptom: &str) -> Option<&ApiFinding> {
        let location =
            self.failure.findings.iter().find(|finding| finding.signature().text == symptom)?.field("location")?;
        self.api.findings.iter().find(|finding| finding.location == location)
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
        *self.work.cost.seconds.entry(part).or_default() += seconds;
    }

    /// Its seconds and system calls, as if it had had the plan's whole load.
    pub(crate) fn work_of_whole_load(&self, times: &PlanTimes) -> (f64, u64) {
        let factor = self.case.load_ms().map_or(1.0, |load_ms| times.load_ms as f64 / load_ms as f64);
        let seconds = self.seconds + (factor - 1.0) * self.work.cost.of(CostPart::Load);
        (seconds, self.work.cost.calls_before_load + (factor * self.load_calls() as f64) as u64)
    }

    /// The same at the plan's own rate. That is too much if the nodes also work without requests.
    pub(crate) fn work_at_full_rate(&self, plan: &BasePlan) -> (f64, u64) {
        let ratio = self.rate_divisor(&plan.load);
        let (seconds, calls) = self.work_of_whole_load(&plan.times);
        let before_load = self.work.cost.calls_before_load;
        (seconds * ratio as f64, before_load + (calls - before_load) * ratio)
    }

    /// The plan's rate divided by its own.
    pub(crate) fn rate_divisor(&self, load: &PlanLoad) -> u64 {
        PlanLoad::rate_ratio(load.rate_index(&self.case).unwrap_or(0))
    }

    /// The system calls from the start of its load on.
    pub(crate) fn load_calls(&self) -> u64 {
        self.calls.saturating_sub(self.work.cost.calls_before_load)
    }

    /// About how many it had made at a millisecond of its load.
    pub(crate) fn calls_until(&self, at_ms: Option<u64>) -> u64 {
        self.work.cost.calls_before_load + self.load_calls() * at_ms.unwrap_or(0) / self.work.load_ms.max(1)
    }

    /// The signature of one of its symptoms.
    pub(crate) fn signature(&self, symptom: &str) -> Signature {
        let stored = self.failure.signatures.iter().find(|signature| signature.text == symptom);
        stored.cloned().unwrap_or_else(|| Signature::from_text(symptom))
    }

    /// One of its symptoms, for people.
    pub(crate) fn headline(&self, symptom: &str) -> String {
        symptoms::headline(&self.signature(symptom), &self.failure.findings)
    }

    pub(crate) fn has_symptom(&self, kind: FindingKind) -> bool {
        self.symptoms().any(|symptom| self.signature(symptom).kind == kind)
    }

    /// Whether it has not recovered, although its nodes live. Replicas that differ take the place of that symptom.
    pub(crate) fn has_stopped_serving(&self) -> bool {
        let has_finding = self.failure.findings.iter().any(|finding| finding.kind == FindingKind::NoRecovery);
        let do_replicas_differ = symptoms::OF_REPLICAS.iter().any(|kind| self.has_symptom(*kind));
        self.has_symptom(FindingKind::NoRecovery) || (has_finding && do_replicas_differ)
    }

    /// Withdraws the failures of this kind. If no other is left, the run is undecided for this reason.
    pub(crate) fn withdraw(&mut self, kind: FindingKind, reason: &str) {
        self.failure.signatures.retain(|signature| signature.kind != kind);
        self.failure.findings.retain(|finding| finding.kind != kind);
        self.outcome = if self.failure.signatures.is_empty() {
            Outcome::Undecided(reason.into())
        } else {
            Outcome::Failed(symptoms::texts(&self.failure.signatures))
        };
    }

    /// Whether its run is worth repeating with one more fault: a failure would only come again, and
    /// moves aim at crash points themselves.
    pub(crate) fn is_repeatable(&self) -> bool {
        self.outcome == Outcome::Passed && !self.has_longer_load() && !self.case.has_moves()
    }

    /// Whether its load has ended without a recovery, later than a backoff or a backlog explains.
    pub(crate) fn may_stay_overloaded(&self) -> bool {
        let is_long_over = |fault: &DrawnFault| fault.end_ms() + fault.lasts_ms <= self.work.load_ms;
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
        Some(self.reach.hits.as_ref()?.contains(target))
    }

    pub(crate) fn failpoints_hit(&self) -> Vec<Failpoint> {
        let triggers = self.case.effective_faults().filter_map(|fault| Some(fault.trigger.clone()?.0));
        self.reach.hits.clone().unwrap_or_else(|| triggers.collect())
    }

    /// Whether it has a fault like each of those in `other`.
    pub(crate) fn has_faults_like(&self, other: &SearchRun) -> bool {
        let has_one = |wanted| self.case.effective_faults().any(|fault| self.is_like(fault, other, wanted));
        other.case.effective_faults().all(has_one)
    }

    /// Whether one of its faults has the class of one in `other`. A triggered fault also matches a timed
    /// fault of its kind and one nearby, and a hold matches one at some of its functions.
    pub(crate) fn is_like(&self, fault: &DrawnFault, other: &SearchRun, wanted: &DrawnFault) -> bool {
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
        self.reach.hits.iter().flatten().filter(move |hit| Some(without_context(hit)) == trigger)
    }

    /// The number of crash points and assertions reached.
    pub(crate) fn reached(&self) -> usize {
        self.reach.points.len() + self.reach.assertions.iter().filter(|it| is_reached(it)).count()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::passed_run;

    #[test]
    fn a_stored_run_is_written_again_with_the_same_bytes() {
        for line in include_str!("search_run/stored.jsonl").lines() {
            let run: SearchRun = serde_json::from_str(line).unwrap();
            assert_eq!(serde_json::to_string(&run).unwrap(), line);
        }
    }

    #[test]
    fn the_hits_of_the_api_are_stored_apart_from_those_at_failpoints() {
        let mut run = passed_run();
        run.api.findings.push(Default::default());
        run.api.hits.push(CallHit { kind: "kill".into(), from: None, node: "n1".into() });
        run.api.suspects.push(Default::default());
        let stored = serde_json::to_value(&run).unwrap();
        let length = |key| stored[key].as_array().unwrap().len();
        assert_eq!(["api_findings", "api_hits", "api_suspects", "hits"].map(length), [1, 1, 1, 0]);

        let read: SearchRun = serde_json::from_value(stored.clone()).unwrap();
        assert_eq!(serde_json::to_value(&read).unwrap(), stored);
    }
}
