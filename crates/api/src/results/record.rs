//! What a run of the workload has tested, found, masked and left behind.
//!
//! - `ledger`: how each test has ended. A `suspect` waits for its fresh run.
//! - `learning`: how far that has come. `reach`: why the other writes were not learnt.
//! - `replay_summary`: how much of a recording replays. `restart`: what a restart has left.
//! - `file`: saves it all.

mod file;
pub(crate) mod learning;
pub(crate) mod ledger;
pub(crate) mod reach;
pub(crate) mod replay_summary;
pub(crate) mod restart;
pub(crate) mod suspect;

use std::collections::{BTreeMap, BTreeSet};

use report::{Check, Review, UntestedList, Verdict};
use runner::folder::Folder;
use serde::{Deserialize, Serialize};

pub(crate) use self::file::RecordFile;
use self::learning::LearningRecord;
use self::ledger::{TestEnd, TestLedger, TestName};
use self::reach::ApiReach;
use self::replay_summary::ReplaySummary;
use self::restart::RestartOutcome;
use self::suspect::ApiSuspect;
use crate::engine::file::template::RequestTemplate;
use crate::engine::file::{ApiFile, ApiOperation, LEARNT_FILE, OperationKind};
use crate::engine::judging::view::View;
use crate::engine::trials::calls::{AimedFault, CallEffect};

/// The content of [`ApiRecord::FILE`]. A search merges those of its runs.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct ApiRecord {
    /// One for each bug.
    pub findings: Vec<ApiFinding>,
    /// The faults that the workload has aimed at calls, and that have hit.
    pub hits: Vec<CallHit>,
    /// How each test has ended.
    #[serde(skip_serializing_if = "TestLedger::is_empty")]
    pub ledger: TestLedger,
    /// The pairs that were tested.
    pub pairs: BTreeSet<Vec<String>>,
    /// The pairs of a recording whose second step does not work in the state before the first.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub impossible_pairs: BTreeSet<Vec<String>>,
    /// The trials of a recording that a fresh run must confirm.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub suspects: Vec<ApiSuspect>,
    /// Whether the trial in `api.trial` was judged without any undo, and was legal.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub has_cleared_suspect: bool,
    /// How many trials of a recording were compared with serial runs.
    pub trials: u64,
    /// Whether the run had a recording.
    pub has_recording: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) replay: Option<ReplaySummary>,
    /// Set if the run had `api.restarts`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub restart: Option<RestartOutcome>,
    /// How far learning has come.
    #[serde(skip_serializing_if = "LearningRecord::is_empty")]
    pub learning: LearningRecord,
    /// For each operation, the faults that have hit one of its calls.
    pub(crate) call_faults: BTreeMap<String, BTreeSet<String>>,
    pub(crate) learnt: Option<LearntCounts>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) reach: Option<ApiReach>,
    /// The method and path of each write that was tested.
    pub(crate) writes: BTreeSet<String>,
    /// The names of the operations that have succeeded in a trial of this run.
    #[serde(skip)]
    succeeded: BTreeSet<String>,
    /// The operations of trials that have failed even alone, each with the failure.
    pub(crate) never_worked: BTreeMap<String, String>,
    /// For each write that was tried while learning: its status if that was always a server error.
    server_errors: BTreeMap<String, Option<u16>>,
    pub(crate) masks: BTreeSet<String>,
    pub(crate) notes: BTreeSet<String>,
    /// The objects that are still on a server which ran already.
    pub(crate) left_behind: BTreeSet<String>,
}

/// Where a fault at a call has hit.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct CallHit {
    /// The kind of fault.
    pub kind: String,
    /// The caller, for a fault of a link.
    pub from: Option<String>,
    /// Its target.
    pub node: String,
}

/// What an anomaly has beside its entry in the results.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct ApiFinding {
    /// The field `location` of the run's finding.
    pub location: String,
    /// The names of its operations.
    pub operations: Vec<String>,
    /// The requests, the wrong field, and its values in the serial orders.
    pub explanation: Vec<String>,
    /// The part of that for a terminal; empty if that is all of it.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub brief: Vec<String>,
    /// For a race of a recording: the fix that has passed its tests, or why there is none.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub fix: Vec<String>,
    /// The fault at a call that has provoked it.
    pub fault: Option<String>,
    /// A Python script that shows it, unless it takes a fault.
    pub script: Option<String>,
    /// Whether no recorded page was seen to show it.
    pub is_only_in_rows: bool,
}

