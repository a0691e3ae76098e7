//! `assize new system NAME --from compose.yaml --openapi FILE`: puts a checked workload into the draft.

use std::path::{Path, PathBuf};

use clap::Args;
use import::openapi::{FileBundle, ReferredFile, WorkloadDraft};
use terminal::exit::{CliResult, Exit, usage};

/// The sections of a draft that the workload replaces.
const REPLACED_SECTIONS: [&str; 3] = ["client", "workload", "objectives"];

/// Several times the size of the largest common files, such as GitHub's and Stripe's.
const MAX_FILE_BYTES: u64 = FileBundle::MAX_BYTES as u64;

/// The options of `new` that describe an API.
#[derive(Args, Debug)]
pub struct OpenApiOptions {
    /// With a Compose file: draft requests that find lost writes, from this OpenAPI 3 or Swagger 2 file
    #[arg(long, value_name = "FILE", requires = "from")]
    pub openapi: Option<PathBuf>,
    /// The path in that file that creates the resource, like `/orders`; by default the simplest
    #[arg(long, value_name = "PATH", requires = "openapi")]
    resource: Option<String>,
}

impl OpenApiOptions {
    /// `None` without `--openapi`.
    pub fn draft_workload(&self) -> CliResult<Option<WorkloadDraft>> {
        let Some(file) = &self.openapi else { return Ok(None) };
        if file.starts_with("http:") || file.starts_with("https:") {
            return Err(usage("`--openapi` takes a file; save it first, for example with `curl -o openapi.json`"));
        }
        let name = file.display();
        let bytes = crate::input::read_start(file, MAX_FILE_BYTES + 1)
            .map_err(|error| Exit::NoInput.error(format!("`{name}` cannot be read: {error}")))?;
        check_size(file, bytes.len() as u64)?;
        let text = base::text::decode(&bytes).map_err(|error| error.to_string());
        let workload =
            text.and_then(|text| import::openapi::draft_workload(&bundled(file, &text)?, self.resource.as_deref()));
        workload.map(Some).map_err(|reason| Exit::BadData.error(format!("`{name}` gives no workload: {reason}")))
    }
}

/// Joins the file with those that it refers to, and warns of each that cannot be read.
fn bundled(file: &Path, text: &str) -> Result<String, String> {
    let path = std::path::absolute(file).map_err(|error| error.to_string())?;
    let mut bundle = FileBundle::from_local_file(&path, text)?;
    while let Some(referred) = bundle.next_file() {
        bundle.add(read_referred(referred))?;
    }
    for note in bundle.notes() {
        eprintln!("warning: {note}");
    }
    Ok(bundle.into_text())
}

fn read_referred(file: &ReferredFile) -> Result<String, String> {
    let path = file.local_path().ok_or("it is no local file")?;
    // Opening a pipe would block.
    if path.exists() && !path.is_file() {
        return Err("it is no regular file".into());
    }
    let bytes = crate::input::read_start(&path, MAX_FILE_BYTES);
    bytes.and_then(|bytes| base::text::decode(&bytes)).map_err(|error| error.to_string())
}

fn check_size(file: &Path, bytes: u64) -> CliResult<()> {
    if bytes <= MAX_FILE_BYTES {
        return Ok(());
    }
    let limit = format!("an OpenAPI file may have at most {} MiB", MAX_FILE_BYTES >> 20);
    Err(Exit::BadData.error(format!("`{}` is too large: {limit}; keep only the paths to test", file.display())))
}

/// Replaces the client and the workload of a draft. A comment goes with the line below it.
pub fn with_workload(draft: &str, workload: &WorkloadDraft) -> String {
    let mut replacement = Some(format!("{}\n", workload.sections));
    let mut plan = String::new();
    let mut pending = String::new();
    let mut is_replaced = false;
    for line in draft.split_inclusive('\n') {
        pending.push_str(line);
        if line.starts_with('#') {
            continue;
        }
        if line.starts_with('[') {
            let section = line.trim_start_matches('[').split(['.', ']']).next().unwrap_or_default();
            is_replaced = REPLACED_SECTIONS.contains(&section);
        }
        let lines = std::mem::take(&mut pending);
        plan.extend(if is_replaced { replacement.take() } else { Some(lines) });
    }
    plan + &pending
}
