//! What differs in the runs of a recording, which start their services again and again from saved files.

use deployments::compose::ComposeSystem;
use runner::RunPlan;

pub(crate) fn has_recording(plan: &RunPlan) -> bool {
    plan.settings.has("api.har") || plan.settings.has("api.recording")
}

/// Whether a fixture or a job may put keys into a Redis, which a saved start would lose. That is a guess: the
/// first replay then goes without a saved start, and shows whether it is so.
pub fn may_fill_redis(plan: &RunPlan) -> bool {
    let Some(system) = ComposeSystem::from_deployment(&*plan.system.deployment) else { return false };
    let has_setup = plan.settings.has("fixture.setup") || !system.selection.jobs.is_empty();
    let mut specs = system.project.iter().flat_map(|project| &project.services);
    has_setup
        && specs.any(|(name, service)| {
            let text = format!("{name} {}", service.spec).to_lowercase();
            ["redis", "valkey", "6379"].iter().any(|word| text.contains(word))
        })
}
