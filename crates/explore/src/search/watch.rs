//! Reports on a search while other threads work: with events for the caller, and in files for `assize serve`.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Mutex;
use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::time::{Duration, Instant};

use base::thread::lock;
use experiments::run_index::SearchProgress;

use crate::minimize::ShrinkProgress;
use crate::reporting::failure::{self, Failure};
use crate::reporting::files;
use crate::reporting::summary::{ExploreSummary, counted};
use crate::running::CaseRunner;
use crate::search::ExploreEvent;
use crate::search::state::SearchState;
use crate::search_run::SearchRun;

const PROGRESS_INTERVAL: Duration = Duration::from_secs(1);
/// The site reloads its pages as often.
pub(super) const WRITE_INTERVAL: Duration = Duration::from_secs(2);

/// What the user should hear of at once.
pub(super) enum News {
    Suspect(String),
    Symptom(String),
    Warning(String),
    Shrinking(ShrinkProgress),
}

pub(super) struct SearchWatch<'a> {
    runner: &'a CaseRunner<'a>,
    state: &'a Mutex<SearchState>,
    folder: &'a Path,
    emit: &'a mut dyn FnMut(ExploreEvent<'_>),
    start: Instant,
    /// The runs from before `--resume`, which do not count for `max_runs`.
    earlier_runs: usize,
    max_runs: u64,
    /// The first failure of each symptom.
    found: Vec<Failure>,
    shrinking: Option<ShrinkProgress>,
    progress: SearchProgress,
    next_write: Instant,
}

impl<'a> SearchWatch<'a> {
    pub(super) fn new(
        runner: &'a CaseRunner<'a>,
        state: &'a Mutex<SearchState>,
        folder: &'a Path,
        max_runs: u64,
        emit: &'a mut dyn FnMut(ExploreEvent<'_>),
    ) -> SearchWatch<'a> {
        let earlier_runs = lock(state).runs.len();
        SearchWatch {
            runner,
            state,
            folder,
            emit,
            start: Instant::now(),
            earlier_runs,
            max_runs,
            found: Vec::new(),
            shrinking: None,
            progress: SearchProgress::default(),
            next_write: Instant::now(),
        }
    }

    /// Does some work on another thread, and reports until that has ended.
    pub(super) fn during<T: Send>(&mut self, deadline: Instant, work: impl FnOnce(Sender<News>) -> T + Send) -> T {
        if self.progress.samples.is_empty() {
            self.report_progress(deadline);
        }
        let (sender, received) = mpsc::channel();
        base::thread::scope(|scope| {
            let worker = scope.spawn(move || work(sender));
            loop {
                match received.recv_timeout(PROGRESS_INTERVAL) {
                    Ok(news) => self.report_news(news, deadline),
                    Err(RecvTimeoutError::Timeout) => {
                        self.report_suspects(deadline);
                        self.report_progress(deadline);
                    }
                    Err(RecvTimeoutError::Disconnected) => break,
                }
            }
            worker.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
        })
    }

    /// The files come first, so that they have all that the user has seen if the search is killed.
    fn report_news(&mut self, news: News, deadline: Instant) {
        self.next_write = Instant::now();
        match news {
            News::Symptom(symptom) => {
                self.report_progress(deadline);
                let Some(failure) = self.found.iter().find(|failure| failure.symptom == symptom) else { return };
                let run = self.runner.runs.join(failure.run.clone().unwrap_or_default());
                (self.emit)(ExploreEvent::Found { symptom: &failure.headline, run: &run });
                (self.emit)(ExploreEvent::Saved(failure));
            }
            News::Suspect(suspect) => {
                self.report_progress(deadline);
                (self.emit)(ExploreEvent::Suspect(&suspect));
            }
            News::Warning(warning) => {
                self.report_progress(deadline);
                (self.emit)(ExploreEvent::Warning(&warning));
            }
            News::Shrinking(shrinking) => {
                (self.emit)(ExploreEvent::Minimizing { symptom: &shrinking.symptom, faults: shrinking.faults });
                self.shrinking = Some(shrinking);
                self.report_progress(deadline);
            }
        }
    }

    /// Those of the runs that still go on.
    fn report_suspects(&mut self, deadline: Instant) {
        if self.runner.plan.api.has_recording {
            self.runner.read_ledgers();
            let suspects = lock(self.state).read_api_record(self.runner);
            suspects.into_iter().for_each(|suspect| self.report_news(News::Suspect(suspect), deadline));
        }
    }

    fn report_progress(&mut self, deadline: Instant) {
        let state = lock(self.state);
        let mut summary = state.summary(self.runner.plan, self.folder);
        self.update_found(&state.runs);
        self.update_progress(&summary, deadline);
        summary.failures.clone_from(&self.found);
        summary.mark_unfinished(self.progress.clone());
        if Instant::now() >= self.next_write {
            self.next_write = Instant::now() + WRITE_INTERVAL;
            summary.add_api(self.runner);
            // The runs are stored, and the end of the search reports a disk that is still full.
            let _ = files::write_progress(&summary, &state.runs, self.runner, self.folder);
        }
        drop(state);
        (self.emit)(ExploreEvent::Progress(&summary));
    }

    /// Saves a plan for each new symptom, and counts the runs of all.
    fn update_found(&mut self, runs: &[SearchRun]) {
        for symptom in BTreeSet::from_iter(runs.iter().flat_map(SearchRun::symptoms)) {
            if self.found.iter().all(|failure| failure.symptom != *symptom) {
                self.found.extend(failure::save_first(self.runner, &self.folder.join("found"), runs, symptom));
            }
        }
        for failure in &mut self.found {
            failure.runs = runs.iter().flat_map(SearchRun::symptoms).filter(|it| **it == failure.symptom).count();
        }
        self.found.retain(|failure| failure.runs > 0);
    }

    fn update_progress(&mut self, summary: &ExploreSummary, deadline: Instant) {
        let progress = &mut self.progress;
        progress.seconds = self.start.elapsed().as_secs_f64();
        progress.seconds_left = deadline.saturating_duration_since(Instant::now()).as_secs_f64();
        if let Some(shrinking) = &self.shrinking {
            progress.minimizing = Some(describe(shrinking));
            return;
        }
        progress.first_run_phase = lock(&self.runner.status).phase.clone().filter(|_| summary.outcomes.runs == 0);
        progress.add_sample(summary.outcomes.runs, summary.outcomes.failed);
        let done = (summary.outcomes.runs - self.earlier_runs) as u64;
        if done > 0 {
            let for_other_runs = progress.seconds / done as f64 * self.max_runs.saturating_sub(done) as f64;
            progress.seconds_left = progress.seconds_left.min(for_other_runs);
        }
    }
}

fn describe(shrinking: &ShrinkProgress) -> String {
    let mut parts = Vec::new();
    if shrinking.symptoms > 1 {
        parts.push(format!("failure {} of {}", shrinking.number, shrinking.symptoms));
    }
    parts.push(counted(shrinking.runs, "run"));
    if shrinking.faults_at_first > 0 {
        parts.push(format!("{} of {} kept", shrinking.faults, counted(shrinking.faults_at_first, "fault")));
    }
    parts.join(", ")
}
