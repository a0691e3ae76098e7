//! Decides what a Compose project is: an application with its dependencies, or a cluster.

use std::cmp::Reverse;

use super::facts::ServiceFacts;
use super::front_door;
use super::images::{Image, Purpose};
use super::role::{ADMIN_NAMES, API_NAMES, Role, WEB_NAMES, WEB_SERVERS};
use crate::compose::project::ComposeProject;
use crate::compose::selection::{ServiceEndpoint, default_endpoints};

/// A guess at the port of an application that lists none.
const USUAL_WEB_PORT: u16 = 8080;
/// Beside so many members of one product, an unknown image is more likely a tool for it.
const CLUSTER_SIZE: usize = 3;

/// What a draft loads, and what it breaks.
#[derive(Default)]
pub(super) struct Shape {
    pub endpoints: Vec<ServiceEndpoint>,
    /// The nodes that faults hit, the most important first.
    pub services: Vec<String>,
    /// The product at the endpoints, if it is known.
    pub product: Option<&'static Image>,
    /// Whether the endpoints are the front door of an application.
    pub is_application: bool,
    /// Whether the endpoints' port is a guess.
    pub lacks_port: bool,
}

/// A service and what it is taken for.
pub(super) struct Candidate<'a> {
    pub facts: ServiceFacts<'a>,
    pub role: Role,
}

