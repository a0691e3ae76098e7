//! Writes what a draft does with each service: as settings of `[system]`, and as a table for people.

use std::collections::{BTreeMap, BTreeSet};

use plan::toml_text::list;

use super::images::Purpose;
use super::role::Role;
use super::shape::{Candidate, Shape};
use crate::compose::attributes::UnmodelledAttributes;
use crate::compose::project::ComposeProject;
use crate::compose::selection::is_job;

const ROLES_HEADING: &str = "# The draft took each service for:";
/// A longer name does not widen the other rows of the table.
const MAX_NAME_WIDTH: usize = 40;
/// These also pass on the Unix socket of the temporary server that sets a database up.
const EARLY_HEALTHCHECKS: [&str; 2] = ["pg_isready", "mysqladmin"];

/// The lines of a drafted plan that say what it took each service for.
pub fn drafted_roles(plan: &str) -> impl Iterator<Item = &str> {
    plan.lines().skip_while(|line| *line != ROLES_HEADING).map_while(|line| line.strip_prefix("# "))
}

/// The services of a project, and what the draft does with them.
pub(super) struct DraftedNodes<'a> {
    project: &'a ComposeProject,
    pub all: Vec<Candidate<'a>>,
    pub shape: Shape,
    /// By their names in the file.
    skipped: BTreeSet<&'a str>,
}

impl<'a> DraftedNodes<'a> {
    /// Skips the services that a run would refuse, unless the test makes no sense without them.
    pub fn new(project: &'a ComposeProject) -> DraftedNodes<'a> {
        let all = Candidate::collect(project);
        let mut shape = Shape::of(project, &all);
        let is_refused = |it: &Candidate<'_>| !it.facts.violations.is_empty();
        let is_essential = |it: &Candidate<'_>| {
            let is_awaited =
                || all.iter().any(|door| shape.is_endpoint(door.facts.name) && door.facts.depends_on(&it.facts));
            shape.is_endpoint(it.facts.name) || it.role == Role::Store || (it.role == Role::Server && is_awaited())
        };
        let needs_change = all.iter().any(|it| is_refused(it) && is_essential(it));
        let is_kept = |it: &Candidate<'_>| needs_change && (shape.is_node(it.facts.name) || it.role == Role::Job);
        let skipped = all.iter().filter(|it| it.role == Role::Manual || (is_refused(it) && !is_kept(it)));
        let skipped = BTreeSet::from_iter(skipped.map(|it| it.facts.service.written_as.as_str()));
        shape.services.retain(|name| !skipped.contains(project.services[name].written_as.as_str()));
        if shape.services.is_empty() {
            shape.services = shape.endpoints.iter().map(|endpoint| endpoint.service.clone()).collect();
        }
        DraftedNodes { project, all, shape, skipped }
    }

    /// Tests may use every store and every published port, so these services are nodes too. Tests need
    /// no endpoint, so none is guessed.
    pub fn for_tests(project: &'a ComposeProject) -> DraftedNodes<'a> {
        let mut nodes = DraftedNodes::new(project);
        let published = crate::compose::published::ports(project);
        let is_used = |it: &&Candidate<'_>| {
            let keeps_running = !nodes.is_skipped(it) && !matches!(it.role, Role::Job | Role::Sidecar);
            keeps_running && (it.role == Role::Store || published.iter().any(|port| port.service == it.facts.name))
        };
        let mut added = Vec::from_iter(nodes.all.iter().filter(is_used).map(|it| it.facts.name.to_string()));
        let shape = &mut nodes.shape;
        if shape.lacks_port {
            added.extend(shape.endpoints.drain(..).map(|endpoint| endpoint.service));
        }
        for name in added {
            let owner = project.network_owner(&name);
            if !project.services.keys().any(|it| shape.is_node(it) && project.network_owner(it) == owner) {
                shape.services.push(name);
            }
        }
        nodes
    }

