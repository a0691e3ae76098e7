//! `assize explore --har`: makes a plan that replays a recording, from a Compose file or a plan's system.

use std::collections::BTreeSet;
use std::path::Path;

use compose_system::ComposeSystem;
use plan::toml_text::{list, string};
use run::{PlanSource, REGISTRY};

use super::openapi::{self, SearchPlan};
use crate::exit::{CliResult, Exit, usage};

const RUNNING_SERVER: &str = "a recording is never replayed on a running server: its requests might send real mail or \
    payments, and its data would be undone. Give a Compose file or a plan that starts the application";

/// The recording takes the place of these parts of a plan.
const REPLACED: [&str; 6] = ["load", "workload", "objectives", "tests", "tasks", "client"];

pub fn plan(target: &str, files: &[String]) -> CliResult<SearchPlan> {
    if openapi::is_url(target) {
        return Err(usage(RUNNING_SERVER));
    }
    let files: Vec<String> = files.iter().map(|file| full_path(file)).collect::<Result<_, _>>()?;
    let (learnt, recordings): (Vec<_>, Vec<_>) = files.into_iter().partition(|file| file.ends_with(".toml"));
    let origins: Result<Vec<String>, String> = recordings.iter().map(|file| explore::recorded_origin(file)).collect();
    let origins = origins.map_err(|why| Exit::BadData.error(why))?;
    if origins.is_empty() {
        return Err(usage("an API file needs its recording: add `--har FILE.har`"));
    }
    let mut set = Vec::from(["workload.kind", "client.kind"].map(|key| (key.to_string(), string("api"))));
    set.push(("api.har".into(), list(&recordings)));
    set.extend(learnt.iter().map(|file| ("api.file".into(), string(file))));
    if !openapi::is_compose_file(target) {
        let (name, text) = system_of_plan(target)?;
        return Ok(SearchPlan { name, text, set });
    }
    let mut plan = SearchPlan { name: target.into(), text: openapi::for_compose(target)?, set };
    let endpoints = BTreeSet::from_iter(origins.iter().map(|origin| other_endpoint(&plan, origin)));
    if endpoints.len() > 1 {
        return Err(usage(format!(
            "the recordings go to different services ({}); search each apart",
            origins.join(", ")
        )));
    }
    plan.set.extend(endpoints.into_iter().flatten().map(|endpoint| ("system.endpoints".into(), list(&[endpoint]))));
    Ok(plan)
}

/// A plan's paths begin at its own folder.
fn full_path(file: &str) -> CliResult<String> {
    let path = Path::new(file).canonicalize().ok().filter(|path| path.is_file());
    let missing = || Exit::NoInput.error(format!("there is no file `{file}`; `assize run --record` makes a recording"));
    Ok(path.ok_or_else(missing)?.display().to_string())
}

fn system_of_plan(plan: &str) -> CliResult<(String, String)> {
    let (name, text) = crate::run::plan_text(plan)?;
    let mut document = plan::Document::parse(&name, &text).map_err(run::RunError::from)?;
    let is_for_api = document.root().section("client").get::<String>("kind").is_some_and(|kind| kind == "api");
    if is_for_api || !REPLACED.iter().any(|part| document.has(part)) {
        return Ok((name, text));
    }
    REPLACED.iter().for_each(|part| document.remove(part));
    Ok((name, document.effective()))
}

/// The service that publishes the recorded port, if the draft has taken another for the application.
fn other_endpoint(plan: &SearchPlan, origin: &str) -> Option<String> {
    let port: u16 = origin.rsplit(':').next()?.parse().ok()?;
    let source = PlanSource { name: &plan.name, text: &plan.text, set: &plan.set, seed: None };
    let read = REGISTRY.read_plan_with(&source, &|_| Ok(()), &[]).ok()?;
    let system = ComposeSystem::from_deployment(&*read.system.deployment)?;
    let published = system.localhost_ports(&read.settings).into_iter().find(|it| it.port == port && !it.is_udp)?;
    let mut endpoints = system.selection.endpoints.iter();
    let is_endpoint = endpoints.any(|it| it.service == published.service && it.port == published.target);
    (!is_endpoint).then(|| format!("{}:{}", published.service, published.target))
}
