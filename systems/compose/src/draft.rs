//! Drafts a plan for a Compose file: `assize new system NAME --from compose.yaml`.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use plan::toml_text::{list, string};

use self::shape::Shape;
use crate::isolation::violations;
use crate::program::ComposeProgram;
use crate::project::ComposeProject;
use crate::selection::ServiceEndpoint;
use crate::source::ComposeSource;

mod shape;

const HEAD: &str = "# Drafted from a Compose file. Check the lines with `TODO`, then try it with `assize try`.\n";
const APPLICATION: &str = include_str!("../templates/application.toml");
const OTHER_PRODUCT: &str = include_str!("../templates/http.toml");
const REGISTERS: &str = include_str!("../templates/registers.toml");
/// Each fault lasts 3 s, and then the system has time to recover.
const SECONDS_PER_FAULT: usize = 7;
/// More dependencies than this make a first run too long.
const MAX_BROKEN_DEPENDENCIES: usize = 4;

/// The text of a plan called `name`, to be written into `folder`.
///
/// # Errors
/// If Compose refuses the file.
pub fn draft_plan(program: ComposeProgram, name: &str, file: &Path, folder: &Path) -> Result<String, String> {
    let absolute = |path: &Path| std::path::absolute(path).map_err(|error| base::io_error::at(path, error).to_string());
    let file = absolute(file)?;
    // Include the override file, as `docker compose up` does.
    let extension = file.extension().unwrap_or_default().display();
    let overrides = Some(file.with_extension(format!("override.{extension}"))).filter(|file| file.is_file());
    let files = [file.clone()].into_iter().chain(overrides).collect();
    let project = ComposeSource { program, files, ..ComposeSource::default() }.load()?;
    Ok(draft(name, project, &absolute(folder)?))
}

/// Drafts a plan from the output of `docker compose config`. For fuzzing, which starts no program.
#[doc(hidden)]
pub fn draft_from_config(config: &str) -> Result<String, String> {
    let project = ComposeProject::from_config(ComposeSource::default(), &crate::yaml::parse(config)?)?;
    Ok(draft("plan", project, Path::new("/")))
}

pub(crate) fn draft(name: &str, mut project: ComposeProject, folder: &Path) -> String {
    let files: Vec<String> =
        project.source.files.iter().map(|file| relative(file, folder).display().to_string()).collect();
    let file = if let [file] = &files[..] { string(file) } else { list(&files) };
    let head = format!("{HEAD}name = {}\n\n[system]\nkind = \"compose\"\nfile = {file}\n", string(name));
    let skip = skip_refused(&mut project);
    let shape = Shape::of(&project);
    let client = client(&project, &shape);
    let has_leader = client.lines().any(|line| line.starts_with("leader"));
    [head, skip, services(&project, &shape), client, load_and_faults(&project, &shape, has_leader)].concat()
}

/// The settings `services`, `endpoints`, `jobs` and `keep_restart_policy`.
fn services(project: &ComposeProject, shape: &Shape) -> String {
    let is_node = |name: &String| shape.services.contains(name) || shape.endpoints.iter().any(|it| it.service == *name);
    let is_undisturbed = |name: &&String| !is_node(&project.network_owner(name).into()) && !shape.jobs.contains(name);
    let undisturbed = Vec::from_iter(project.services.keys().filter(is_undisturbed).cloned());
    let mut lines = vec!["# The nodes, which faults hit.".to_string()];
    if !undisturbed.is_empty() {
        lines.push(format!("# These run undisturbed: {}.", undisturbed.join(", ").replace(char::is_control, " ")));
    }
    lines.push(format!("services = {}", list(&shape.services)));
    lines.push("# Where clients connect, as \"service:port\" with the port inside the container.".into());
    if shape.lacks_port || shape.endpoints.is_empty() {
        lines.push("# TODO: the Compose file names no port for clients; write the right one into `endpoints`.".into());
    }
    lines.push(format!("endpoints = {}", list(&Vec::from_iter(shape.endpoints.iter().map(ToString::to_string)))));
    if !shape.jobs.is_empty() {
        lines.push("# These run once, and must succeed before the load begins.".into());
        lines.push(format!("jobs = {}", list(&shape.jobs)));
    }
    let has_policy = project.services.iter().any(|(name, it)| is_node(name) && it.restart_policy().is_some());
    if shape.is_application && has_policy {
        lines.push("# A node that exits is started again, as in production.\nkeep_restart_policy = true".into());
    }
    lines.join("\n") + "\n"
}

