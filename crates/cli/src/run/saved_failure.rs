//! A saved failure that does not repeat. Any change of the program can move a race or a crash point, so the run
//! passes only if the variations of that failure pass too.

use std::path::Path;

use base::escape::shell_word;
use experiments::search::follow_child;
use explore::{Exploration, ExploreSummary};
use report::RunResults;
use run::{Event, Folder, PlanSource, RunError, RunPlan};
use terminal::exit::Exit;
use testbed::child::StopReason;
use virtual_backend::versions::{self, RunVersions};

use super::{Series, plan_text};
use crate::status_line::StatusLine;

/// In the folder of the runs. The user's own searches keep their link `latest`.
const VARIATIONS_FOLDER: &str = "variations";

impl Series<'_> {
    /// A run in virtual time takes root's rights from its process for good, and the variations may need
    /// them to copy the project. So it gets a process of its own, unless this one must serve it.
    pub(super) fn execute_saved_failure(&self, plan: RunPlan) -> Result<RunResults, RunError> {
        if plan.backend.name != virtual_backend::NAME || self.metrics.is_some() || self.foreground.is_some() {
            return self.execute(plan);
        }
        let mut options = vec![format!("--seed={}", plan.seed)];
        options.extend(self.options.strict.then(|| "--strict".into()));
        options.extend(self.set.iter().map(|(key, value)| format!("--set={key}={value}")));
        let mut view = self.view();
        let must_stop = &mut || self.stop.is_set().then_some(StopReason::Interrupted);
        let show = &mut |event: &Event| view.show(event);
        let child = follow_child(&[], self.plan.as_ref(), &options, &self.options.runs, must_stop, show)?;
        match child.folder {
            Some(folder) if child.is_finished => {
                let results = Folder::open(&folder)?.read_json("results.json");
                results.ok_or_else(|| RunError::History(format!("`{}` has no results", folder.display())))
            }
            Some(folder) if self.stop.is_set() => Err(RunError::Interrupted { folder: folder.display().to_string() }),
            _ => Err(RunError::Unavailable(child.error)),
        }
    }

    /// Whether a saved failure has passed in a run that is not the saved one.
    pub(super) fn may_have_moved(&self, found_with: &RunVersions, results: &RunResults) -> bool {
        let has_passed = results.exit_code == 0 && results.info.testbed == virtual_backend::NAME && !self.stop.is_set();
        // `assize replay --cause` asks how this very run goes on.
        let is_fork = self.set.iter().any(|(key, _)| key == "virtual.fork_at");
        let run = Folder::open(Path::new(&results.info.folder));
        has_passed && !is_fork && run.is_ok_and(|run| versions::has_other_digest(found_with, &run))
    }

    /// Tries the variations after a run that has `passed`. One that fails is run again here, so that it is the latest run.
    pub(super) fn vary_saved_failure(&self, passed: &RunResults) -> Result<Exit, RunError> {
        let Some(summary) = self.try_variations()? else {
            self.summarize(passed, true);
            return Ok(self.undecided("its faults do not fit these settings, so it has no variations"));
        };
        let exit = if let Some(failure) = summary.failures.first() {
            self.note(&format!("the saved run passes, but this variation of it fails: {}", failure.plan));
            let (name, text) = plan_text(&failure.plan)?;
            let variation = Series {
                plan: &failure.plan,
                name: &name,
                text: &text,
                stored_run: None,
                foreground: self.foreground.clone(),
                metrics: None,
                ..*self
            };
            variation.run_once(Some(failure.seed), true);
            Exit::Invalid
        } else if self.stop.is_set() {
            Exit::Interrupted
        } else if summary.clears_saved_failure() {
            self.summarize(passed, true);
            self.note(&format!(
                "the saved failure is gone: {} runs around it have passed too. To search for longer:\n  $ {}",
                summary.outcomes.passed,
                self.explore_command()
            ));
            let _ = std::fs::remove_dir_all(&summary.folder);
            Exit::Success
        } else {
            self.summarize(passed, true);
            self.undecided(&format!("its variations have no verdict; see {}/report.html", summary.folder))
        };
        self.prune(|_| false);
        Ok(exit)
    }

    fn try_variations(&self) -> Result<Option<ExploreSummary>, RunError> {
        let source = PlanSource { name: self.name, text: self.text, set: self.set, seed: None };
        let runs = runner::folder::create_runs_subfolder(&self.options.runs, VARIATIONS_FOLDER)?;
        let Some(search) = Exploration::around_saved_failure(source, runs)? else { return Ok(None) };
        let mut status = (!self.options.json && !self.options.quiet).then(StatusLine::new);
        let summary = search.run(self.stop, &mut |event| {
            if let (explore::ExploreEvent::Progress(summary), Some(status)) = (event, &mut status) {
                status.show(|| {
                    format!(
                        "the saved failure did not repeat; variation {} of {}",
                        summary.outcomes.runs, search.max_runs
                    )
                });
            }
        });
        status.iter_mut().for_each(StatusLine::clear);
        summary.map(Some)
    }

    fn undecided(&self, why: &str) -> Exit {
        self.note(&format!("undecided: the saved failure did not repeat, and {why}"));
        Exit::Unknown
    }

    fn note(&self, text: &str) {
        if self.options.json || self.options.quiet {
            eprintln!("note: {text}");
        } else {
            println!("\n{text}");
        }
    }

    /// For a run whose variations are not tried.
    pub(super) fn explain_saved_failure(&self, found_with: &RunVersions, results: &RunResults) {
        if results.exit_code == 1 || results.info.testbed != virtual_backend::NAME || self.options.json {
            return;
        }
        let advice = format!(
            "the saved failure did not repeat, but its bug may only have moved; to search around it:\n  $ {}",
            self.explore_command()
        );
        // The summary has the changes among its notes.
        if !self.options.quiet {
            return println!("\n{advice}");
        }
        if let Ok(run) = Folder::open(Path::new(&results.info.folder)) {
            versions::changes_since(found_with, &run).iter().for_each(|change| eprintln!("note: {change}"));
        }
        eprintln!("note: {advice}");
    }

    fn explore_command(&self) -> String {
        let mut command = format!("assize explore {} --until-invalid", shell_word(self.plan));
        for (key, value) in self.set {
            command += &format!(" --set {}", shell_word(&plan::secret::redact(&format!("{key}={value}"))));
        }
        command
    }
}
