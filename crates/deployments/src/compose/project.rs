//! A [`ComposeProject`]: the output of `config`, reduced to what a run starts. Each replica becomes
//! a service of its own, so that it has a name and an address that faults can aim at.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use crate::compose::builds::{DeclaredBuild, declared_builds};
use crate::compose::service::{ComposeService, SHARED_NAMESPACES, items, texts};
use crate::compose::source::ComposeSource;

const MAX_REPLICAS: u64 = 255;

/// The services of Compose files, and the resources that they use.
#[derive(Clone, Serialize, Deserialize)]
pub struct ComposeProject {
    /// The files and settings that it was loaded from.
    pub source: ComposeSource,
    /// The services by name. The replicas of `web` are `web-1`, `web-2` and so on.
    pub services: BTreeMap<String, ComposeService>,
    /// The top-level `networks`, `volumes`, `secrets` and `configs` that are in use.
    pub resources: Value,
    /// By the names of the services in the files.
    #[serde(default)]
    pub(crate) builds: BTreeMap<String, DeclaredBuild>,
    /// Compose's warnings about unset variables.
    pub(crate) warnings: Vec<String>,
}

impl ComposeProject {
    pub(crate) fn from_config(source: ComposeSource, config: &Value) -> Result<ComposeProject, String> {
        let declared = config["services"].as_object().cloned().unwrap_or_default();
        if let Some(unknown) = source.skip.iter().find(|name| !declared.contains_key(*name)) {
            return Err(format!("it has no service `{unknown}`, which `system.skip` names"));
        }
        // Compose 1 prints no name, and the services of all profiles. Compose 2 has chosen already.
        let is_active = |spec: &Value| {
            let is_chosen = |profile| source.profiles.iter().any(|chosen| chosen == profile || chosen == "*");
            config["name"].is_string() || items(&spec["profiles"]).is_empty() || texts(&spec["profiles"]).any(is_chosen)
        };
        let folder = source.folder().file_name().unwrap_or_default().to_string_lossy().to_lowercase();
        let folder = folder.replace(|it: char| !it.is_ascii_alphanumeric() && !"-_".contains(it), "");
        let project = config["name"].as_str().unwrap_or(&folder);
        let is_used = |name: &String, spec: &Value| is_active(spec) && !source.skip.contains(name);
        let builds = declared_builds(project, &declared, &is_used);
        let mut services = BTreeMap::new();
        for (name, spec) in declared.iter().filter(|(name, spec)| is_used(name, spec)) {
            for (replica, service) in replicas(project, name, spec)? {
                if (replica != *name && declared.contains_key(&replica)) || replica.starts_with('.') {
                    return Err(format!("`{replica}` cannot name a replica of `{name}`; rename the service"));
                }
                services.insert(replica, service);
            }
        }
        if services.is_empty() {
            return Err("it has no service to start".into());
        }
        let mut resources = used_resources(config, &services, &builds);
        crate::compose::networks::name_networks(&mut resources, project);
        let mut project = ComposeProject { source, services, resources, builds, warnings: Vec::new() };
        let unresolved = project.clone();
        project.services.values_mut().for_each(|service| unresolved.resolve_references(&mut service.spec));
        Ok(project)
    }

    /// The services with this name: a single service, or all its replicas.
    pub(crate) fn named(&self, name: &str) -> Vec<String> {
        let named =
            self.services.iter().filter(|(service_name, service)| *service_name == name || service.written_as == name);
        named.map(|(service_name, _)| service_name.clone()).collect()
    }

    /// The service in whose network namespace this one runs: usually itself.
    pub fn network_owner<'a>(&'a self, name: &'a str) -> &'a str {
        let owners = std::iter::successors(Some(name), |name| self.services.get(*name)?.network_owner());
        owners.take(self.services.len()).last().unwrap_or(name)
    }

    /// Whether two services run the same image, or the same build.
    pub(crate) fn have_same_image(&self, one: &str, other: &str) -> bool {
        let image = |name: &str| {
            let spec = &self.services[name].spec;
            spec["image"].as_str().map(|image| image.trim_end_matches(":latest")).ok_or(&spec["build"])
        };
        image(one) == image(other)
    }

    /// The resources of one kind (`volumes`), by name.
    pub fn resources(&self, kind: &str) -> impl Iterator<Item = (&String, &Value)> {
        self.resources[kind].as_object().into_iter().flatten()
    }

