//! Writes the summary and the page of a search, also while it runs. Others may read them at any time.

use std::path::Path;
use std::{fs, io};

use api::ApiRecord;
use experiments::run_index::IndexedSearch;

use crate::reporting::page;
use crate::reporting::summary::ExploreSummary;
use crate::running::CaseRunner;
use crate::search_run::SearchRun;

/// Writes what is known so far, which stays if the search is killed.
pub(crate) fn write_progress(
    summary: &ExploreSummary,
    runs: &[SearchRun],
    runner: &CaseRunner<'_>,
    folder: &Path,
) -> io::Result<()> {
    write_api_record(runner, folder)?;
    replace(folder, "report.html", &page::render(summary, runs))?;
    replace(folder, IndexedSearch::PROGRESS_FILE, &summary.to_json())
}

pub(crate) fn write_result(
    summary: &ExploreSummary,
    runs: &[SearchRun],
    runner: &CaseRunner<'_>,
    folder: &Path,
) -> io::Result<()> {
    replace(folder, "report.html", &page::render(summary, runs))?;
    write_api_record(runner, folder)?;
    replace(folder, "summary.json", &summary.to_json())?;
    match fs::remove_file(folder.join(IndexedSearch::PROGRESS_FILE)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed,
    }
}

fn write_api_record(runner: &CaseRunner<'_>, folder: &Path) -> io::Result<()> {
    if !runner.plan.api.is_tested {
        return Ok(());
    }
    replace(folder, ApiRecord::FILE, &serde_json::to_string_pretty(&*base::thread::lock(&runner.api_record))?)
}

fn replace(folder: &Path, name: &str, content: &str) -> io::Result<()> {
    // The redactor goes by the extension.
    let draft = folder.join(format!(".new.{name}"));
    plan::secret::write_file(&draft, content)?;
    fs::rename(draft, folder.join(name))
}
