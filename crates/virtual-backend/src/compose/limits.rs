//! Names what virtual time cannot model of a Compose project, before the run.

use deployments::compose::{ComposeProject, UnmodelledAttributes};
use runner::RunPlan;
use sut::RunError;

/// Refuses what would make the run meaningless, and returns notes on the rest.
pub(super) fn check(project: &ComposeProject, plan: &RunPlan) -> Result<Vec<String>, RunError> {
    let UnmodelledAttributes { refusals: mut refused, notes, .. } = UnmodelledAttributes::from_project(project);
    let uses_engine = |(_, text): &(String, String)| text.contains("{container}");
    refused.extend(
        plan.settings
            .texts()
            .into_iter()
            .filter(uses_engine)
            .map(|(setting, _)| format!("`{{container}}` in `{setting}`")),
    );
    if let Some(unknown) = plan.test_services().into_iter().find(|name| !project.services.contains_key(*name)) {
        return Err(RunError::Unavailable(format!("a test names the service `{unknown}`, which is not started")));
    }
    if refused.is_empty() {
        return Ok(notes);
    }
    let hint = "change that, in a second Compose file if you like, or run it under Docker: `--real-time`, `--set testbed=compose`";
    Err(RunError::Unavailable(format!("virtual time cannot model {}; {hint}", refused.join(", "))))
}
