//! Drafts a plan for a Compose file: `assize new system NAME --from compose.yaml`.
//!
//! - `facts`: what the files say about a service, from its `command`, `build_stage`, `ports`,
//!   `references` to others, and the table of `images`.
//! - `role`: what the service is for.
//! - `shape`: whether the project is a cluster, or an application with a `front_door`.
//! - `nodes`: the settings that follow.

use std::path::{Path, PathBuf};

use plan::toml_text::{list, string};

pub(crate) use self::command::joined;
pub(crate) use self::databases::known_databases;
pub(crate) use self::facts::host_names;
use self::nodes::DraftedNodes;
pub use self::nodes::drafted_roles;
use self::role::Role;
use self::shape::Shape;
use crate::compose::program::ComposeProgram;
use crate::compose::project::ComposeProject;
use crate::compose::selection::ServiceEndpoint;
use crate::compose::source::{ComposeSource, with_override};

mod build_stage;
mod command;
mod databases;
mod facts;
mod front_door;
mod images;
mod nodes;
mod ports;
mod profiles;
mod references;
mod role;
mod shape;
#[cfg(test)]
mod tests;

const HEAD: &str = "# Drafted from a Compose file. Check the lines with `TODO`, then try it with `assize try`.\n";
const APPLICATION: &str = include_str!("../../templates/application.toml");
const OTHER_PRODUCT: &str = include_str!("../../templates/http.toml");
const REGISTERS: &str = include_str!("../../templates/registers.toml");
/// Each fault lasts 3 s, and then the system has time to recover.
const SECONDS_PER_FAULT: usize = 7;
/// More dependencies than this make a first run too long.
const MAX_BROKEN_DEPENDENCIES: usize = 4;

/// The text of a plan called `name`, to be written into `folder`.
///
/// # Errors
/// If Compose refuses the file.
pub fn draft_plan(program: ComposeProgram, name: &str, file: &Path, folder: &Path) -> Result<String, String> {
    Ok(draft(name, load(program, file)?, &absolute(folder)?))
}

/// The section `[system]` of a plan that has only test commands.
///
/// # Errors
/// If Compose refuses the file.
pub fn draft_system(program: ComposeProgram, file: &Path) -> Result<String, String> {
    Ok(system_for_tests(&load(program, file)?))
}

fn system_for_tests(project: &ComposeProject) -> String {
    let files = Vec::from_iter(project.source.files.iter().map(|file| file.display().to_string()));
    let nodes = DraftedNodes::for_tests(project);
    let client = client(project, &nodes.shape, Platform::Compose);
    let probes = client.text.split("[client]").next().unwrap_or_default();
    format!("[system]\nkind = \"compose\"\nfile = {}\n{}{probes}", list(&files), nodes.settings())
}

fn absolute(path: &Path) -> Result<PathBuf, String> {
    std::path::absolute(path).map_err(|error| base::io_error::at(path, error).to_string())
}

fn load(program: ComposeProgram, file: &Path) -> Result<ComposeProject, String> {
    let files = with_override(absolute(file)?);
    profiles::load_with_application(&ComposeSource { program, files, ..ComposeSource::default() })
}

/// Drafts a plan from the output of `docker compose config`. For fuzzing, which starts no program.
pub fn draft_from_config(config: &str) -> Result<String, String> {
    let project = ComposeProject::from_config(ComposeSource::default(), &crate::compose::yaml::parse(config)?)?;
    system_for_tests(&project);
    Ok(draft("plan", project, Path::new("/")))
}

/// What a draft takes services for, to a caller that writes the plan itself.
pub(crate) struct ServiceGuess {
    /// Where the load goes.
    pub endpoint: Option<ServiceEndpoint>,
    /// Whether that is the front door of an application, and not a member of a cluster.
    pub is_application: bool,
    /// The services that faults hit, the most important first.
    pub services: Vec<String>,
    /// It needs no Docker.
    pub client: DraftedClient,
}

/// The probes, `[client]`, `[workload]` and `[objectives]` of a draft.
pub(crate) struct DraftedClient {
    pub text: String,
    /// Whether it has a probe for the leader.
    pub has_leader: bool,
}

