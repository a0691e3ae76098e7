//! Sets the restart policies of the nodes once they are ready: none, or those of the Compose file.

use std::collections::BTreeMap;

use compose_system::{ComposeProject, ComposeSystem};
use testbed::DockerProject;

/// Without a policy, an exit is a finding.
pub(crate) fn apply<'a>(
    system: &ComposeSystem,
    project: &ComposeProject,
    docker: &DockerProject,
    services: impl Iterator<Item = &'a String>,
) -> Result<(), testbed::Error> {
    let mut containers: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for service in services {
        let policy = project.services[service].restart_policy().filter(|_| system.keeps_restart_policy);
        containers.entry(policy.unwrap_or("no".into())).or_default().push(docker.name_of(service));
    }
    containers.into_iter().try_for_each(|(policy, containers)| {
        docker.run(["update".into(), format!("--restart={policy}")].into_iter().chain(containers)).map(drop)
    })
}

/// Says which policy applies, if a node has one.
pub(crate) fn note(system: &ComposeSystem, project: &ComposeProject) -> Option<String> {
    let describe = |node: &String| Some(format!("`{}` of {node}", project.services[node].restart_policy()?));
    let policies = Vec::from_iter(system.selection.nodes.iter().filter_map(describe)).join(", ");
    (!policies.is_empty()).then(|| match system.keeps_restart_policy {
        true => format!("restart policies apply: {policies}"),
        false => format!("restart policies are removed: {policies}; `system.keep_restart_policy = true` keeps them"),
    })
}