/// Whether operations work, as far as the record does not have that yet.
#[derive(Default)]
pub(crate) struct OperationResults {
    /// By name, in order of time. A failure is one without any race or fault.
    outcomes: Vec<(String, Result<(), String>)>,
    /// By endpoint: the status if all tries of a request have got a server error.
    server_errors: Vec<(String, Option<u16>)>,
}

impl OperationResults {
    pub fn add_success(&mut self, operation: &ApiOperation) {
        self.outcomes.push((operation.name.clone(), Ok(())));
    }

    pub fn add_failure(&mut self, operation: &ApiOperation, why: &str) {
        self.outcomes.push((operation.name.clone(), Err(why.into())));
    }

    pub fn set_server_error(&mut self, request: &RequestTemplate, status: Option<u16>) {
        self.server_errors.push((request.endpoint(), status));
    }
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct LearntCounts {
    resources: usize,
    operations: usize,
    dropped: usize,
    skipped: usize,
    /// In the OpenAPI file, or else in the API file.
    writes: usize,
}

impl LearntCounts {
    fn line(&self) -> Option<String> {
        let counts = [
            ("resources", self.resources),
            ("operations", self.operations),
            ("dropped", self.dropped),
            ("skipped", self.skipped),
        ];
        let shown = counts.iter().filter(|(_, count)| *count > 0);
        let parts = Vec::from_iter(shown.map(|(name, count)| format!("{name} {count}")));
        (!parts.is_empty()).then(|| format!("learnt: {}", parts.join(", ")))
    }
}

impl ApiRecord {
    /// Its file in the folder of a run or a search.
    pub const FILE: &str = "api.json";
    /// The API file that such a folder has if the API was learnt.
    pub const API_FILE: &str = LEARNT_FILE;

    /// The name of the check that is undecided while a run has suspects.
    pub const SUSPECTS_CHECK: &str = "suspects are confirmed";

    /// Adds the ends of another run's tests, and its suspects. That run may still go on: doing this twice
    /// changes nothing.
    pub fn merge_ledger(&mut self, other: &ApiRecord) {
        self.ledger.merge(&other.ledger);
        for suspect in &other.suspects {
            if !self.suspects.contains(suspect) {
                self.suspects.push(suspect.clone());
            }
        }
    }

    /// Adds all but the findings and hits of another run.
    pub fn merge(&mut self, other: &ApiRecord) {
        self.merge_ledger(other);
        let finding = self.learning.finding.take();
        if other.has_learnt_as_much_as(self) {
            self.learnt.clone_from(&other.learnt);
            self.reach.clone_from(&other.reach);
            self.learning.clone_from(&other.learning);
            self.restart = None;
        }
        self.learning.finding = finding.or(other.learning.finding.clone());
        self.restart = self.restart.take().or(other.restart.clone());
        self.replay = self.replay.take().or(other.replay.clone());
        self.has_recording |= other.has_recording;
        self.trials += other.trials;
        self.impossible_pairs.extend(other.impossible_pairs.iter().cloned());
        self.pairs.extend(other.pairs.iter().cloned());
        for (operation, faults) in &other.call_faults {
            self.call_faults.entry(operation.clone()).or_default().extend(faults.iter().cloned());
        }
        self.writes.extend(other.writes.iter().cloned());
        self.never_worked.extend(other.never_worked.clone());
        self.server_errors.extend(other.server_errors.clone());
        self.masks.extend(other.masks.iter().cloned());
        self.notes.extend(other.notes.iter().cloned());
        self.left_behind.extend(other.left_behind.iter().cloned());
    }

    /// Whether its API file can replace that of an earlier run.
    pub fn has_learnt_as_much_as(&self, earlier: &ApiRecord) -> bool {
        let extent =
            |it: &ApiRecord| (it.has_working_resources(), !it.learning.is_unfinished, it.learning.writes_tried);
        self.has_working_resources() && extent(self) >= extent(earlier)
    }

