//! Drafts a plan for manifests: `assize new system NAME --from k8s/`.
//!
//! The workloads are described as services of Compose, so that one set of rules guesses what each is for.

use std::path::Path;

use plan::toml_text::{list, string};
use serde_json::{Map, Value, json};

use super::manifests::Manifests;
use super::object::{WorkloadKind, items, name_of, selects, text};
use super::pod::Pod;
use super::relocation::RunLimits;
use super::selection::SERVICE_SUFFIX;
use super::workload::Workload;
use crate::compose::{ServiceGuess, guess_services, relative};

const HEAD: &str = "# Drafted from manifests. Check the lines with `TODO`, then run it with `--context NAME`.\n";
const SETTINGS: &str = "
[kubernetes]
# context = \"NAME\"
# `kill`, `pause` and network faults need an agent with rights over the cluster's machines:
# agent = true
";
/// The time for a pod to go, and for its successor to pass its gate and start, beside its hooks and probes.
const REPLACEMENT_SECONDS: u64 = 11;
const RECOVERY_SECONDS: u64 = 10;
/// More dependencies than this make a first run too long.
const MAX_DELETED_DEPENDENCIES: usize = 2;

/// The text of a plan called `name` for the manifests at `path`, to be written into `folder`.
///
/// # Errors
/// If the manifests cannot be read, or have no workload.
pub fn draft_plan(name: &str, path: &Path, folder: &Path) -> Result<String, String> {
    let absolute = |path| std::path::absolute(path).map_err(|error| base::io_error::at(path, error).to_string());
    let written = relative(&absolute(path)?, &absolute(folder)?).display().to_string();
    draft(name, &Manifests::load(path)?, if written.is_empty() { "." } else { &written })
}

/// Drafts a plan from a JSON list of objects, and relocates them. For fuzzing, which starts no program.
///
/// # Errors
/// As [`draft_plan`].
pub fn draft_from_objects(json: &str) -> Result<String, String> {
    let manifests = Manifests::from_objects(serde_json::from_str(json).map_err(|error| error.to_string())?);
    manifests.relocate("assize", &RunLimits::DEFAULT);
    draft("plan", &manifests, "k8s")
}

fn draft(name: &str, manifests: &Manifests, path: &str) -> Result<String, String> {
    let mut workloads = manifests.workloads();
    workloads.retain(|workload| !workload.replicas.is_empty());
    if workloads.is_empty() {
        return Err("it has no Deployment or StatefulSet; attach to an operator's pods with `system.selector`".into());
    }
    let services = Map::from_iter(workloads.iter().map(|it| (it.name.clone(), as_compose_service(it, manifests))));
    let stateless = workloads.iter().filter(|it| it.kind == WorkloadKind::Deployment).map(|it| it.name.as_str());
    let guess = guess_services(&json!({ "name": "draft", "services": services }), &Vec::from_iter(stateless))?;
    let named = |name: &str| workloads.iter().find(|workload| workload.name == name);
    let front = guess.endpoint.as_ref().and_then(|endpoint| named(&endpoint.service)).unwrap_or(&workloads[0]);
    let behind =
        Vec::from_iter(guess.services.iter().filter(|name| **name != front.name).filter_map(|name| named(name)));
    let pods = Vec::from_iter([front].iter().chain(&behind).map(|workload| workload.name.as_str()));
    let system = format!(
        "{HEAD}name = {}\n\n[system]\nkind = \"kubernetes\"\nmanifests = {}\n\
         # The workloads whose pods faults hit.\npods = {}\n{}",
        string(name),
        string(path),
        list(&pods),
        endpoints(&guess, front, manifests),
    );
    let schedule = load_and_faults(&guess, front, &behind, guess.client.has_leader);
    Ok([system, guess.client.text, SETTINGS.into(), schedule].concat())
}

/// The Services that send traffic to a workload, those with an address of their own first.
fn services_of<'a>(workload: &Workload, manifests: &'a Manifests) -> Vec<&'a Value> {
    let mut services = Vec::from_iter(manifests.of_kind("Service").filter(|it| selects(it, &workload.template)));
    services.sort_by_key(|service| service["spec"]["clusterIP"] == "None");
    services
}

/// The port of the pods to which a port of a Service leads.
fn target_port(workload: &Workload, port: &Value) -> Option<u16> {
    Pod(workload.template.clone()).port(port.get("targetPort").unwrap_or(&port["port"]))
}

