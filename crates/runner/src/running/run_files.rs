//! Creates a run folder with the files that a backend expects in it.

use std::fs::{self, File};
use std::io::{self, BufWriter, Write};
use std::path::Path;

use base::io_error::at;

use crate::backend::startup;
use crate::plan::RunPlan;
use crate::run_folder::commit::GitCommit;
use crate::run_folder::folder::Folder;
use crate::run_folder::origin;

/// Creates the folder with the plan, the commit, the client files, and the generated data that
/// fixture commands read.
pub(crate) fn create_folder(runs: &Path, plan: &RunPlan) -> io::Result<Folder> {
    let folder = Folder::create(runs, &plan.name, plan.seed.0)?;
    folder.write("plan.toml", plan.effective.as_bytes())?;
    origin::write(&folder)?;
    if let Some(commit) = sut::memo::remember("the commit", GitCommit::current) {
        folder.write_json(GitCommit::FILE, &commit)?;
    }
    let client_files = plan.system.programs().files();
    if !client_files.is_empty() {
        startup::write_files(&folder.file("clients"), &client_files)?;
    }
    let fixture = &plan.system.fixture;
    let steps = || fixture.setup.iter().filter(|_| fixture.restore.is_none()).chain(&fixture.teardown);
    for (dataset, (placeholder, path)) in plan.fixture.datasets.iter().zip(&fixture.files) {
        let path = folder.path().join(path);
        let write = || {
            fs::create_dir_all(path.parent().unwrap_or(folder.path()))?;
            let mut out = BufWriter::new(File::create(&path)?);
            dataset.write(&mut out).and_then(|()| out.flush())
        };
        if steps().any(|step| step.contains(placeholder)) {
            write().map_err(|error| at(&path, error))?;
        }
    }
    if plan.fixture.coverage.is_some() {
        crate::running::coverage::create_folders(plan.system.nodes(), &folder)?;
    }
    Ok(folder)
}