/// Guesses about services in the format of `docker compose config`. An endpoint that is `stateless`
/// and no known store is taken for an application.
pub(crate) fn guess_services(config: &serde_json::Value, stateless: &[&str]) -> Result<ServiceGuess, String> {
    let project = ComposeProject::from_config(ComposeSource::default(), config)?;
    let mut shape = DraftedNodes::new(&project).shape;
    let endpoint = shape.endpoints.first().cloned();
    let is_store = shape.product.is_some_and(|product| product.is_store());
    shape.is_application |= !is_store && endpoint.as_ref().is_some_and(|it| stateless.contains(&it.service.as_str()));
    let client = client(&project, &shape, Platform::Kubernetes);
    Ok(ServiceGuess { endpoint, is_application: shape.is_application, services: shape.services, client })
}

pub(crate) fn draft(name: &str, project: ComposeProject, folder: &Path) -> String {
    let files: Vec<String> =
        project.source.files.iter().map(|file| relative(file, folder).display().to_string()).collect();
    let file = if let [file] = &files[..] { string(file) } else { list(&files) };
    let nodes = DraftedNodes::new(&project);
    let roles = nodes.roles();
    let head = format!("{HEAD}name = {}\n\n{roles}\n[system]\nkind = \"compose\"\nfile = {file}\n", string(name));
    let client = client(&project, &nodes.shape, Platform::Compose);
    [head, nodes.settings(), client.text, load_and_faults(&nodes, client.has_leader)].concat()
}

/// Where the plan of a draft runs.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Platform {
    Compose,
    Kubernetes,
}

/// The lines of a template that apply. A line may begin with the mark of a condition.
fn applicable_lines(template: &str, platform: Platform, is_alone: bool) -> impl Iterator<Item = &str> {
    let conditions = [
        ("COMPOSE ", platform == Platform::Compose),
        ("COMPOSE-CLUSTER ", platform == Platform::Compose && !is_alone),
        ("KUBERNETES ", platform == Platform::Kubernetes),
    ];
    template.lines().filter_map(move |line| {
        let marked = conditions.iter().find_map(|(mark, applies)| Some((line.strip_prefix(mark)?, *applies)));
        let (text, applies) = marked.unwrap_or((line, true));
        applies.then_some(text)
    })
}

fn client(project: &ComposeProject, shape: &Shape, platform: Platform) -> DraftedClient {
    let template = match shape.product.map(|product| product.template) {
        _ if shape.is_application => APPLICATION,
        None | Some("") => OTHER_PRODUCT,
        Some(template) => template,
    };
    // The variables of PostgreSQL's images.
    let service = shape.endpoints.first().map(|endpoint| &project.services[&endpoint.service]);
    let variable = |name: &str| {
        let value = |prefix| service?.spec["environment"].get(format!("{prefix}_{name}"));
        value("POSTGRES").or(value("POSTGRESQL"))
    };
    let text = |names: [&str; 2]| names.into_iter().find_map(|name| variable(name)?.as_str());
    let (usual_user, usual_database) = match shape.product.map(|product| product.port) {
        Some(26257) => ("root", Some("defaultdb")),
        Some(5433) => ("yugabyte", None),
        _ => ("postgres", None),
    };
    let user = text(["USER", "USERNAME"]).unwrap_or(usual_user);
    let database = text(["DB", "DATABASE"]).or(usual_database).unwrap_or(user);
    let password = match variable("PASSWORD").or(variable("PASSWORD_FILE")) {
        Some(_) => "# TODO: put the password into the variable POSTGRES_PASSWORD.\n",
        None => "# ",
    };
    let login = format!("user = {}\ndatabase = {}\n{password}", string(user), string(database));
    let registers = if template.contains("[workload]") { "" } else { REGISTERS };
    let lines = Vec::from_iter(applicable_lines(template, platform, shape.endpoints.len() == 1));
    let path = shape.endpoints.first().and_then(|endpoint| healthcheck_path(project, endpoint));
    let request = string(&format!("GET {}", path.unwrap_or("/")));
    let filled = lines.iter().map(|line| line.replace("REQUEST", &request).replace("LOGIN ", &login) + "\n");
    DraftedClient {
        text: String::from_iter(filled) + registers,
        has_leader: lines.iter().any(|line| line.starts_with("leader =")),
    }
}