/// The probes, `[client]`, `[workload]` and `[objectives]`.
fn client(project: &ComposeProject, shape: &Shape) -> String {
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
    let is_alone = shape.endpoints.len() == 1;
    let lines = template.lines().filter(|line| !(is_alone && line.starts_with("leader = \"docker")));
    let path = shape.endpoints.first().and_then(|endpoint| healthcheck_path(project, endpoint));
    let request = string(&format!("GET {}", path.unwrap_or("/")));
    lines.map(|line| line.replace("REQUEST", &request).replace("LOGIN ", &login) + "\n").collect::<String>() + registers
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
/// first with a volume also gets slow and loses its connections.
fn load_and_faults(project: &ComposeProject, shape: &Shape, has_leader: bool) -> String {
    let fault = |kind: &str, target: &str| format!("kind = \"{kind}\"\ntarget = {}\n", string(target));
    let mut faults = Vec::new();
    if shape.is_application {
        faults.extend(shape.services.iter().take(MAX_BROKEN_DEPENDENCIES).map(|service| fault("kill", service)));
        let has_volume = |name: &&String| project.services.get(*name).is_some_and(|it| it.spec["volumes"].is_array());
        let first = shape.services.iter().find(has_volume).unwrap_or(&shape.services[0]);
        let port = shape::port_of(project, first).map(|port| format!("port = {port}\n"));
        let link = port.or(shape.endpoints.first().map(|it| format!("from = {}\n", string(&it.service))));
        // Without a real workload, the link may have no traffic.
        faults.extend(link.map(|link| fault("delay", first) + &link + "delay = \"300ms\"\noptional = true\n"));
        faults.push(fault("reset", first) + "optional = true\n");
    } else {
        let target = if has_leader { "leader" } else { "random" };
        faults.extend([fault("kill", target), fault("pause", "random")]);
        faults.extend((shape.services.len() > 1).then(|| fault("partition", target)));
    }
    let (rate, seconds) = (if shape.is_application { 20 } else { 100 }, 2 + SECONDS_PER_FAULT * faults.len());
    let load = format!("\n[load]\nrate = \"{rate}/s\"\n\n[phases]\nwarmup = \"2s\"\nload = \"{seconds}s\"\n");
    let entry = |(index, fault)| {
        format!("\n[[faults.at]]\nat = \"{}s\"\nlasts = \"3s\"\n{fault}", 2 + SECONDS_PER_FAULT * index)
    };
    load + &String::from_iter(faults.into_iter().enumerate().map(entry))
}

/// Removes the services that a run would refuse, and returns the setting `skip`. If that would
/// leave none, the run explains what to change.
fn skip_refused(project: &mut ComposeProject) -> String {
    let all_violations =
        project.services.values().map(|service| (service.written_as.clone(), violations(project, service)));
    let refused: BTreeMap<_, _> = all_violations.filter(|(_, reasons)| !reasons.is_empty()).collect();
    let explain = |(name, reasons): (&String, &Vec<String>)| {
        format!("# `{name}` {}.", reasons.join(", and ")).replace(char::is_control, " ") + "\n"
    };
    let comments: String = refused.iter().map(explain).collect();
    if refused.is_empty() {
        return comments;
    }
    if project.services.values().all(|service| refused.contains_key(&service.written_as)) {
        return comments
            + "# A run refuses that, because it touches only what it creates. Change it in a second `file`.\n";
    }
    project.services.retain(|_, service| !refused.contains_key(&service.written_as));
    format!("{comments}skip = {}\n", list(&Vec::from_iter(refused.into_keys())))
}

/// The path of a file from a folder, unless they have only the root in common.
fn relative(file: &Path, folder: &Path) -> PathBuf {
    let from = |(depth, ancestor): (usize, &Path)| {
        let rest = file.strip_prefix(ancestor).ok().filter(|_| ancestor.parent().is_some())?;
        Some(PathBuf::from("../".repeat(depth)).join(rest))
    };
    let folder = folder.canonicalize().unwrap_or_else(|_| folder.to_path_buf());
    folder.ancestors().enumerate().find_map(from).unwrap_or_else(|| file.to_path_buf())
}