    pub fn find(&self, name: &str) -> Option<&Candidate<'a>> {
        self.all.iter().find(|it| it.facts.name == name)
    }

    /// A comment with one row for each service.
    pub fn roles(&self) -> String {
        let mut services = Vec::from_iter(&self.all);
        services.sort_by_key(|it| (!self.shape.is_endpoint(it.facts.name), !self.shape.is_node(it.facts.name)));
        let rows = Vec::from_iter(services.iter().map(|it| (it.facts.name, self.role_name(it), self.treatment(it))));
        let name_width = rows.iter().map(|(name, ..)| name.len()).max().unwrap_or(0).min(MAX_NAME_WIDTH);
        let role_width = rows.iter().map(|(_, role, _)| role.len()).max().unwrap_or(0);
        let mut text = format!("{ROLES_HEADING}\n");
        for (name, role, treatment) in rows {
            text += &comment(&format!("  {name:name_width$}  {role:role_width$}  {treatment}"));
        }
        text
    }

    /// The settings from `profiles` to `keep_restart_policy`.
    pub fn settings(&self) -> String {
        let services = format!("# The nodes, which faults hit.\nservices = {}\n", list(&self.shape.services));
        let started = [self.profiles(), self.skip(), self.virtual_time_refusals()].concat();
        let dependencies = [self.ready_ports(), self.start_first()].concat();
        [started, services, self.endpoints(), dependencies, self.jobs(), self.restart_policy()].concat()
    }

    fn role_name(&self, it: &Candidate<'_>) -> &'static str {
        let is_application = self.shape.is_application;
        match (it.role_behind(&self.all), it.facts.purpose()) {
            _ if is_application && self.shape.is_endpoint(it.facts.name) => "front door",
            (_, None) if !is_application && self.shape.is_node(it.facts.name) => "cluster member",
            _ if it.role == Role::Proxy => "proxy",
            (Role::Store, Some(Purpose::Database)) => "database",
            (Role::Store, Some(Purpose::Queue)) => "message broker",
            (Role::Store, Some(Purpose::Cache)) => "cache or queue",
            (Role::Store, Some(Purpose::Coordination)) => "coordination service",
            (Role::Store, Some(Purpose::Pool)) => "connection pool",
            (Role::Store, _) => "data store",
            (Role::Worker, _) => "worker",
            (Role::Server | Role::Proxy, _) => "server",
            (Role::FrontEnd, _) => "front end",
            (Role::Tool, _) => "admin page or tool",
            (Role::Job, _) => "one-shot job",
            (Role::Manual, _) => "test or manual command",
            (Role::Sidecar, _) => "sidecar",
        }
    }

    fn treatment(&self, it: &Candidate<'_>) -> String {
        let name = it.facts.name;
        match self.shape.endpoints.iter().find(|endpoint| endpoint.service == name) {
            Some(endpoint) => format!("gets the load on port {}", endpoint.port),
            None if self.is_skipped(it) => "is not started".into(),
            None if self.shape.is_node(name) => "is a node that faults can hit".into(),
            None if it.role == Role::Job => "must succeed before the load".into(),
            None if it.role == Role::Sidecar => format!("is a part of `{}`", self.project.network_owner(name)),
            None => "runs undisturbed".into(),
        }
    }

    fn is_skipped(&self, it: &Candidate<'_>) -> bool {
        self.skipped.contains(it.facts.service.written_as.as_str())
    }

    fn profiles(&self) -> String {
        match &self.project.source.profiles[..] {
            [] => String::new(),
            profiles => format!("# The application starts only with a profile.\nprofiles = {}\n", list(profiles)),
        }
    }

    /// What only virtual time refuses. `skip` names what every run refuses.
    fn virtual_time_refusals(&self) -> String {
        let is_accepted = |it: &Candidate<'_>| !self.is_skipped(it) && it.facts.violations.is_empty();
        let mut accepted = self.project.clone();
        accepted.services.retain(|name, _| self.find(name).is_some_and(is_accepted));
        accepted.resources = serde_json::Value::Null;
        let refusals = UnmodelledAttributes::from_project(&accepted).refusals;
        refusals.iter().map(|refusal| comment(&format!("TODO: virtual time refuses {refusal}."))).collect()
    }

    fn skip(&self) -> String {
        let refused = self.all.iter().filter(|it| !it.facts.violations.is_empty());
        let mut text = String::new();
        for (name, it) in BTreeMap::from_iter(refused.map(|it| (&it.facts.service.written_as, it))) {
            let reason = format!("`{name}` {}.", it.facts.violations.join(", and "));
            text += &if self.is_skipped(it) {
                comment(&reason)
            } else {
                comment(&format!("TODO: {reason} A run refuses that; change it in a second `file`."))
            };
        }
        if !self.skipped.is_empty() {
            text += &format!("skip = {}\n", list(&Vec::from_iter(&self.skipped)));
        }
        text
    }

    fn endpoints(&self) -> String {
        let mut text = comment("Where clients connect, as \"service:port\" with the port inside the container.");
        if self.shape.lacks_port || self.shape.endpoints.is_empty() {
            text += &comment("TODO: the Compose file names no port for clients; write the right one into `endpoints`.");
        }
        let endpoints = Vec::from_iter(self.shape.endpoints.iter().map(ToString::to_string));
        format!("{text}endpoints = {}\n", list(&endpoints))
    }

    fn ready_ports(&self) -> String {
        let mut text = String::new();
        let mut ports = Vec::new();
        for it in self.all.iter().filter(|it| self.needs_probe(it)) {
            let name = it.facts.name;
            match self.probed_port(it) {
                Some(port) => ports.push(format!("{name}:{port}")),
                None if it.facts.healthcheck().is_some() => {}
                None => {
                    let hint = format!("give it a healthcheck, or add \"{name}:PORT\" to `ready_ports`");
                    text += &comment(&format!("TODO: nothing shows when `{name}` has started; {hint}."));
                }
            }
        }
        if !ports.is_empty() {
            text += &comment("The load and the faults wait until these ports are open.");
            text += &format!("ready_ports = {}\n", list(&ports));
        }
        text
    }

    fn start_first(&self) -> String {
        let stores = self.all.iter().filter(|it| it.role == Role::Store && !self.is_skipped(it));
        let entry = |it: &Candidate<'_>| Some(format!("{}:{}", it.facts.name, self.probed_port(it)?));
        let ports = Vec::from_iter(stores.filter_map(entry));
        if !self.shape.is_application || ports.is_empty() {
            return String::new();
        }
        comment("In virtual time an application loads at once, so it starts only when these ports are open.")
            + &format!("start_first = {}\n", list(&ports))
    }

    fn needs_probe(&self, it: &Candidate<'_>) -> bool {
        let is_dependency = self.shape.is_node(it.facts.name) && !self.shape.is_endpoint(it.facts.name);
        let passes_early = |test: String| EARLY_HEALTHCHECKS.iter().any(|program| test.contains(program));
        is_dependency && it.role_behind(&self.all) != Role::Worker && it.facts.healthcheck().is_none_or(passes_early)
    }

    /// A wrong port would keep the run from starting. So a guess counts only for a server that is
    /// used, and whose image runs as no other server.
    fn probed_port(&self, it: &Candidate<'_>) -> Option<u16> {
        let facts = &it.facts;
        let is_used = self.all.iter().any(|other| other.facts.uses(facts));
        let others = self.all.iter().filter(|other| other.facts.words != facts.words);
        let mut servers = others.filter(|other| other.role == Role::Server);
        let is_shared = servers.any(|other| self.project.have_same_image(other.facts.name, facts.name));
        let is_likely = it.role != Role::Store && is_used && !is_shared;
        facts.port.filter(|port| !port.is_guess || is_likely).map(|port| port.number)
    }

    fn jobs(&self) -> String {
        let started = || self.all.iter().filter(|it| !self.is_skipped(it));
        let jobs = BTreeSet::from_iter(started().filter(|it| it.role == Role::Job).map(|it| it.facts.name));
        let has_default = started().any(|it| is_job(self.project, it.facts.name));
        if jobs.is_empty() && !has_default {
            return String::new();
        }
        format!("# These run once, and must succeed before the load begins.\njobs = {}\n", list(&Vec::from_iter(jobs)))
    }

    fn restart_policy(&self) -> String {
        let has_policy =
            |it: &Candidate<'_>| self.shape.is_node(it.facts.name) && it.facts.service.restart_policy().is_some();
        if self.shape.is_application && self.all.iter().any(has_policy) {
            "# A node that exits is started again, as in production.\nkeep_restart_policy = true\n".into()
        } else {
            String::new()
        }
    }
}

/// One line, whatever the names in it contain.
fn comment(text: &str) -> String {
    format!("# {}\n", base::escape::printable_line(text))
}
