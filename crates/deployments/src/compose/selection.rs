//! Decides which services are nodes, which of them clients talk to, and which run only once. The
//! plan can say it; the defaults come from the Compose file.

use std::collections::BTreeMap;
use std::fmt;

use plan::Table;

use crate::compose::project::ComposeProject;

/// Words in the names of services that run once.
const JOB_WORDS: [&str; 8] = ["init", "setup", "bootstrap", "migrat", "seed", "creat", "provision", "configur"];

/// Those of etcd, Redis and PostgreSQL.
const PORTS_WITH_A_DRIVER: [u16; 3] = [2379, 6379, 5432];

/// The role of each service in the run. All others are started and left alone.
#[derive(Clone, Debug, Default)]
pub struct ServiceSelection {
    /// The services that faults can hit. Those with an endpoint come first, in the same order.
    pub nodes: Vec<String>,
    /// The endpoints that `services` leaves out. A fault hits them only by name.
    pub(crate) spared: Vec<String>,
    /// Where clients connect. A plan that has only tests needs none.
    pub endpoints: Vec<ServiceEndpoint>,
    /// The services that must exit with 0 before the load begins.
    pub jobs: Vec<String>,
}

/// A service and a port of its container.
#[derive(Clone, Debug)]
pub struct ServiceEndpoint {
    /// The service.
    pub service: String,
    /// The port inside its container.
    pub port: u16,
}

impl fmt::Display for ServiceEndpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.service, self.port)
    }
}

impl ServiceSelection {
    /// Reads `services`, `endpoints` and `jobs`, and writes the result into the effective plan.
    /// That is how a stored plan is read without its project.
    pub(crate) fn from_plan(system: &Table<'_>, project: Option<&ComposeProject>) -> Option<ServiceSelection> {
        let list = |key: &str| {
            let names: Vec<String> = system.get(key)?;
            Some(names.iter().flat_map(|name| lookup(system, key, project, name)).collect::<Vec<_>>())
        };
        let jobs = list("jobs");
        let services = list("services");
        let endpoints = read_ports(system, "endpoints", project);
        let selection = ServiceSelection::with_defaults(project, services, endpoints, jobs);
        let endpoints = selection.endpoints.iter().map(ToString::to_string).collect();
        let services = selection.nodes.iter().filter(|node| !selection.spared.contains(node)).cloned().collect();
        for (key, names) in [("services", &services), ("endpoints", &endpoints), ("jobs", &selection.jobs)] {
            system.or(key, names.clone());
            system.pin(key, names);
        }
        selection.check(system, project).then_some(selection)
    }

    fn with_defaults(
        project: Option<&ComposeProject>,
        services: Option<Vec<String>>,
        endpoints: Option<Vec<ServiceEndpoint>>,
        jobs: Option<Vec<String>>,
    ) -> ServiceSelection {
        let served = endpoints.iter().flatten().map(|endpoint| &endpoint.service);
        let named: Vec<&String> = served.chain(services.iter().flatten()).collect();
        let all = || project.into_iter().flat_map(|project| project.services.keys()).filter(|it| !named.contains(it));
        let jobs = jobs.unwrap_or_else(|| all().filter(|it| project.is_some_and(|p| is_job(p, it))).cloned().collect());
        // A service that joins the network of another is a part of that node.
        let owner = |name: &String| project.map_or(name.as_str(), |project| project.network_owner(name)).to_string();
        let is_node = |name: &&String| {
            !jobs.contains(name) && owner(name) == **name && !named.iter().any(|named| owner(named) == **name)
        };
        let is_spared = |name: &&String| services.as_ref().is_some_and(|it| !it.is_empty() && !it.contains(name));
        let spared = endpoints.iter().flatten().map(|endpoint| &endpoint.service).filter(is_spared).cloned().collect();
        let services = services.clone().unwrap_or_else(|| all().filter(is_node).cloned().collect());
        let endpoints = endpoints.or_else(|| Some(default_endpoints(project?, &services))).unwrap_or_default();
        let mut nodes: Vec<String> = endpoints.iter().map(|endpoint| endpoint.service.clone()).collect();
        for service in services {
            if !nodes.contains(&service) {
                nodes.push(service);
            }
        }
        ServiceSelection { nodes, spared, endpoints, jobs }
    }

