//! Writes the Compose file that a run starts: the user's project, with every name and address
//! replaced by one of the run's.

use std::collections::{BTreeMap, BTreeSet};

use compose_system::{ComposeProject, ComposeService, ComposeSystem};
use serde_json::{Map, Value, json};

use crate::networks::ProjectNetworks;

/// By service, the entries of its `ports`.
pub(crate) type PublishedPorts = BTreeMap<String, Vec<String>>;

/// Settings of a service that are left out. Labels would make a Traefik or Watchtower that runs on
/// the host adopt the containers.
const DROPPED: [&str; 5] = ["ports", "labels", "label_file", "develop", "env_file"];

/// The file as JSON, which is YAML too. It has the values of secrets, so it is never stored.
/// `prefix` goes before every name.
pub(crate) fn compose_file(
    system: &ComposeSystem,
    project: &ComposeProject,
    prefix: &str,
    networks: &ProjectNetworks,
    published: &PublishedPorts,
) -> String {
    let mut services = Map::new();
    for (index, (name, service)) in project.services.iter().enumerate() {
        let mut spec = service.spec.clone();
        remove(&mut spec, &DROPPED);
        spec["container_name"] = format!("{prefix}{name}").into();
        spec["logging"] = json!({ "driver": "json-file" });
        spec["restart"] = first_restart_policy(system, name, service).into();
        if let Some(deploy) = spec.get_mut("deploy") {
            remove(deploy, &["restart_policy", "labels"]);
        }
        // Image names are stricter than service names.
        rename_built_image(&mut spec, project, &format!("{prefix}image{index}"));
        for (network, address) in networks.addresses.get(name).into_iter().flatten() {
            spec["networks"][network]["ipv4_address"] = address.to_string().into();
            spec["networks"][network]["aliases"] = aliases(project, name, network).into_iter().collect();
        }
        if let Some(ports) = published.get(name) {
            spec["ports"] = json!(ports);
        }
        services.insert(name.clone(), spec);
    }
    let mut file = json!({ "services": services });
    for (name, _) in project.resources("networks") {
        file["networks"][name] = json!({ "external": true, "name": format!("{prefix}{name}") });
    }
    for kind in ["volumes", "secrets", "configs"] {
        for (name, definition) in project.resources(kind) {
            file[kind][name] = definition.clone();
            // Compose then creates it, and names it after the project.
            remove(&mut file[kind][name], &["name", "labels", "external"]);
        }
    }
    escape_dollars(&mut file);
    file.to_string()
}

/// That file with another image for one service.
pub(crate) fn with_image(file: &str, service: &str, image: &str) -> serde_json::Result<String> {
    let mut file: Value = serde_json::from_str(file)?;
    let spec = &mut file["services"][service];
    remove(spec, &["build", "pull_policy"]);
    spec["image"] = image.into();
    Ok(file.to_string())
}

/// Notes on the `external` networks and volumes, which a run never touches.
pub(crate) fn external_notes(project: &ComposeProject) -> Vec<String> {
    let all = project.resources("networks").chain(project.resources("volumes"));
    let external = all.filter(|(_, it)| !matches!(it["external"], Value::Null | Value::Bool(false)));
    external.map(|(name, _)| format!("`{name}` is `external`; the run has a new, empty one in its place")).collect()
}

/// Many services rely on their restart policy to wait for others. `on-failure` allows that, and
/// restarts nothing after a reboot. Nodes get their final policy once they are ready.
fn first_restart_policy(system: &ComposeSystem, name: &str, service: &ComposeService) -> String {
    match service.restart_policy() {
        Some(policy) if policy.starts_with("on-failure") || system.restarts_after_success(name) => policy,
        Some(_) => "on-failure".into(),
        None => "no".into(),
    }
}

/// A build must not move the user's tags. A service that runs the image which another one builds
/// builds it too.
fn rename_built_image(spec: &mut Value, project: &ComposeProject, image: &str) {
    let others = project.services.values().map(|other| &other.spec);
    let same_image = others.filter(|other| spec["image"].is_string() && other["image"] == spec["image"]);
    let build = [&*spec].into_iter().chain(same_image).map(|spec| spec["build"].clone()).find(Value::is_object);
    if let Some(mut build) = build {
        remove(&mut build, &["tags", "cache_to"]);
        remove(spec, &["pull_policy"]);
        (spec["build"], spec["image"]) = (build, image.into());
    }
}

/// A run renames containers and networks. These aliases keep their usual names, and `NAME.NETWORK`.
fn aliases(project: &ComposeProject, service: &str, network: &str) -> BTreeSet<String> {
    let suffix = project.network_name(network);
    let names = project.names_in_network(service, network).into_iter();
    names.flat_map(|name| [name.to_string(), format!("{name}.{suffix}")]).collect()
}

fn remove(settings: &mut Value, keys: &[&str]) {
    if let Some(settings) = settings.as_object_mut() {
        settings.retain(|key, _| !keys.contains(&key.as_str()));
    }
}

/// Escapes `$`, because Compose interpolates the file again.
fn escape_dollars(value: &mut Value) {
    match value {
        Value::String(text) => *text = text.replace('$', "$$"),
        Value::Array(items) => items.iter_mut().for_each(escape_dollars),
        Value::Object(fields) => fields.values_mut().for_each(escape_dollars),
        _ => {}
    }
}