fn as_compose_service(workload: &Workload, manifests: &Manifests) -> Value {
    let container = workload.containers().first().unwrap_or(&Value::Null);
    let services = services_of(workload, manifests);
    let own_ports = items(&container["ports"]).iter().filter_map(|port| port["containerPort"].as_u64());
    let served = services.iter().flat_map(|service| items(&service["spec"]["ports"]));
    let served = served.filter_map(|port| target_port(workload, port)).map(u64::from);
    let mut ports = Vec::new();
    for port in own_ports.chain(served).map(|port| port.to_string()) {
        if !ports.contains(&port) {
            ports.push(port);
        }
    }
    let variables =
        items(&container["env"]).iter().map(|it| (text(&it["name"]).to_string(), text(&it["value"]).into()));
    let environment = Map::from_iter(
        variables.filter(|(name, value): &(String, Value)| value != "" || plan::secret::is_secret_name(name)),
    );
    let command = [items(&container["command"]), items(&container["args"])].concat();
    let mut service = json!({ "image": text(&container["image"]), "environment": environment, "command": command });
    let is_public = services.iter().any(|service| is_public(service, manifests));
    service[if is_public { "ports" } else { "expose" }] = ports.into();
    let probe = &container["readinessProbe"]["httpGet"];
    if let Some(port) = Pod(workload.template.clone()).port(&probe["port"]) {
        service["healthcheck"] = json!({ "test": format!("curl http://localhost:{port}{}", text(&probe["path"])) });
    }
    service
}

/// Whether users outside the cluster would reach a Service.
fn is_public(service: &Value, manifests: &Manifests) -> bool {
    let backend = format!("\"name\":\"{}\"", name_of(service));
    let mut entries = manifests.of_kind("Ingress").chain(manifests.of_kind("HTTPRoute"));
    matches!(text(&service["spec"]["type"]), "LoadBalancer" | "NodePort")
        || entries.any(|entry| entry["spec"].to_string().contains(&backend))
}

/// An application gets its load through a Service, and a cluster at each of its members.
fn endpoints(guess: &ServiceGuess, front: &Workload, manifests: &Manifests) -> String {
    let comment = "# Where clients connect: \"web.svc:80\" is a Service, and \"db:5432\" is each pod of a workload.\n";
    let Some(endpoint) = &guess.endpoint else {
        return format!("{comment}# TODO: the manifests name no port for clients.\nendpoints = []\n");
    };
    let through_service = |service: &Value| {
        let ports = items(&service["spec"]["ports"]);
        let port = ports.iter().find(|port| target_port(front, port) == Some(endpoint.port))?;
        let is_usable = guess.is_application && service["spec"]["clusterIP"] != "None";
        is_usable.then(|| format!("{}{SERVICE_SUFFIX}:{}", name_of(service), port["port"]))
    };
    let endpoint = services_of(front, manifests).into_iter().find_map(through_service).unwrap_or(endpoint.to_string());
    format!("{comment}endpoints = {}\n", list(&[endpoint]))
}

/// One pod of a cluster or of each dependency is deleted. Then the front has an eviction and a rollout.
fn load_and_faults(guess: &ServiceGuess, front: &Workload, behind: &[&Workload], has_leader: bool) -> String {
    let mut faults = Vec::new();
    if guess.is_application {
        let dependencies = behind.iter().take(MAX_DELETED_DEPENDENCIES);
        faults.extend(dependencies.map(|workload| ("delete-pod", workload.name.as_str(), *workload, 1)));
    } else {
        faults.push(("delete-pod", if has_leader { "leader" } else { &front.name }, front, 1));
    }
    faults.extend((front.replicas.len() > 1).then_some(("evict", front.name.as_str(), front, 1)));
    faults.push(("rollout", &front.name, front, front.replicas.len() as u64));
    faults.retain(|(_, _, workload, _)| workload.kind != WorkloadKind::SinglePod);
    let mut at = 3;
    let mut entries = String::new();
    for (kind, target, workload, pods) in faults {
        entries += &format!(
            "\n[[faults.at]]\nat = \"{at}s\"\nlasts = \"3s\"\nkind = \"{kind}\"\ntarget = {}\n",
            string(target)
        );
        at += pods * replacement_seconds(workload) + RECOVERY_SECONDS;
    }
    let rate = if guess.is_application { 50 } else { 100 };
    format!(
        "\n[load]\nrate = \"{rate}/s\"\n\n[phases]\nwarmup = \"2s\"\nload = \"{}s\"\n{entries}",
        at + RECOVERY_SECONDS
    )
}

/// An estimate of how long it takes until a pod has gone and its successor is ready.
fn replacement_seconds(workload: &Workload) -> u64 {
    let of_container = |container: &Value| {
        let seconds = |value: &Value, default: u64| value.as_u64().unwrap_or(default).min(600);
        let probes = ["startupProbe", "readinessProbe"].into_iter().filter_map(|probe| container.get(probe));
        let probing: u64 =
            probes.map(|it| seconds(&it["initialDelaySeconds"], 0) + seconds(&it["periodSeconds"], 10)).sum();
        let hook = container["lifecycle"].get("preStop").map_or(0, |hook| seconds(&hook["sleep"]["seconds"], 10));
        probing + hook
    };
    REPLACEMENT_SECONDS + workload.containers().iter().map(of_container).max().unwrap_or(0)
}
