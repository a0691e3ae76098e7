//! Decides what a Compose project is: an application with its dependencies, or a cluster.

use std::cmp::Reverse;

use crate::images::{Image, Purpose};
use crate::project::ComposeProject;
use crate::selection::{ServiceEndpoint, ServiceSelection};

/// A guess at the port of an application that lists none.
const USUAL_WEB_PORT: u16 = 8080;

/// What a draft loads, and what it breaks.
#[derive(Default)]
pub(super) struct Shape {
    pub endpoints: Vec<ServiceEndpoint>,
    /// The nodes that faults hit, the most important first.
    pub services: Vec<String>,
    pub jobs: Vec<String>,
    /// The product at the endpoints, if it is known.
    pub product: Option<&'static Image>,
    /// Whether the endpoints are in front of `services`.
    pub is_application: bool,
    /// Whether the endpoints' port is a guess.
    pub lacks_port: bool,
}

struct Candidate<'a> {
    name: &'a String,
    image: Option<&'static Image>,
    /// The one for clients.
    port: Option<u16>,
    is_published: bool,
    is_built: bool,
}

impl Candidate<'_> {
    fn is_store(&self) -> bool {
        self.image.is_some_and(Image::is_store)
    }

    fn is_proxy(&self) -> bool {
        self.image.is_some_and(|image| image.purpose == Purpose::Proxy)
    }
}

impl Shape {
    pub fn of(project: &ComposeProject) -> Shape {
        let ServiceSelection { nodes, jobs, endpoints, .. } =
            ServiceSelection::with_defaults(Some(project), None, None, None);
        let mut all = Vec::from_iter(nodes.iter().map(|name| candidate(project, name)));
        if all.iter().any(|it| it.image.is_none_or(|image| image.purpose != Purpose::Tool)) {
            all.retain(|it| it.image.is_none_or(|image| image.purpose != Purpose::Tool));
        }
        all.sort_by_key(|it| (it.image.map_or(Purpose::Proxy, |image| image.purpose), it.name));
        let (stores, others): (Vec<_>, Vec<_>) = all.iter().partition(|it| it.is_store());
        let like = |one: &Candidate<'_>| {
            let is_like = |other: &&Candidate<'_>| match one.image {
                Some(image) => other.image == Some(image),
                None => other.image.is_none() && project.have_same_image(one.name, other.name),
            };
            Vec::from_iter(all.iter().filter(is_like))
        };
        let rank =
            |it: &&&Candidate<'_>| (it.image.map(|it| it.purpose == Purpose::Coordination), Reverse(like(it).len()));
        let cluster = stores.iter().min_by_key(rank).map(|it| like(it)).unwrap_or_default();
        // Beside three members of one product, an unknown image is more likely a tool for it.
        let is_program = |it: &&Candidate<'_>| it.image.is_none() && (it.is_built || cluster.len() < 3);
        let programs = Vec::from_iter(others.iter().copied().filter(is_program));
        let has_proxy = others.iter().any(|it| it.is_proxy() && it.is_published);
        let is_web_tier = has_proxy && programs.iter().any(|it| it.is_built);
        let shape = match programs.iter().any(|it| it.port.is_some() || it.is_built || has_proxy) {
            false if !cluster.is_empty() => Shape::cluster(&cluster, &stores),
            _ if !is_web_tier && is_unknown_cluster(project, &endpoints, &programs) => {
                let members = programs.iter().filter(|it| project.have_same_image(it.name, &endpoints[0].service));
                let mut services = Vec::from_iter(members.chain(&stores).map(|it| it.name.clone()));
                services.sort_by_key(|name| nodes.iter().position(|node| node == name));
                Shape { endpoints, services, ..Shape::default() }
            }
            _ => Shape::application(project, &others, &stores),
        };
        Shape { jobs, ..shape }
    }

    fn cluster(members: &[&Candidate<'_>], stores: &[&Candidate<'_>]) -> Shape {
        let others = stores.iter().filter(|it| it.image != members[0].image);
        let services = members.iter().chain(others).map(|it| it.name.clone()).collect();
        Shape { endpoints: endpoints(members), services, product: members[0].image, ..Shape::default() }
    }

    /// Clients enter at a proxy with a published port, or else at the program that no other depends on.
    fn application(project: &ComposeProject, fronts: &[&Candidate<'_>], stores: &[&Candidate<'_>]) -> Shape {
        let written = |it: &Candidate<'_>| &project.services[it.name].written_as;
        let is_needed = |it: &Candidate<'_>| {
            fronts.iter().any(|other| project.services[other.name].spec["depends_on"].get(it.name).is_some())
        };
        let rank = |it: &&&Candidate<'_>| {
            (!(it.is_published && it.is_proxy()), it.port.is_none(), !it.is_published, is_needed(it), !it.is_built)
        };
        let Some(entry) = fronts.iter().min_by_key(rank) else { return Shape::default() };
        let (entries, behind): (Vec<_>, Vec<_>) = fronts.iter().copied().partition(|it| written(it) == written(entry));
        let dependencies = Vec::from_iter(stores.iter().chain(&behind).map(|it| it.name.clone()));
        let is_application = !dependencies.is_empty();
        let services = if is_application { dependencies } else { entries.iter().map(|it| it.name.clone()).collect() };
        let (endpoints, lacks_port) = (endpoints(&entries), entry.port.is_none());
        Shape { endpoints, services, is_application, lacks_port, ..Shape::default() }
    }
}

fn candidate<'a>(project: &ComposeProject, name: &'a String) -> Candidate<'a> {
    let service = &project.services[name];
    let (image, listed) = (Image::of(service), service.ports());
    let usual = image.map(|image| image.port).filter(|port| *port > 0);
    // A store that lists other ports may only publish its admin page, unless its command names them.
    let settings = format!("{} {}", service.spec["command"], service.spec["environment"]);
    let is_moved = |port: &u16| !image.is_some_and(Image::is_store) || settings.contains(&port.to_string());
    let port = usual.filter(|port| listed.contains(port)).or(listed.first().copied().filter(is_moved)).or(usual);
    Candidate {
        name,
        image,
        port,
        is_published: service.spec["ports"].is_array(),
        is_built: service.spec["build"].is_object(),
    }
}

/// Whether the default endpoints are several services of one unknown image, and not just replicas.
fn is_unknown_cluster(project: &ComposeProject, endpoints: &[ServiceEndpoint], programs: &[&Candidate<'_>]) -> bool {
    let is_program = |endpoint: &ServiceEndpoint| programs.iter().any(|it| *it.name == endpoint.service);
    let written = |endpoint: &ServiceEndpoint| project.services[&endpoint.service].written_as.clone();
    let are_replicas = endpoints.iter().all(|endpoint| written(endpoint) == written(&endpoints[0]));
    let has_more_of_its_image = || {
        programs.iter().filter(|it| project.have_same_image(it.name, &endpoints[0].service)).count() > endpoints.len()
    };
    endpoints.len() > 1 && endpoints.iter().all(is_program) && (!are_replicas || has_more_of_its_image())
}

fn endpoints(members: &[&Candidate<'_>]) -> Vec<ServiceEndpoint> {
    let endpoint =
        |it: &&Candidate<'_>| ServiceEndpoint { service: it.name.clone(), port: it.port.unwrap_or(USUAL_WEB_PORT) };
    members.iter().map(endpoint).collect()
}

/// The port on which a dependency is used, if it is known.
pub(super) fn port_of(project: &ComposeProject, name: &String) -> Option<u16> {
    candidate(project, name).port
}
