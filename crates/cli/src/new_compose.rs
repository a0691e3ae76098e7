//! `assize new system NAME --from compose.yaml`: drafts a plan for a Compose file.

use std::path::{Path, PathBuf};

use deployments::compose::ComposeProgram;
use run::registry::products::PRODUCTS;
use terminal::exit::{CliError, Exit};

/// Whether `--from` names a Compose file, and not a product.
pub fn is_compose_file(source: &str) -> bool {
    source.ends_with(".yaml") || source.ends_with(".yml") || Path::new(source).is_file()
}

/// The text of the plan `name`, which is to be written to `plan`.
pub fn draft(source: &str, name: &str, plan: &Path) -> Result<String, CliError> {
    let folder = Path::new(".").join(plan.parent().unwrap_or(Path::new("")));
    draft_with(source, |program, file| deployments::compose::draft_plan(program, name, file, &folder))
}

/// Calls `draft` with Compose and the file, and explains what is wrong with either.
pub fn draft_with(
    source: &str,
    draft: impl FnOnce(ComposeProgram, &Path) -> Result<String, String>,
) -> Result<String, CliError> {
    if !Path::new(source).is_file() {
        return Err(Exit::NoInput.error(format!("there is no Compose file `{source}`")));
    }
    let program = ComposeProgram::find()
        .map_err(|missing| Exit::Unavailable.error(format!("{} is missing; {}", missing.what, missing.hint)))?;
    draft(program, Path::new(source))
        .map_err(|reason| Exit::BadData.error(plan::secret::redact(&format!("`{source}` cannot be read: {reason}"))))
}

/// The client scripts of products that a draft names and that are not beside it yet, with their texts.
pub fn missing_scripts(draft: &str, plan: &Path) -> Vec<(PathBuf, &'static str)> {
    let scripts = PRODUCTS.iter().filter_map(|product| {
        let name = format!("{}-client.py", product.name);
        let file = product.files.iter().find(|it| it.name == "client.py")?;
        draft.contains(&format!("\nscript = \"{name}\"")).then(|| (plan.with_file_name(name), file.text))
    });
    scripts.filter(|(path, _)| !path.exists()).collect()
}

/// Prints what the draft took each service for, and what it could not know.
pub fn print_todos(draft: &str, file: &str) {
    deployments::compose::drafted_roles(draft).for_each(|line| println!("{line}"));
    for (number, line) in (1..).zip(draft.lines()) {
        line.strip_prefix("# TODO: ").iter().for_each(|todo| println!("{file}:{number}: {todo}"));
    }
}
