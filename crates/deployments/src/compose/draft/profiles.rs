//! Finds the profile that starts the application. Without one, many files start only its databases.

use std::collections::BTreeSet;

use super::nodes::DraftedNodes;
use super::role::Role;
use super::shape::Candidate;
use crate::compose::project::ComposeProject;
use crate::compose::source::ComposeSource;

/// Each costs one call of Compose.
const MAX_TRIED_PROFILES: usize = 8;

/// Loads the project. If it is neither an application nor a cluster, tries its profiles.
pub(super) fn load_with_application(source: &ComposeSource) -> Result<ComposeProject, String> {
    let plain = source.clone().load();
    let is_cluster = |project: &ComposeProject| DraftedNodes::new(project).shape.endpoints.len() > 1;
    if plain.as_ref().is_ok_and(|project| has_application(project) || is_cluster(project)) {
        return plain;
    }
    let load = |profile: String| ComposeSource { profiles: vec![profile], ..source.clone() }.load().ok();
    let mut projects = declared_profiles(source).into_iter().take(MAX_TRIED_PROFILES).filter_map(load);
    projects.find(has_application).map_or(plain, Ok)
}

fn has_application(project: &ComposeProject) -> bool {
    let nodes = DraftedNodes::new(project);
    let is_own_server = |it: &Candidate<'_>| it.role_behind(&nodes.all) == Role::Server && it.facts.product.is_none();
    nodes.shape.is_application && nodes.all.iter().any(is_own_server)
}

fn declared_profiles(source: &ComposeSource) -> BTreeSet<String> {
    let mut command = source.program.command();
    for file in &source.files {
        command.arg("--file").arg(file);
    }
    let output = command.args(["config", "--profiles"]).current_dir(source.folder()).output();
    let printed = output.map(|output| output.stdout).unwrap_or_default();
    String::from_utf8_lossy(&printed).lines().map(String::from).collect()
}
