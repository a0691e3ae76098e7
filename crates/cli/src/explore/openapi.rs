//! `assize explore --openapi`: makes a plan with the workload `api` from a Compose file, from a plan
//! that has only a system, or from a URL.

use std::path::Path;

use plan::Document;
use plan::toml_text::string;
use run::RunError;
use terminal::exit::{CliResult, usage};

use crate::arguments::Setting;
use crate::test_command::is_compose_file;

/// What a draft has beside its system.
const DRAFTED_SECTIONS: [&str; 6] = ["client", "workload", "objectives", "load", "faults", "phases"];

/// The plan of a search.
pub struct SearchPlan {
    pub name: String,
    pub text: String,
    /// These come before the user's own.
    pub set: Vec<Setting>,
}

pub fn is_url(target: &str) -> bool {
    target.starts_with("http://") || target.starts_with("https://")
}

pub fn plan(target: &str, description: &str) -> CliResult<SearchPlan> {
    let mut description = description;
    let (name, text) = if is_url(target) {
        let (origin, path) = split_url(target);
        description = description.strip_prefix(origin).filter(|rest| rest.starts_with('/')).unwrap_or(description);
        ("api".into(), for_running_server(origin, path.trim_end_matches('/')))
    } else if is_compose_file(target) {
        (target.into(), for_compose(target)?)
    } else {
        crate::run::plan_text(target)?
    };
    if is_url(description) {
        return Err(usage("`--openapi` takes a file, or a path that the application serves, like `/openapi.json`"));
    }
    let key = if description.ends_with(".toml") { "api.file" } else { "api.openapi" };
    // A plan's paths begin at its own folder.
    let file = Path::new(description).canonicalize().ok().filter(|file| file.is_file());
    let description = file.map_or(description.into(), |file| file.display().to_string());
    let set = [("workload.kind", "api"), ("client.kind", "api"), (key, &description)];
    Ok(SearchPlan { name, text, set: set.map(|(key, value)| (key.into(), string(value))).into() })
}

fn split_url(url: &str) -> (&str, &str) {
    url.split_at(url.match_indices('/').nth(2).map_or(url.len(), |(index, _)| index))
}

fn for_running_server(origin: &str, base_path: &str) -> String {
    let base_path =
        if base_path.is_empty() { String::new() } else { format!("api.base_path = {}\n", string(base_path)) };
    format!(
        "name = \"api\"\n\
         system = {{ endpoints = [{}], settle = \"0s\" }}\n\
         phases = {{ load = \"1s\", settle = \"0s\" }}\n\
         explore.faults = []\n\
         {base_path}",
        string(origin)
    )
}

pub fn for_compose(file: &str) -> CliResult<String> {
    let draft = crate::new_compose::draft(file, "api", Path::new(file))?;
    let mut document = Document::parse(file, &draft).map_err(RunError::from)?;
    DRAFTED_SECTIONS.iter().for_each(|section| document.remove(section));
    document.set("phases.load", "15s").map_err(RunError::from)?;
    Ok(document.effective())
}
