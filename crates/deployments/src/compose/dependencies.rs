//! What a service waits for before it starts.

use std::collections::BTreeSet;

use crate::compose::project::ComposeProject;
use crate::compose::service::texts;

/// An entry of `depends_on`, or one that another setting implies.
#[derive(Clone, Debug)]
pub struct ServiceDependency {
    /// The service that is awaited.
    pub service: String,
    /// The state that it must reach.
    pub condition: StartCondition,
    /// If false, the wait also ends when that service fails.
    pub is_required: bool,
}

/// The `condition` of a dependency.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StartCondition {
    /// Its container has started.
    Started,
    /// Its healthcheck passes.
    Healthy,
    /// It has exited with 0.
    Completed,
}

impl ComposeProject {
    /// What a service of this project waits for.
    pub fn dependencies(&self, name: &str) -> Vec<ServiceDependency> {
        let spec = &self.services[name].spec;
        let declared = spec["depends_on"].as_object().into_iter().flatten().map(|(other, _)| other.as_str());
        let listed = ["depends_on", "links", "volumes_from"].into_iter().flat_map(|key| texts(&spec[key]));
        let listed = listed.filter_map(|entry| entry.split(':').next());
        let dependency = |other: &str| {
            let entry = &spec["depends_on"][other];
            let condition = match entry["condition"].as_str() {
                Some("service_healthy") => StartCondition::Healthy,
                Some("service_completed_successfully") => StartCondition::Completed,
                _ => StartCondition::Started,
            };
            ServiceDependency { service: other.into(), condition, is_required: entry["required"] != false }
        };
        declared
            .chain(listed)
            .chain([self.network_owner(name)])
            .filter(|other| *other != name)
            .map(dependency)
            .collect()
    }

    /// The services that this one waits for, directly or through others.
    pub(crate) fn all_dependencies(&self, name: &str) -> BTreeSet<String> {
        let mut found = BTreeSet::new();
        let mut pending = self.dependencies(name);
        while let Some(ServiceDependency { service, .. }) = pending.pop() {
            if self.services.contains_key(&service) && found.insert(service.clone()) {
                pending.extend(self.dependencies(&service));
            }
        }
        found
    }

    /// Whether others depend on this service, but none requires it. The project starts even if it fails.
    pub fn is_optional(&self, name: &str) -> bool {
        let dependencies = self.dependencies_on(name);
        !dependencies.is_empty() && dependencies.iter().all(|dependency| !dependency.is_required)
    }

    pub(crate) fn is_awaited_to_end(&self, name: &str) -> bool {
        self.dependencies_on(name).iter().any(|dependency| dependency.condition == StartCondition::Completed)
    }

    fn dependencies_on(&self, name: &str) -> Vec<ServiceDependency> {
        let all = self.services.keys().flat_map(|service| self.dependencies(service));
        all.filter(|dependency| dependency.service == name).collect()
    }
}
