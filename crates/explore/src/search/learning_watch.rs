//! Follows the run that learns an API: reports how far it is, and tells it when to end.

use std::path::Path;
use std::time::{Duration, Instant};

use api::{ApiRecord, LearningRecord};
use base::thread::lock;
use experiments::run_index::SearchProgress;

use crate::coverage::Coverage;
use crate::reporting::files;
use crate::reporting::summary::{ExploreSummary, counted};
use crate::running::CaseRunner;
use crate::search::watch::WRITE_INTERVAL;
use crate::search::{Exploration, ExploreEvent};

/// Learning may take as long as the search, but a short search still needs an API.
const MIN_LEARNING_TIME: Duration = Duration::from_secs(30);
/// The rest of `--run-timeout` is for the last step, and for the restart of the application.
const SHARE_OF_TIMEOUT: f64 = 0.75;

pub(super) struct LearningWatch<'a> {
    options: &'a Exploration<'a>,
    runner: &'a CaseRunner<'a>,
    folder: &'a Path,
    start: Instant,
    /// Builds and the boot come before it.
    first_step: Option<Instant>,
    next_write: Instant,
    has_finding: bool,
    is_ending: bool,
    has_shown_replay: bool,
    has_shown_suspect: bool,
}

impl<'a> LearningWatch<'a> {
    pub(super) fn new(options: &'a Exploration<'a>, runner: &'a CaseRunner<'a>, folder: &'a Path) -> LearningWatch<'a> {
        let start = Instant::now();
        LearningWatch {
            options,
            runner,
            folder,
            start,
            first_step: None,
            next_write: start,
            has_finding: false,
            is_ending: false,
            has_shown_replay: false,
            has_shown_suspect: false,
        }
    }

    pub(super) fn poll(&mut self, emit: &mut dyn FnMut(ExploreEvent<'_>)) {
        let status = lock(&self.runner.status).clone();
        let record: ApiRecord =
            status.folder.as_ref().and_then(|run| run.read_json(ApiRecord::FILE)).unwrap_or_default();
        if record.learning.is_unfinished {
            self.first_step.get_or_insert_with(Instant::now);
        }
        if let Some((_, finding)) = record.learning.finding.as_ref().filter(|_| !self.has_finding) {
            self.has_finding = true;
            emit(ExploreEvent::SeenWhileLearning(&finding.location));
        }
        self.show_replay(&record, emit);
        if !self.is_ending && self.must_end() {
            self.is_ending = status.folder.is_some_and(|run| run.write(LearningRecord::END_FILE, b"").is_ok());
        }
        self.write_progress();
        emit(ExploreEvent::Learning);
        emit(ExploreEvent::Preparing(&self.describe(status.phase, &record)));
    }

    /// Once each: what the first replay of a recording has shown, and the suspect that has followed it.
    pub(super) fn show_replay(&mut self, record: &ApiRecord, emit: &mut dyn FnMut(ExploreEvent<'_>)) {
        if record.has_working_resources() && !std::mem::replace(&mut self.has_shown_replay, true) {
            emit(ExploreEvent::Replayed(&record.replay_lines()));
        }
        // A resumed search has the suspects of all its runs.
        let is_new = self.options.resume.is_none() && !self.has_shown_suspect;
        if is_new && let Some(suspect) = record.suspects.first() {
            self.has_shown_suspect = true;
            emit(ExploreEvent::Suspect(&suspect.description));
        }
    }

    fn must_end(&self) -> bool {
        let Some(first_step) = self.first_step else { return false };
        let ends_at_finding = self.options.until_invalid && self.runner.plan.known_failures.is_empty();
        (self.has_finding && ends_at_finding)
            || first_step.elapsed() >= self.options.time.max(MIN_LEARNING_TIME)
            || self.start.elapsed() >= self.runner.timeout.mul_f64(SHARE_OF_TIMEOUT)
    }

    fn describe(&self, phase: Option<String>, record: &ApiRecord) -> String {
        let plan = self.runner.plan;
        match phase.as_deref() {
            _ if self.runner.stop.is_set() && plan.testbed.is_attached => {
                "stopping, and removing the run's objects".into()
            }
            None => "starting the system".into(),
            Some("warm-up") if self.has_shown_replay && plan.api.has_recording => {
                "sending the first double clicks".into()
            }
            Some("warm-up") if plan.api.has_recording => "replaying the recording".into(),
            Some("warm-up") => describe_steps(&record.learning),
            Some("load") if plan.tries_restart() => "restarting the application, to see what survives".into(),
            Some(other) => other.into(),
        }
    }

    /// Shows the search on the site before its first run.
    fn write_progress(&mut self) {
        if Instant::now() < self.next_write {
            return;
        }
        self.next_write = Instant::now() + WRITE_INTERVAL;
        let progress = SearchProgress {
            is_learning: true,
            seconds: self.start.elapsed().as_secs_f64(),
            ..SearchProgress::default()
        };
        let mut summary = ExploreSummary::new(self.runner.plan, self.folder, &[], &Coverage::default(), &[]);
        summary.mark_unfinished(progress);
        // The search itself reports a full disk.
        let _ = files::write_progress(&summary, &[], self.runner, self.folder);
    }
}

fn describe_steps(learning: &LearningRecord) -> String {
    let mut text = "learning the API".to_string();
    if learning.writes > 0 {
        text += &format!(": {} of {} tried", learning.writes_tried, counted(learning.writes, "write"));
    }
    if !learning.pairs.is_empty() {
        text += &format!(", {} tested", counted(learning.pairs.len(), "pair"));
    }
    text
}
