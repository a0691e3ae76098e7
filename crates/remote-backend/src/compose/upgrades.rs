//! Upgrades a service to another image. Compose replaces its container, and keeps its volumes.

use std::io;
use std::time::SystemTime;

use base::NodeId;
use base::thread::lock;
use deployments::compose::ComposeProject;
use fault::Injection;
use runner::{PlannedSchedule, Unsupported};
use sut::{Deployment as _, RunError};
use testbed::DockerProject;

use crate::compose::containers::ComposeNodes;
use crate::compose::{engine, restarts, rewrite};

/// The output of a service's earlier containers, which the engine removes with them.
#[derive(Default)]
pub(crate) struct ReplacedLog {
    pub text: Vec<u8>,
    pub timed_lines: Vec<(SystemTime, String)>,
}

/// Why a fault cannot be injected, if it is an upgrade that this Compose would fail at halfway.
pub(crate) fn unsupported(injection: &Injection, project: &ComposeProject) -> Option<Unsupported> {
    injection.spec.effect.rolling_restart()?.image.as_ref()?;
    let reason = "Compose 1 cannot recreate a container on Docker Engine 26 or later";
    let hint = "install Compose 2 or later (`docker compose`), or run it in virtual time: `--set testbed=virtual`";
    (!project.source.program.can_recreate()).then(|| Unsupported::new(reason, hint))
}

/// Pulls the images that the engine lacks, so that no service is down during a download.
pub(crate) fn pull_images(schedule: &PlannedSchedule, docker: &DockerProject) -> Result<(), RunError> {
    for image in schedule.faults.iter().filter_map(|fault| fault.spec.effect.rolling_restart()?.image.clone()) {
        let found =
            docker.run(["image", "inspect", "--", &image]).or_else(|_| docker.run(["pull", "--quiet", "--", &image]));
        found
            .map_err(|why| RunError::Unavailable(format!("the image `{image}` of the upgrade cannot be had: {why}")))?;
    }
    Ok(())
}

impl ComposeNodes<'_> {
    /// Gives a stopped node new containers. Those that share its network keep their images.
    ///
    /// Compose must also start them: only then does it copy inline configs and secrets, and run the hooks.
    pub fn replace_containers(&self, node: NodeId, image: &str) -> io::Result<()> {
        let services = &self.services[node.index()];
        services.iter().try_for_each(|service| self.keep_log(service))?;
        let mut file = rewrite::with_image(&self.compose_file, &self.system.selection.nodes[node.index()], image);
        for service in services {
            file["services"][service]["restart"] = restarts::final_policy(self.system, self.project, service).into();
        }
        // It may have secrets, so it stays in the project's folder.
        let output = self.tools.docker.folder().join("upgrade.log");
        std::fs::write(&output, "")?;
        let mut up = self.spawn_up(&file, &["--no-deps", "--no-build", "--force-recreate"], services, &output)?;
        if !sut::ends_within(&mut up, self.system.info().start_timeout) {
            up.kill().and_then(|()| up.wait())?;
            return Err(io::Error::other("Compose or a hook did not end within `system.start_limit`"));
        }
        if up.wait()?.success() {
            return Ok(());
        }
        let printed = plan::secret::redact(&String::from_utf8_lossy(&std::fs::read(output)?));
        Err(io::Error::other(printed.trim().lines().last().unwrap_or("Compose has failed")))
    }

    fn keep_log(&self, service: &str) -> io::Result<()> {
        let text = std::fs::read(self.save_log(service))?;
        let mut logs = lock(&self.replaced_logs);
        let log = logs.entry(service.into()).or_default();
        log.text = text;
        log.timed_lines.extend(engine::timed_log(self.tools.docker, service)?);
        Ok(())
    }
}