    /// The service that a reference means: by its name, or by that of its container.
    fn referenced(&self, name: &str) -> Option<String> {
        let by_alias = || self.services.iter().find(|(_, service)| service.aliases.iter().any(|alias| alias == name));
        self.named(name).into_iter().next().or_else(|| by_alias().map(|(service_name, _)| service_name.clone()))
    }

    /// Makes a service's references name services of this project. A reference to a foreign
    /// container stays, and is refused later.
    fn resolve_references(&self, spec: &mut Value) {
        if let Some(Value::Object(dependencies)) = spec.get_mut("depends_on") {
            let declared = std::mem::take(dependencies);
            for (name, condition) in declared {
                dependencies.extend(self.named(&name).into_iter().map(|replica| (replica, condition.clone())));
            }
        }
        for key in SHARED_NAMESPACES {
            if let Some(owner) = spec[key].as_str().and_then(|mode| self.referenced(mode.split_once(':')?.1)) {
                spec[key] = format!("service:{owner}").into();
            }
        }
        let link = |link: &str| {
            let (name, alias) = link.split_once(':').unwrap_or((link, link));
            Some(format!("{}:{alias}", self.referenced(name)?))
        };
        let volumes_from = |from: &str| {
            let bare = from.strip_prefix("service:").or(from.strip_prefix("container:")).unwrap_or(from);
            let (name, mode) = bare.split_once(':').unwrap_or((bare, "rw"));
            self.referenced(name).map_or(from.to_string(), |name| format!("{name}:{mode}"))
        };
        if spec["links"].is_array() {
            spec["links"] = texts(&spec["links"]).filter_map(link).collect();
        }
        if spec["volumes_from"].is_array() {
            spec["volumes_from"] = texts(&spec["volumes_from"]).map(volumes_from).collect();
        }
    }
}

/// One service for each container of a service in the file.
fn replicas(project: &str, name: &str, spec: &Value) -> Result<Vec<(String, ComposeService)>, String> {
    let count = spec["scale"].as_u64().or(spec["deploy"]["replicas"].as_u64()).unwrap_or(1);
    if count > MAX_REPLICAS {
        return Err(format!("`{name}` has {count} replicas; a run starts at most {MAX_REPLICAS}"));
    }
    let mut spec = spec.clone();
    if let Some(Value::Object(deploy)) = spec.get_mut("deploy") {
        deploy.remove("replicas");
    }
    if let Some(settings) = spec.as_object_mut() {
        // The engine's own `bridge` network is not the run's.
        let is_bridge = |key: &str, value: &Value| key == "network_mode" && (value == "bridge" || value == "default");
        settings.retain(|key, value| !matches!(key.as_str(), "scale" | "profiles") && !is_bridge(key, value));
        if !settings.contains_key("network_mode") {
            settings.entry("networks").or_insert(json!({ "default": null }));
        }
    }
    let replica = |number| {
        let aliases = match spec["container_name"].as_str() {
            Some(container) => vec![container.to_string()],
            None => ["-", "_"].map(|glue| format!("{project}{glue}{name}{glue}{number}")).to_vec(),
        };
        let service_name = if count == 1 { name.to_string() } else { format!("{name}-{number}") };
        (service_name, ComposeService { written_as: name.to_string(), aliases, spec: spec.clone() })
    };
    Ok((1..=count).map(replica).collect())
}

fn used_resources(
    config: &Value,
    services: &BTreeMap<String, ComposeService>,
    builds: &BTreeMap<String, DeclaredBuild>,
) -> Value {
    let used = |kind: &str| {
        let mut names = BTreeSet::new();
        for service in services.values() {
            match kind {
                "networks" => names.extend(service.networks()),
                "volumes" => names.extend(service.mounts().map(|(source, _)| source)),
                _ => names.extend(sources(&service.spec[kind])),
            }
        }
        names.extend(builds.values().flat_map(|it| sources(&it.build[kind])));
        let defined = names.into_iter().filter(|name| kind == "networks" || config[kind].get(name).is_some());
        let definition = |name: &str| Value::from(config[kind][name].as_object().cloned().unwrap_or_default());
        defined.map(|name| (name.to_string(), definition(name))).collect::<Map<_, _>>()
    };
    ["networks", "volumes", "secrets", "configs"].into_iter().map(|kind| (kind, used(kind))).collect()
}

/// The secrets or configs that a list refers to.
fn sources(uses: &Value) -> impl Iterator<Item = &str> {
    items(uses).iter().filter_map(|used| used.as_str().or(used["source"].as_str()))
}