    /// How much of the API was tested. These lines stand right beside the verdict.
    pub fn reach_lines(&self) -> Vec<String> {
        let Some(LearntCounts { writes, .. }) = self.learnt else { return Vec::new() };
        // One endpoint may have been sent with several placeholders.
        let shapes =
            BTreeSet::from_iter(self.writes.iter().map(|write| Vec::from_iter(import::openapi::paths::shape(write))));
        let tested = shapes.len().min(writes);
        let mut lines =
            vec![format!("tested {tested} of the file's {writes} writes ({} %)", tested * 100 / writes.max(1))];
        lines.extend(self.learning.line());
        lines.extend(self.reach.iter().flat_map(|reach| reach.lines(tested)));
        lines
    }

    /// The other lines for a summary.
    pub fn lines(&self) -> Vec<String> {
        const MAX_NOTES: usize = 5;
        let mut lines = self.replay_lines();
        if self.trials > 0 {
            lines.push(format!("compared {} trials of {} writes with serial runs", self.trials, self.writes.len()));
        }
        lines.extend(self.learnt.as_ref().and_then(LearntCounts::line));
        let crashing =
            self.server_errors.iter().filter_map(|(write, status)| Some(format!("`{write}` {}", (*status)?)));
        lines.extend(shortened(&crashing.collect(), 5).map(|writes| format!("always got a server error: {writes}")));
        let failing = self.never_worked.iter().map(|(name, why)| format!("`{name}`: {why}"));
        lines.extend(shortened(&failing.collect(), 5).map(|failures| format!("failed even alone: {failures}")));
        if !self.call_faults.is_empty() {
            let faults: usize = self.call_faults.values().map(BTreeSet::len).sum();
            lines.push(format!("different faults at calls: {faults}, in {} of the operations", self.call_faults.len()));
        }
        let masked = shortened(&self.masks, 8).map(|masks| format!(", and {masks}")).unwrap_or_default();
        let always = if self.has_recording { "new ids, times, versions" } else { "ids, times, versions, links" };
        lines.push(format!("masked: {always}, secrets{masked}"));
        lines.extend(self.notes.iter().take(MAX_NOTES).map(|note| format!("note: {note}")));
        if self.notes.len() > MAX_NOTES {
            lines.push(format!("{} more notes are in `{}`", self.notes.len() - MAX_NOTES, ApiRecord::FILE));
        }
        lines.extend(self.left_behind());
        lines.extend(self.has_left_too_many().then(|| "a search ends when so many cannot be removed".into()));
        lines
    }

    /// What the first replay of a recording has shown. Empty without one.
    pub fn replay_lines(&self) -> Vec<String> {
        self.replay.as_ref().map(ReplaySummary::lines).unwrap_or_default()
    }

    /// Whether a run has learnt an API in which something can be created, or a recording with a write.
    pub fn has_working_resources(&self) -> bool {
        self.learnt.as_ref().is_some_and(|learnt| learnt.resources > 0)
            || self.replay.as_ref().is_some_and(|replay| replay.tested_writes > 0)
    }

    /// Whether a search must end, because it fills the server.
    pub fn has_left_too_many(&self) -> bool {
        const MAX_LEFT_BEHIND: usize = 200;
        self.left_behind.len() >= MAX_LEFT_BEHIND
    }

    /// A line that lists the objects which could not be removed, if there are any.
    pub fn left_behind(&self) -> Option<String> {
        Some(format!("left on the server: {}", shortened(&self.left_behind, 10)?))
    }

    pub(crate) fn add_learnt(&mut self, api: &ApiFile) {
        let writes = Vec::from_iter(api.usable_operations().filter(|operation| operation.kind != OperationKind::Read));
        let endpoints = BTreeSet::from_iter(writes.iter().chain(&api.operations).map(|it| it.request.endpoint()));
        let reasons = api.resources.iter().map(|it| &it.dropped).chain(api.operations.iter().map(|it| &it.dropped));
        self.learnt = Some(LearntCounts {
            resources: api.usable_resources().count(),
            operations: writes.len(),
            dropped: reasons.flatten().count(),
            skipped: api.skipped.len(),
            writes: if api.writes > 0 { api.writes as usize } else { endpoints.len() },
        });
    }

