//! `assize explore --har`: makes a plan that replays a recording, from a Compose file or a plan's system.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use base::NodeId;
use deployments::compose::{ComposeSystem, PublishedPort};
use explore::RecordedOrigin;
use plan::toml_text::{list, string};
use run::{PlanSource, REGISTRY, RunPlan};
use runner::folder::rfc3339;
use terminal::exit::{CliResult, Exit, usage};

use super::openapi::{self, SearchPlan};

const RUNNING_SERVER: &str = "a recording is never replayed on a running server: its requests might send real mail or \
    payments, and its data would be undone. Give a Compose file or a plan that starts the application";

/// The recording takes the place of these parts of a plan.
const REPLACED: [&str; 6] = ["load", "workload", "objectives", "tests", "tasks", "client"];

pub fn refuse_running_server(target: &str) -> CliResult<()> {
    if openapi::is_url(target) { Err(usage(RUNNING_SERVER)) } else { Ok(()) }
}

/// With `earlier`, the folder of a search that goes on, the plan has routes and a date only if that one has.
pub fn plan(target: &str, files: &[String], earlier: Option<&Path>) -> CliResult<SearchPlan> {
    refuse_running_server(target)?;
    let files: Vec<String> = files.iter().map(|file| full_path(file)).collect::<Result<_, _>>()?;
    let (learnt, recordings): (Vec<_>, Vec<_>) = files.into_iter().partition(|file| file.ends_with(".toml"));
    let origins = explore::recorded_origins(&recordings).map_err(|why| Exit::BadData.error(why))?;
    if origins.is_empty() {
        return Err(usage("an API file needs its recording: add `--har FILE.har`"));
    }
    let mut set = Vec::from(["workload.kind", "client.kind"].map(|key| (key.to_string(), string("api"))));
    set.push(("api.har".into(), list(&recordings)));
    set.extend(learnt.iter().map(|file| ("api.file".into(), string(file))));
    // The run starts that server itself, so its certificate needs no check.
    set.extend(origins[0].has_tls.then(|| ("client.insecure".into(), "true".into())));
    let is_draft = crate::test_command::is_compose_file(target);
    let (name, text) = if is_draft { (target.into(), openapi::for_compose(target)?) } else { system_of_plan(target)? };
    let source = PlanSource { name: &name, text: &text, set: &set, seed: None };
    // The search reports what is wrong with the plan.
    if let Ok(read) = REGISTRY.read_plan_with(&source, &|_| Ok(()), &[]) {
        let earlier_plan = earlier.and_then(|folder| std::fs::read_to_string(folder.join("search.toml")).ok());
        // A date that the user has typed, such as that of a booking, must still lie ahead.
        let has_date = |text: &str| REGISTRY.parse_document(&name, text).is_ok_and(|it| it.has("virtual.date"));
        if !has_date(&text) && earlier_plan.as_deref().is_none_or(has_date) {
            let start = explore::recorded_start(&recordings[0]);
            set.extend(start.map(|seconds| ("virtual.date".into(), string(&rfc3339(seconds)))));
        }
        let routes =
            if earlier_plan.is_none_or(|text| text.contains("routes = ")) { routes(&read, &origins) } else { None };
        let replayed = if routes.is_some() { &origins[..] } else { &origins[..1] };
        if is_draft {
            set.extend(other_endpoints(&read, replayed).map(|it| ("system.endpoints".into(), list(&it))));
        }
        set.extend(routes.map(|routes| ("client.routes".into(), routes)));
    }
    Ok(SearchPlan { name, text, set })
}

/// A plan's paths begin at its own folder.
pub fn full_path(file: &str) -> CliResult<String> {
    let path = Path::new(file).canonicalize().ok().filter(|path| path.is_file());
    let missing = || Exit::NoInput.error(format!("there is no file `{file}`; `assize run --record` makes a recording"));
    Ok(path.ok_or_else(missing)?.display().to_string())
}

fn system_of_plan(plan: &str) -> CliResult<(String, String)> {
    let (name, text) = crate::run::plan_text(plan)?;
    let mut document = REGISTRY.parse_document(&name, &text).map_err(run::RunError::from)?;
    let is_for_api = document.root().section("client").get::<String>("kind").is_some_and(|kind| kind == "api");
    if is_for_api || !REPLACED.iter().any(|part| document.has(part)) {
        return Ok((name, text));
    }
    REPLACED.iter().for_each(|part| document.remove(part));
    Ok((name, document.effective()))
}

/// The endpoints, if the draft's will not do. Each recorded service must be a node, so that its calls can be held.
fn other_endpoints(plan: &RunPlan, origins: &[RecordedOrigin]) -> Option<Vec<String>> {
    let selection = &ComposeSystem::from_deployment(&*plan.system.deployment)?.selection;
    let drafted = Vec::from_iter(selection.endpoints.iter().map(|it| format!("{}:{}", it.service, it.port)));
    let name = |port: &PublishedPort| format!("{}:{}", port.service, port.target);
    let mut recorded = Vec::from_iter(origins.iter().filter_map(|origin| published_port(plan, origin)));
    if recorded.iter().any(|port| drafted.contains(&name(port))) {
        recorded.retain(|port| drafted.contains(&name(port)) || !selection.nodes.contains(&port.service));
    }
    let mut services = BTreeSet::new();
    let needed = Vec::from_iter(recorded.iter().filter(|port| services.insert(&port.service)).map(name));
    needed.iter().any(|endpoint| !drafted.contains(endpoint)).then_some(needed)
}

/// The value of `client.routes`; `None` if the recordings go to only one origin of the system.
fn routes(plan: &RunPlan, origins: &[RecordedOrigin]) -> Option<String> {
    let target = |origin: &RecordedOrigin| match published_port(plan, origin) {
        Some(published) => Some(format!("{}:{}", published.ip, published.port)),
        None => serving_node(plan, origin),
    };
    let routes = BTreeMap::from_iter(origins.iter().filter_map(|origin| Some((origin.host.clone(), target(origin)?))));
    let targets = BTreeSet::from_iter(origins.iter().filter(|it| it.is_main).map(target));
    let has_further_origin = origins.iter().any(|origin| !origin.is_main && routes.contains_key(&origin.host));
    let pairs = Vec::from_iter(routes.into_iter().map(|(host, target)| list(&[host, target])));
    (has_further_origin || targets.len() > 1).then(|| format!("[{}]", pairs.join(", ")))
}

/// Our recorder names the service. In other files the port does, unless the host is somebody else's.
pub fn published_port(plan: &RunPlan, origin: &RecordedOrigin) -> Option<PublishedPort> {
    let system = ComposeSystem::from_deployment(&*plan.system.deployment)?;
    let is_meant = |it: &PublishedPort| match origin.service.as_str() {
        "" => it.port == origin.port && (origin.is_local || origin.host.split(':').next() == Some(&it.service)),
        service => service == format!("{}:{}", it.service, it.target),
    };
    system.localhost_ports(&plan.settings).into_iter().find(|it| !it.is_udp && is_meant(it))
}

fn serving_node(plan: &RunPlan, origin: &RecordedOrigin) -> Option<String> {
    let info = plan.system.info();
    let name = |node: NodeId| info.node_names.get(node.index()).cloned().unwrap_or_else(|| node.to_string());
    NodeId::all(info.serving_nodes()).map(name).find(|name| origin.service.split(':').next() == Some(name))
}
