//! Decides which pods and Services are nodes, and where clients connect.

use base::Problem;
use plan::Table;
use serde_json::Value;

use super::object::{items, name_of};
use super::workload::Workload;

/// A node whose name ends with this is the Service of that name.
pub const SERVICE_SUFFIX: &str = ".svc";

/// The nodes of a run.
#[derive(Clone, Debug, Default)]
pub struct NodeSelection {
    /// Their names. Those with an endpoint come first.
    pub nodes: Vec<String>,
    /// The port of each endpoint.
    pub ports: Vec<u16>,
    /// The endpoints that `pods` leaves out. A fault hits such a pod only by name, and a Service never.
    pub spared: Vec<String>,
}

/// What a plan can name. A finished run's plan has only expanded names, and is read without it.
pub(super) struct KnownObjects<'a> {
    pub workloads: &'a [Workload],
    pub services: &'a [Value],
}

impl NodeSelection {
    /// Reads `pods` and `endpoints`, and writes the result into the effective plan.
    pub(super) fn from_plan(system: &Table<'_>, known: Option<&KnownObjects<'_>>) -> Option<NodeSelection> {
        let expand = |key: &str, name: &str| {
            let names = known.map_or_else(|| Ok(vec![name.to_string()]), |known| known.replicas_named(name));
            names.map_err(|problem| system.problem(key, problem)).ok()
        };
        let pods: Vec<String> = match system.get::<Vec<String>>("pods") {
            Some(names) => names.iter().map(|name| expand("pods", name)).collect::<Option<Vec<_>>>()?.concat(),
            None => known.into_iter().flat_map(|it| it.workloads).flat_map(|it| it.replicas.clone()).collect(),
        };
        let mut selection = NodeSelection::default();
        for endpoint in system.get::<Vec<String>>("endpoints").unwrap_or_default() {
            let (name, port) = parse_endpoint(system, &endpoint)?;
            let names = match (name.strip_suffix(SERVICE_SUFFIX), known) {
                (Some(service), Some(known)) => {
                    known.check_service(service, port).map_err(|problem| system.problem("endpoints", problem)).ok()?;
                    vec![name.to_string()]
                }
                _ => expand("endpoints", name)?,
            };
            for name in names {
                if selection.nodes.contains(&name) {
                    let help = "name one port for each; further ones go into `system.ports`";
                    system.error("endpoints", format!("`{name}` has two endpoints"), help);
                    return None;
                }
                selection.nodes.push(name);
                selection.ports.push(port);
            }
        }
        if pods.is_empty() {
            let help = "the manifests need a Deployment or a StatefulSet; attach to an operator's pods with `selector`";
            system.error("pods", "no pod keeps running", help);
            return None;
        }
        let endpoints = selection.nodes.iter().zip(&selection.ports).map(|(name, port)| format!("{name}:{port}"));
        for (key, names) in [("pods", &pods), ("endpoints", &endpoints.collect())] {
            system.or(key, names.clone());
            system.pin(key, names);
        }
        selection.spared = selection.nodes.iter().filter(|node| !pods.contains(node)).cloned().collect();
        for pod in pods {
            if !selection.nodes.contains(&pod) {
                selection.nodes.push(pod);
            }
        }
        Some(selection)
    }
}

fn parse_endpoint<'t>(system: &Table<'_>, text: &'t str) -> Option<(&'t str, u16)> {
    let parsed = text.split_once(':').and_then(|(name, port)| Some((name, port.parse().ok().filter(|it| *it > 0)?)));
    if parsed.is_none() {
        let help = "write `\"web.svc:80\"` for a Service, or `\"etcd:2379\"` for each pod of a workload";
        system.error("endpoints", format!("`{text}` is not an endpoint"), help);
    }
    parsed
}

impl KnownObjects<'_> {
    /// The replicas of a workload, or one replica.
    fn replicas_named(&self, name: &str) -> Result<Vec<String>, Problem> {
        if let Some(workload) = self.workloads.iter().find(|workload| workload.name == name) {
            return Ok(workload.replicas.clone());
        }
        if self.workloads.iter().flat_map(|workload| &workload.replicas).any(|replica| replica == name) {
            return Ok(vec![name.into()]);
        }
        let help = if self.services.iter().any(|service| name_of(service) == name) {
            format!("for the Service, write `{name}{SERVICE_SUFFIX}`")
        } else {
            known_names(name, self.workloads.iter().map(|workload| workload.name.as_str()))
        };
        Err(Problem::new(format!("there is no workload or pod `{name}`"), help))
    }

    fn check_service(&self, name: &str, port: u16) -> Result<(), Problem> {
        let Some(service) = self.services.iter().find(|service| name_of(service) == name) else {
            return Err(Problem::new(
                format!("there is no Service `{name}`"),
                known_names(name, self.services.iter().map(name_of)),
            ));
        };
        if service["spec"]["clusterIP"] == "None" || service["spec"]["type"] == "ExternalName" {
            let help = "name its workload, so that clients connect to each pod";
            return Err(Problem::new(format!("the Service `{name}` has no address of its own"), help));
        }
        let ports = Vec::from_iter(items(&service["spec"]["ports"]).iter().map(|entry| entry["port"].to_string()));
        if !ports.contains(&port.to_string()) {
            return Err(Problem::new(
                format!("the Service `{name}` has no port {port}"),
                format!("it has: {}", ports.join(", ")),
            ));
        }
        Ok(())
    }
}

fn known_names<'a>(wrong: &str, names: impl Iterator<Item = &'a str> + Clone) -> String {
    plan::did_you_mean(wrong, names.clone()).unwrap_or_else(|| format!("known: {}", Vec::from_iter(names).join(", ")))
}