    pub(crate) fn note(&mut self, note: String) {
        const MAX_NOTES: usize = 50;
        if self.notes.len() < MAX_NOTES {
            self.notes.insert(note);
        }
    }

    pub(crate) fn add_results(&mut self, results: &mut OperationResults) {
        for (name, outcome) in results.outcomes.drain(..) {
            match outcome {
                Ok(()) => {
                    self.never_worked.remove(&name);
                    self.succeeded.insert(name);
                }
                Err(why) => _ = self.never_worked.insert(name, why),
            }
        }
        // Any other answer of an endpoint counts more.
        for (endpoint, status) in results.server_errors.drain(..) {
            let known = self.server_errors.entry(endpoint).or_insert(status);
            *known = known.and(status);
        }
    }

    pub(crate) fn end_test(&mut self, test: TestName, end: TestEnd) {
        match (&test, &end) {
            (TestName::Race(names), TestEnd::Impossible) => _ = self.impossible_pairs.insert(names.clone()),
            (TestName::Race(names), _) if end.is_judged() => _ = self.pairs.insert(names.clone()),
            _ => {}
        }
        self.ledger.add(&test, end);
    }

    /// Whether it is known if the operation works.
    pub(crate) fn has_tried_alone(&self, operation: &ApiOperation) -> bool {
        self.succeeded.contains(&operation.name) || self.never_worked.contains_key(&operation.name)
    }

    /// A write that has never succeeded does not count.
    pub(crate) fn add_tested(&mut self, operations: &[ApiOperation]) {
        let is_tested = |it: &&ApiOperation| it.kind != OperationKind::Read && self.succeeded.contains(&it.name);
        self.writes.extend(operations.iter().filter(is_tested).map(|operation| operation.request.endpoint()));
    }

    pub(crate) fn add_call_fault(&mut self, operation: &str, fault: &AimedFault) {
        self.call_faults.entry(operation.into()).or_default().insert(fault.to_string());
        let is_on_link =
            !fault.call.is_outside && !matches!(fault.effect, CallEffect::KillCaller | CallEffect::Hold(_));
        let from = is_on_link.then(|| fault.call.from.clone());
        self.hits.push(CallHit { kind: fault.effect.kind().into(), from, node: fault.target().into() });
    }

    /// Adds the masks that apply to an experiment.
    pub(crate) fn add_masks(&mut self, masks: &BTreeSet<String>, views: &[&View]) {
        let applying = masks.iter().filter_map(|mask| View::of_mask(mask)).filter(|(view, _)| views.contains(&view));
        self.masks.extend(applying.map(|(view, field)| format!("{}: {field}", view.subject)));
    }
}

fn shortened(all: &BTreeSet<String>, count: usize) -> Option<String> {
    let mut shown = Vec::from_iter(all.iter().rev().take(count).cloned());
    if all.len() > count {
        shown.push(format!("{} more in `{}`", all.len() - count, ApiRecord::FILE));
    }
    (!all.is_empty()).then(|| shown.join("; "))
}

/// `accepted` is the list `untested` of the API file.
pub(crate) fn review(folder: &Folder, accepted: &[String]) -> Review {
    let mut review = Review::default();
    let Some(record) = folder.read_json::<ApiRecord>(ApiRecord::FILE) else { return review };
    let fixes = record.findings.iter().flat_map(|finding| finding.fix.clone()).collect();
    review.notes = [fixes, record.reach_lines(), record.lines()].concat();
    review.checks.extend(record.suspects.first().map(|suspect| Check {
        model: ApiRecord::SUSPECTS_CHECK.into(),
        verdict: Verdict::Unknown,
        reason: format!(
            "step {} had a wrong outcome after an undo; `assize explore` with this plan tries that in a fresh run",
            suspect.operations.join(" beside ")
        ),
        ..Check::default()
    }));
    let mut untested = UntestedList::default();
    untested.extend(record.ledger.untested().into_iter().chain(record.learning.untested()));
    untested.accept(accepted);
    review.untested = untested.entries().to_vec();
    review.checks.extend(record.never_worked.iter().next().map(|(name, why)| Check {
        model: "requests work alone".into(),
        verdict: Verdict::Unknown,
        reason: format!("`{name}` was not tested, because it fails without any race or fault: {why}"),
        ..Check::default()
    }));
    review
}
