//! Writes the Compose file that a run starts: the user's project, with every name and address
//! replaced by one of the run's.

use std::collections::{BTreeMap, BTreeSet};

use deployments::compose::{ComposeProject, ComposeService, ComposeSystem};
use serde_json::{Map, Value, json};

use crate::compose::networks::ProjectNetworks;

/// By service, the entries of its `ports`.
pub(crate) type PublishedPorts = BTreeMap<String, Vec<String>>;

/// Settings of a service that are left out. Labels would make a Traefik or Watchtower that runs on
/// the host adopt the containers.
const DROPPED: [&str; 5] = ["ports", "labels", "label_file", "develop", "env_file"];

/// The file, which has the values of secrets and so is never stored. `prefix` goes before every name.
pub(crate) fn compose_file(
    system: &ComposeSystem,
    project: &ComposeProject,
    prefix: &str,
    networks: &ProjectNetworks,
    published: &PublishedPorts,
) -> Value {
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
        for (network, address) in networks.addresses.get(name).into_iter().flatten() {
            spec["networks"][network]["ipv4_address"] = address.to_string().into();
            spec["networks"][network]["aliases"] = aliases(project, name, network).into_iter().collect();
        }
        if let Some(ports) = published.get(name) {
            spec["ports"] = json!(ports);
        }
        services.insert(name.clone(), spec);
        if let Some(build) = project.image_build(name) {
            // Image names are stricter than service names.
            let image = format!("{prefix}image{index}");
            rename_in_hooks(&mut services[name], &image);
            build.add_to(&mut services, name, &image, &format!("{prefix}base"));
        }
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
    file
}

/// Makes each service send the lookups of outside names to its gateway, where the egress filter
/// sees them. The engine would otherwise send some from its own network, past the filter.
pub(crate) fn add_name_servers(file: &mut Value, networks: &ProjectNetworks) {
    for (service, gateway) in &networks.default_gateways {
        let setting = &mut file["services"][service]["dns"];
        let mut servers = match setting.take() {
            Value::Array(servers) => servers,
            Value::Null => Vec::new(),
            server => vec![server],
        };
        servers.push(gateway.to_string().into());
        *setting = servers.into();
    }
}

/// A file as JSON, which is YAML too.
pub(crate) fn to_text(file: &Value) -> String {
    let mut file = file.clone();
    escape_dollars(&mut file);
    file.to_string()
}

/// A run's file for an upgrade of one service. Compose must then not build, pull or wait for anything.
pub(crate) fn with_image(file: &Value, service: &str, image: &str) -> Value {
    let mut file = file.clone();
    for spec in file["services"].as_object_mut().into_iter().flat_map(Map::values_mut) {
        remove(spec, &["build", "depends_on"]);
        spec["pull_policy"] = "never".into();
    }
    let spec = &mut file["services"][service];
    rename_in_hooks(spec, image);
    spec["image"] = image.into();
    file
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

/// Gives another image to the `pre_start` hooks that run in that of their service.
fn rename_in_hooks(spec: &mut Value, image: &str) {
    let own = spec["image"].clone();
    let hooks = spec.get_mut("pre_start").and_then(Value::as_array_mut).into_iter().flatten();
    hooks.filter(|hook| hook["image"] == own).for_each(|hook| hook["image"] = image.into());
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
