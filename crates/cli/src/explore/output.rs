//! What a search prints while it runs, and at its end.

use std::time::Instant;

use base::escape::shell_word;
use experiments::run_index::SearchProgress;
use explore::{CoverageSummary, ExploreEvent, ExploreSummary, Failure, OutcomeSummary};
use runner::folder::short_path;
use terminal::output::printable;

use crate::status_line::StatusLine;

/// Findings go to standard output, and stay. The progress is a status line.
pub struct SearchView {
    start: Instant,
    line: StatusLine,
    is_minimizing: bool,
}

impl SearchView {
    pub fn new() -> SearchView {
        SearchView { start: Instant::now(), line: StatusLine::new(), is_minimizing: false }
    }

    pub fn show(&mut self, event: &ExploreEvent<'_>) {
        let clock = SearchProgress::clock(self.start.elapsed().as_secs_f64());
        match event {
            ExploreEvent::Started { folder, kinds, seed } => {
                let kinds = if kinds.is_empty() { "no faults".into() } else { kinds.join(", ") };
                self.print(&format!("searching from seed {seed} with {kinds}\nin {}", short_path(folder)));
            }
            ExploreEvent::Preparing(activity) => self.line.show(|| format!("{clock}  {}", printable(activity))),
            ExploreEvent::SeenWhileLearning(bug) => {
                self.print(&format!("{clock}  seen while learning: {}; a fresh run will repeat it", printable(bug)));
            }
            ExploreEvent::Suspect(suspect) => {
                self.print(&format!("{clock}  suspect: {}; a fresh run will decide", printable(suspect)));
            }
            ExploreEvent::Replayed(lines) => lines.iter().for_each(|line| self.print(&printable(line))),
            ExploreEvent::Progress(summary) => self.line.show(|| format!("{clock}  {}", status(summary))),
            ExploreEvent::Saved(failure) => {
                self.print(&format!("{clock}  found: {}", printable(&failure.what_happened)));
                // Only the program's own message tells two crashes apart.
                if failure.is_specific {
                    self.print(&format!("      {}", printable(&failure.headline)));
                }
                self.print(&format!("      repeat it: assize run {}", shell_word(&failure.plan)));
            }
            ExploreEvent::Minimizing { .. } if !self.is_minimizing => {
                self.is_minimizing = true;
                self.print(&format!("{clock}  minimising; Ctrl-C keeps the smallest plan so far"));
            }
            ExploreEvent::Warning(warning) => {
                self.print(&format!("warning: {}", Vec::from_iter(warning.lines().map(printable)).join("\n  ")));
            }
            _ => {}
        }
    }

    fn print(&mut self, text: &str) {
        self.line.clear();
        println!("{text}");
    }
}

fn status(summary: &ExploreSummary) -> String {
    let OutcomeSummary { runs, passed, failed, .. } = &summary.outcomes;
    let CoverageSummary { reached, runs_since_new, .. } = &summary.coverage;
    let Some(progress) = &summary.outcomes.progress else { return String::new() };
    let mut text = progress.describe();
    if progress.minimizing.is_some() {
        return text;
    }
    if let Some(phase) = &progress.first_run_phase {
        return format!("{text}; first run: {}", printable(phase));
    }
    let noun = if *runs == 1 { "run" } else { "runs" };
    text += &format!(": {runs} {noun}, {passed} passed, {failed} failed");
    if *reached > 0 && *runs_since_new > 1 {
        text += &format!("; nothing new in {runs_since_new} runs");
    } else if *reached > 0 {
        text += &format!("; {reached} events reached");
    }
    text
}

pub fn print_summary(summary: &ExploreSummary) {
    println!("\n{}", summary.headline());
    if !summary.failures.is_empty() {
        summary.failures.iter().for_each(print_failure);
        println!("\nwhat was tested");
    }
    print_indented(&summary.details());
    println!("\nreport  {}/report.html", summary.folder);
}

fn print_failure(failure: &Failure) {
    println!("\n{}", printable(&failure.what_happened));
    let picture = if failure.brief.is_empty() { failure.picture_text() } else { failure.brief.clone() };
    if !picture.is_empty() {
        println!();
        print_indented(&picture);
        println!();
    }
    println!("  repeat it: assize run {}", shell_word(&failure.plan));
    println!("  to keep it as a regression test, commit a copy of that one file");
    for variable in &failure.variables {
        println!("  it leaves a secret out, so in CI set {}: {}", variable.name, printable(&variable.place));
    }
    if let Some(script) = &failure.script {
        println!("  without assize: python3 {}", shell_word(script));
    }
    if !failure.brief.is_empty() {
        println!("  all of it, for its maintainer: {}", failure.report);
        return;
    }
    println!("\n  {} ({} of the runs)", printable(&failure.headline), failure.runs);
    let is_new = |line: &&String| !picture.contains(line) && !failure.headline.starts_with(*line);
    print_indented(&Vec::from_iter(failure.evidence.iter().filter(is_new).cloned()));
    print_indented(&failure.cause());
    println!("  kind: {}", failure.kind.name());
    println!("  for its maintainer: {}", failure.report);
}

fn print_indented(lines: &[String]) {
    lines.iter().for_each(|line| println!("  {}", printable(line)));
}