/// The path that a service's healthcheck requests from the endpoint's port. Its query may have a secret.
fn healthcheck_path<'a>(project: &'a ComposeProject, endpoint: &ServiceEndpoint) -> Option<&'a str> {
    let test = &project.services[&endpoint.service].spec["healthcheck"]["test"];
    let texts = test.as_array().into_iter().flatten().chain([test]).filter_map(|part| part.as_str());
    texts.flat_map(|text| text.split(|c: char| c.is_whitespace() || "'\"`|&;>?".contains(c))).find_map(|word| {
        let url = word.trim_start_matches("http://");
        let (authority, path) = url.split_at(url.find('/')?);
        let (host, port) = authority.split_once(':').unwrap_or((authority, "80"));
        let is_own = ["localhost", "127.0.0.1", "0.0.0.0", &endpoint.service].contains(&host);
        (is_own && port.parse() == Ok(endpoint.port) && !path.contains(['$', '{', '\\'])).then_some(path)
    })
}

/// A cluster is killed, paused and partitioned. Each dependency of an application is killed, and the
/// first also gets slow and loses its connections.
fn load_and_faults(nodes: &DraftedNodes<'_>, has_leader: bool) -> String {
    let shape = &nodes.shape;
    let fault = |kind: &str, target: &str| format!("kind = \"{kind}\"\ntarget = {}\n", string(target));
    let mut faults = Vec::new();
    if shape.is_application {
        faults.extend(killed_dependencies(nodes).iter().map(|service| fault("kill", service)));
        let first = &shape.services[0];
        let port = nodes.find(first).and_then(|it| it.facts.port).map(|port| format!("port = {}\n", port.number));
        let caller = shape.endpoints.iter().find(|endpoint| endpoint.service != *first);
        let link = port.or(caller.map(|it| format!("from = {}\n", string(&it.service))));
        // Without a real workload, the link may have no traffic.
        faults.extend(link.map(|link| fault("delay", first) + &link + "delay = \"300ms\"\noptional = true\n"));
        faults.push(fault("reset", first) + "optional = true\n");
    } else {
        let target = if has_leader { "leader" } else { "random" };
        faults.extend([fault("kill", target), fault("pause", "random")]);
        faults.extend((shape.services.len() > 1).then(|| fault("partition", target)));
    }
    let rate = if shape.is_application { 20 } else { 100 };
    let seconds = 2 + SECONDS_PER_FAULT * faults.len();
    let load = format!("\n[load]\nrate = \"{rate}/s\"\n\n[phases]\nwarmup = \"2s\"\nload = \"{seconds}s\"\n");
    let entry = |(index, fault)| {
        format!("\n[[faults.at]]\nat = \"{}s\"\nlasts = \"3s\"\n{fault}", 2 + SECONDS_PER_FAULT * index)
    };
    load + &String::from_iter(faults.into_iter().enumerate().map(entry))
}

/// The first dependencies, and a worker even if many stores come before it.
fn killed_dependencies<'a>(nodes: &'a DraftedNodes<'_>) -> Vec<&'a String> {
    let services = &nodes.shape.services;
    let is_worker = |name: &&String| nodes.find(name).is_some_and(|it| it.role_behind(&nodes.all) == Role::Worker);
    let mut killed = Vec::from_iter(services.iter().take(MAX_BROKEN_DEPENDENCIES));
    let worker = services.iter().find(is_worker).filter(|worker| !killed.contains(worker));
    killed.extend(worker);
    killed
}

/// The path of a file from a folder, unless they have only the root in common.
pub(crate) fn relative(file: &Path, folder: &Path) -> PathBuf {
    let from = |(depth, ancestor): (usize, &Path)| {
        let rest = file.strip_prefix(ancestor).ok().filter(|_| ancestor.parent().is_some())?;
        Some(PathBuf::from("../".repeat(depth)).join(rest))
    };
    let folder = folder.canonicalize().unwrap_or_else(|_| folder.to_path_buf());
    folder.ancestors().enumerate().find_map(from).unwrap_or_else(|| file.to_path_buf())
}
