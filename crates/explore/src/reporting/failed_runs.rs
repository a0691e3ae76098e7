//! The list of all failed runs of a search. Each keeps its own plan, whichever failure it is counted for.

use std::fs;
use std::path::Path;

use base::draw::{Markup, html, markup};
use base::escape::shell_word;
use run::RunError;
use runner::folder::short_path;
use serde::Serialize;

use crate::reporting::failure::{Failure, plan_text};
use crate::reporting::summary::counted;
use crate::search_run::SearchRun;
use crate::space::BasePlan;

const FOLDER: &str = "failed";

#[derive(Clone, Debug, Serialize)]
pub(crate) struct FailedRun {
    /// Its number in `trials.jsonl`.
    number: u64,
    plan: String,
    /// The plans of the failures that it shows; none if it is not known to show any of them.
    failures: Vec<String>,
}

/// Saves the plan of each failed run.
pub(crate) fn save(
    plan: &BasePlan,
    folder: &Path,
    runs: &[SearchRun],
    failures: &[Failure],
) -> Result<Vec<FailedRun>, RunError> {
    let mut failed = Vec::new();
    for run in runs {
        let Some(symptom) = run.symptoms().next() else { continue };
        let file = folder.join(FOLDER).join(format!("{}.toml", run.number));
        // A resumed search has saved the earlier ones.
        if !file.exists() {
            fs::create_dir_all(folder.join(FOLDER))?;
            fs::write(&file, plan_text(plan, run, &run.headline(symptom), &[])?.text)?;
        }
        let shown = failures.iter().filter(|failure| failure.run_numbers.contains(&run.number));
        let failures = shown.map(|failure| failure.plan.clone()).collect();
        failed.push(FailedRun { number: run.number, plan: short_path(&file), failures });
    }
    Ok(failed)
}

/// The line of the summary on the runs that no failure counts.
pub(super) fn line(runs: &[FailedRun]) -> Option<String> {
    const MAX_NAMED: usize = 5;
    let left = Vec::from_iter(runs.iter().filter(|run| run.failures.is_empty()));
    let folder = Path::new(&left.first()?.plan).parent()?.display();
    let numbers = Vec::from_iter(left.iter().take(MAX_NAMED).map(|run| format!("{}.toml", run.number))).join(", ");
    let more = if left.len() > MAX_NAMED { " and more" } else { "" };
    let runs = counted(left.len(), "failed run");
    Some(format!(
        "not told apart from the failures above, and so perhaps other bugs: {runs}; see {numbers}{more} in {folder}"
    ))
}

pub(super) fn to_html(runs: &[FailedRun]) -> Markup {
    let item = |run: &FailedRun| {
        let names = Vec::from_iter(run.failures.iter().filter_map(|plan| Some(&plan[plan.rfind("failures/")?..])));
        let group = if names.is_empty() { "in no group".into() } else { format!("like {}", names.join(" and ")) };
        markup!("<li><code>assize run {}</code>: {}</li>", shell_word(&run.plan), group)
    };
    if runs.len() < 2 { Markup::default() } else { html::list("story", runs.iter().map(item).collect()) }
}