    /// Reports errors, and returns whether the selection is valid.
    fn check(&self, system: &Table<'_>, project: Option<&ComposeProject>) -> bool {
        let refuse = |key: &str, message: String, help: &str| {
            system.error(key, message, help);
            false
        };
        if self.endpoints.is_empty()
            && system.get::<Vec<String>>("endpoints").is_some_and(|written| !written.is_empty())
        {
            // Each invalid endpoint was already reported.
            return false;
        }
        if self.nodes.is_empty() {
            return refuse(
                "services",
                "no service keeps running".into(),
                "name those that do: `services = [\"worker\"]`",
            );
        }
        if let Some(job) = self.jobs.iter().find(|job| self.nodes.contains(job)) {
            return refuse("jobs", format!("`{job}` is a job and a node"), "a job exits, and a node keeps running");
        }
        let owner = |name| project.map_or(name, |project| project.network_owner(name));
        for (index, node) in self.nodes.iter().enumerate() {
            match self.nodes[..index].iter().find(|other| owner(other) == owner(node)) {
                Some(other) if other == node => {
                    let help = "name one port for each service; further ones go into `system.ports`";
                    return refuse("endpoints", format!("`{node}` has two endpoints"), help);
                }
                Some(other) => {
                    let help = "name one of them: faults hit both together";
                    return refuse("services", format!("`{other}` and `{node}` share a network namespace"), help);
                }
                None => {}
            }
            let service = project.and_then(|project| project.services.get(owner(node)));
            if service.is_some_and(|service| service.networks().is_empty()) {
                return refuse("services", format!("`{node}` has no network"), "list the other services in `services`");
            }
        }
        true
    }
}

/// Reads a list of `"service:port"`, with one entry for each replica.
fn read_ports(system: &Table<'_>, key: &str, project: Option<&ComposeProject>) -> Option<Vec<ServiceEndpoint>> {
    let written: Vec<String> = system.get(key)?;
    let mut ports = Vec::new();
    for (name, port) in written.iter().filter_map(|text| parse_endpoint(system, key, text)) {
        ports.extend(lookup(system, key, project, name).into_iter().map(|service| ServiceEndpoint { service, port }));
    }
    Some(ports)
}

/// Reads a list that has one port for each of its services.
pub(crate) fn read_service_ports(
    system: &Table<'_>,
    key: &str,
    project: Option<&ComposeProject>,
) -> BTreeMap<String, u16> {
    let mut ports = BTreeMap::new();
    for ServiceEndpoint { service, port } in read_ports(system, key, project).unwrap_or_default() {
        if ports.insert(service.clone(), port).is_some() {
            system.error(key, format!("`{service}` has two ports"), "name the one that it opens last");
        }
    }
    ports
}

fn lookup(system: &Table<'_>, key: &str, project: Option<&ComposeProject>, name: &str) -> Vec<String> {
    let Some(project) = project else { return vec![name.to_string()] };
    let matching = project.named(name);
    if matching.is_empty() {
        let names: Vec<&str> = project.services.keys().map(String::as_str).collect();
        let help = plan::did_you_mean(name, names.iter().copied()).unwrap_or_else(|| {
            format!("started are: {}; see also `system.profiles` and `system.skip`", names.join(", "))
        });
        system.error(key, format!("no service `{name}` is started"), help);
    }
    matching
}

fn parse_endpoint<'t>(system: &Table<'_>, key: &str, text: &'t str) -> Option<(&'t str, u16)> {
    let parsed = text.split_once(':').and_then(|(name, port)| Some((name, port.parse().ok().filter(|it| *it > 0)?)));
    if parsed.is_none() {
        let help = "write a service and the port inside its container: `\"db:5432\"`";
        system.error(key, format!("`{text}` is not an endpoint"), help);
    }
    parsed
}

/// Whether a service runs once: another service waits for its completion, or it is named like a job
/// and has no ports, healthcheck or restart policy that suggests a server.
pub(crate) fn is_job(project: &ComposeProject, name: &str) -> bool {
    let mut conditions = project.services.values().map(|other| &other.spec["depends_on"][name]["condition"]);
    let service = &project.services[name];
    let restarts = matches!(service.spec["restart"].as_str(), Some("always" | "unless-stopped"));
    let is_server = restarts || !service.ports().is_empty() || service.spec["healthcheck"].is_object();
    conditions.any(|condition| condition == "service_completed_successfully")
        || (!is_server && JOB_WORDS.iter().any(|word| name.to_lowercase().contains(word)))
}

/// The largest group of services with one image, each at the first port that it lists. Of equal
/// groups, a known product wins, and then one that publishes a port.
pub(crate) fn default_endpoints(project: &ComposeProject, services: &[String]) -> Vec<ServiceEndpoint> {
    let port = |name: &String| project.services[name].ports().first().copied();
    let with_port: Vec<(&String, u16)> = services.iter().filter_map(|name| Some((name, port(name)?))).collect();
    let group = |&(first, port): &(&String, u16)| {
        let same_image: Vec<_> =
            with_port.iter().copied().filter(|(name, _)| project.have_same_image(name, first)).collect();
        // One image may serve several roles, as for Redis and its Sentinels.
        let same_port: Vec<_> = same_image.iter().copied().filter(|(_, other)| *other == port).collect();
        let all_differ =
            same_image.iter().all(|(name, port)| same_image.iter().all(|other| other.0 == *name || other.1 != *port));
        if all_differ { same_image } else { same_port }
    };
    let rank = |group: &Vec<(&String, u16)>| {
        let (name, port) = group[0];
        (group.len(), PORTS_WITH_A_DRIVER.contains(&port), project.services[name].spec["ports"].is_array())
    };
    let largest = with_port.iter().rev().map(group).max_by_key(rank).unwrap_or_default();
    largest.into_iter().map(|(name, port)| ServiceEndpoint { service: name.clone(), port }).collect()
}
