//! Drafts a plan for manifests: for `assize new system NAME --from k8s/`, and for commands that get
//! manifests in place of a plan.

use std::path::Path;

use deployments::kubernetes::{draft_plan, has_manifests};
use terminal::exit::{CliError, Exit};

/// It names no file, so paths count from the current folder.
const SOURCE_NAME: &str = "(draft)";

/// Whether an argument is a file or a folder of manifests. A built-in plan comes before a folder of its
/// name, unless that is written as a path.
pub fn names_manifests(argument: &str) -> bool {
    let path = Path::new(argument);
    let is_plan = path.join("plan.toml").exists() || run::registry::plans::find_text(argument).is_some();
    !is_plan && has_manifests(path)
}

/// The text of the plan `name`, which is to be written to `plan`.
pub fn draft(source: &str, name: &str, plan: &Path) -> Result<String, CliError> {
    let folder = Path::new(".").join(plan.parent().unwrap_or(Path::new("")));
    draft_plan(name, Path::new(source), &folder).map_err(|reason| Exit::BadData.error(unreadable(source, &reason)))
}

/// Name and text of a plan for manifests, which has the name of their file or folder.
pub fn unsaved_draft(source: &str) -> Result<(String, String), String> {
    let path = Path::new(source).canonicalize().unwrap_or_default();
    let name = path.file_stem().unwrap_or_default().to_string_lossy();
    let text = draft_plan(&name, Path::new(source), Path::new(".")).map_err(|reason| unreadable(source, &reason))?;
    Ok((SOURCE_NAME.into(), text))
}

fn unreadable(source: &str, reason: &str) -> String {
    format!("the manifests `{source}` cannot be used: {reason}")
}