impl<'a> Candidate<'a> {
    /// Stores come first, and databases first among them.
    pub fn collect(project: &'a ComposeProject) -> Vec<Candidate<'a>> {
        let facts = ServiceFacts::collect(project);
        let roles = Vec::from_iter(facts.iter().map(|it| Role::from_facts(it, &facts)));
        let mut all = Vec::from_iter(facts.into_iter().zip(roles).map(|(facts, role)| Candidate { facts, role }));
        all.sort_by_key(|it| (it.role, it.facts.purpose()));
        all
    }

    /// Its role, given that it is not the front door.
    pub fn role_behind(&self, all: &[Candidate<'_>]) -> Role {
        let facts = &self.facts;
        let is_used = || all.iter().any(|other| other.role.is_node() && other.facts.uses(facts));
        match self.role {
            Role::Server if is_used() => Role::Server,
            Role::Server if facts.words.last_in(ADMIN_NAMES) || facts.image().last_in(ADMIN_NAMES) => Role::Tool,
            Role::Server if self.works_in_background(all) => Role::Worker,
            // The load does not pass it.
            Role::Proxy if !is_used() => Role::Tool,
            Role::Store if self.is_copy_for_tests(all) && !is_used() => Role::Tool,
            role => role,
        }
    }

    /// Such as `test-db` beside `db`.
    fn is_copy_for_tests(&self, all: &[Candidate<'_>]) -> bool {
        let is_for_tests = |it: &Candidate<'_>| it.facts.words.any_in("test tests testing testdb");
        let mut alike = all.iter().filter(|it| it.role == self.role && it.facts.product == self.facts.product);
        is_for_tests(self) && alike.any(|it| !is_for_tests(it))
    }

    /// For a program that no other uses. It may have inherited `expose` from the server of its image.
    fn works_in_background(&self, all: &[Candidate<'_>]) -> bool {
        let facts = &self.facts;
        let serves =
            facts.words.last_in(API_NAMES) || facts.words.last_in("service") || facts.command.words.any_in(WEB_SERVERS);
        if serves || facts.is_published() || facts.product.is_some() {
            return false;
        }
        let uses_broker = all.iter().any(|to| to.facts.purpose() == Some(Purpose::Queue) && facts.uses(&to.facts));
        if uses_broker && facts.port.is_none() && facts.words.last_in("*listener *subscriber *processor") {
            return true;
        }
        let is_its_server = |other: &Candidate<'_>| {
            let has_same = |key: &str| other.facts.service.spec[key] == facts.service.spec[key];
            other.facts.is_published() && other.role == Role::Server && has_same("image") && has_same("build")
        };
        let may_get_requests = facts.certain_port().is_some() || all.iter().any(|other| other.role == Role::Proxy);
        !may_get_requests || all.iter().any(is_its_server)
    }
}

impl Shape {
    pub fn of(project: &ComposeProject, all: &[Candidate<'_>]) -> Shape {
        let cluster = Shape::known_cluster(all).or_else(|| Shape::unknown_cluster(project, all));
        cluster.or_else(|| Shape::application(project, all)).unwrap_or_default()
    }

    pub fn is_endpoint(&self, name: &str) -> bool {
        self.endpoints.iter().any(|endpoint| endpoint.service == name)
    }

    pub fn is_node(&self, name: &str) -> bool {
        self.is_endpoint(name) || self.services.iter().any(|service| service == name)
    }

    /// The largest group of one product, unless the project has an application.
    fn known_cluster(all: &[Candidate<'_>]) -> Option<Shape> {
        let stores = known_stores(all);
        let size = |product: &Image| stores.iter().filter(|it| it.facts.product == Some(product)).count();
        let products = stores.iter().filter_map(|it| it.facts.product);
        let product = products.min_by_key(|it| (!it.holds_data(), Reverse(size(it))))?;
        let (members, mut others): (Vec<_>, Vec<_>) =
            stores.iter().copied().partition(|it| it.facts.product == Some(product));
        let is_cluster = members.len() >= CLUSTER_SIZE && !others.iter().any(|it| holds_data(it));
        let is_program = |it: &Candidate<'_>| {
            let facts = &it.facts;
            let is_own = facts.is_built() || facts.words.all_in(API_NAMES) || facts.words.all_in(WEB_NAMES);
            let uses_database =
                stores.iter().any(|to| to.facts.purpose() == Some(Purpose::Database) && facts.uses(&to.facts));
            match it.role {
                Role::Server if facts.product.is_some() => uses_database && !is_cluster,
                Role::Server => is_own || !is_cluster,
                Role::Worker | Role::FrontEnd => facts.is_published() && !is_cluster,
                Role::Proxy => facts.is_published() && members.len() == 1,
                _ => false,
            }
        };
        // Clients connect to the members, past a pool.
        others.retain(|it| it.facts.purpose() != Some(Purpose::Pool));
        let services = [names(&members), names(&others)].concat();
        let shape = Shape { endpoints: endpoints(&members), services, product: Some(product), ..Shape::default() };
        (!all.iter().any(is_program)).then_some(shape)
    }

    /// Several like services of one unknown image, which keep their data themselves.
    fn unknown_cluster(project: &ComposeProject, all: &[Candidate<'_>]) -> Option<Shape> {
        let programs = Vec::from_iter(all.iter().filter(|it| it.role.is_node() && it.facts.product.is_none()));
        let endpoints = default_endpoints(project, &names(&programs));
        let serving = Vec::from_iter(all.iter().filter(|it| endpoints.iter().any(|at| at.service == it.facts.name)));
        let first = &serving.first()?.facts;
        let (members, others): (Vec<_>, Vec<_>) =
            programs.iter().copied().partition(|it| project.have_same_image(it.facts.name, first.name));
        let are_alike = serving.iter().all(|it| {
            let has_same_port = it.facts.certain_port() == first.certain_port();
            it.facts.words == first.words || it.facts.command.words == first.command.words || has_same_port
        });
        let are_replicas = members.iter().all(|it| it.facts.service.written_as == first.service.written_as);
        let is_web_tier = first.is_built() && all.iter().any(|it| it.role == Role::Proxy && it.facts.is_published());
        let has_user = others.iter().any(|it| it.facts.is_built() && it.facts.is_published() && it.facts.uses(first));
        let stores = known_stores(all);
        let is_application = is_web_tier || has_user || stores.iter().any(|it| holds_data(it));
        let is_cluster = endpoints.len() > 1 && are_alike && !are_replicas && !is_application;
        let mut services = [names(&members), names(&stores)].concat();
        services.sort_by_key(|name| endpoints.iter().all(|endpoint| endpoint.service != *name));
        is_cluster.then(|| Shape { endpoints, services, ..Shape::default() })
    }

    fn application(project: &ComposeProject, all: &[Candidate<'_>]) -> Option<Shape> {
        let door = front_door::choose(project, all)?;
        let is_instance = |it: &&Candidate<'_>| {
            let is_alike = it.role == door.role && it.facts.words == door.facts.words;
            is_alike && project.have_same_image(it.facts.name, door.facts.name)
        };
        let (doors, mut behind): (Vec<_>, Vec<_>) = all.iter().partition(is_instance);
        behind.retain(|it| it.role_behind(all).is_node());
        behind.sort_by_cached_key(|it| {
            let is_used = all.iter().any(|user| user.role == Role::Server && user.facts.uses(&it.facts));
            let is_scheduler = it.facts.words.any_in("*beat *scheduler cron");
            // Search indexes and object stores have no template, and come after the main database.
            let product = it.facts.product.map(|product| (product.purpose, product.template.is_empty()));
            (it.role_behind(all), !is_used, product, !door.facts.uses(&it.facts), is_scheduler)
        });
        Some(Shape {
            endpoints: endpoints(&doors),
            services: names(if behind.is_empty() { &doors } else { &behind }),
            product: None,
            is_application: !behind.is_empty() || (doors.len() == 1 && door.role != Role::Store),
            lacks_port: door.facts.port.is_none(),
        })
    }
}

fn known_stores<'c, 'a>(all: &'c [Candidate<'a>]) -> Vec<&'c Candidate<'a>> {
    all.iter().filter(|it| it.role == Role::Store && it.facts.product.is_some()).collect()
}

fn holds_data(store: &Candidate<'_>) -> bool {
    store.facts.product.is_some_and(Image::holds_data)
}

fn names(services: &[&Candidate<'_>]) -> Vec<String> {
    services.iter().map(|it| it.facts.name.to_string()).collect()
}

fn endpoints(members: &[&Candidate<'_>]) -> Vec<ServiceEndpoint> {
    let endpoint = |it: &&Candidate<'_>| ServiceEndpoint {
        service: it.facts.name.into(),
        port: it.facts.port.map_or(USUAL_WEB_PORT, |port| port.number),
    };
    members.iter().map(endpoint).collect()
}
