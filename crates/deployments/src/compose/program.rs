//! Finds the Compose program: the plugin `docker compose`, or else `docker-compose`. Knows what its versions can do.

use std::process::{Command, Stdio};

use serde::{Deserialize, Serialize};
use sut::{MissingDependency, find_program};

/// The first Compose whose builds can refer to services, and the first engine whose BuildKit has such contexts.
const COMPOSE_WITH_LINKS: [u32; 2] = [2, 33];
const ENGINE_WITH_LINKS: [u32; 2] = [23, 0];
/// From this version on, an image's description lacks `ContainerConfig`, which Compose 1 reads to keep volumes.
const ENGINE_WITHOUT_COMPOSE_1: [u32; 2] = [26, 0];

/// One of the two ways to call Compose.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum ComposeProgram {
    /// `docker compose`.
    #[default]
    Plugin,
    /// `docker-compose`, of any version.
    Standalone,
}

impl ComposeProgram {
    /// Finds the installed Compose program, preferring the plugin.
    ///
    /// # Errors
    /// If neither is installed.
    pub fn find() -> Result<ComposeProgram, MissingDependency> {
        let version = || ComposeProgram::Plugin.command().arg("version").output();
        if sut::memo::remember("the Compose plugin", || version().is_ok_and(|output| output.status.success())) {
            return Ok(ComposeProgram::Plugin);
        }
        find_program("docker-compose").map(|_| ComposeProgram::Standalone).ok_or_else(|| MissingDependency {
            what: "Compose (`docker compose` or `docker-compose`)".into(),
            hint: testbed::install(packages(&std::fs::read_to_string("/etc/os-release").unwrap_or_default())),
        })
    }

    /// The command name, as users type it.
    pub fn name(self) -> &'static str {
        match self {
            ComposeProgram::Plugin => "docker compose",
            ComposeProgram::Standalone => "docker-compose",
        }
    }

    /// A [`Command`] that runs Compose, without further arguments.
    pub fn command(self) -> Command {
        let mut words = self.name().split(' ');
        let mut command = Command::new(words.next().unwrap_or_default());
        command.args(words).stdin(Stdio::null());
        command
    }

    /// Whether it can replace a container on this machine's engine.
    pub fn can_recreate(self) -> bool {
        let is_compose_1 = self.version().is_some_and(|[major, _]| major == 1);
        !is_compose_1 || engine_version() < Some(ENGINE_WITHOUT_COMPOSE_1)
    }

    /// Whether a build can take the image of another service as a context.
    pub(crate) fn links_builds(self) -> bool {
        sut::memo::remember("links between builds", || {
            let buildx = Command::new("docker").args(["buildx", "version"]).stdin(Stdio::null()).output();
            let has_buildkit = buildx.is_ok_and(|output| output.status.success())
                && std::env::var_os("DOCKER_BUILDKIT").is_none_or(|value| value != "0");
            // Some distributions build today's Compose without its number, and it then says `dev`.
            let is_new = self.version().is_none_or(|version| version >= COMPOSE_WITH_LINKS);
            has_buildkit && is_new && engine_version() >= Some(ENGINE_WITH_LINKS)
        })
    }

    fn version(self) -> Option<[u32; 2]> {
        printed_version(self.command().args(["version", "--short"]))
    }
}

fn engine_version() -> Option<[u32; 2]> {
    printed_version(Command::new("docker").args(["version", "--format={{.Server.Version}}"]).stdin(Stdio::null()))
}

/// The major and minor number in an output like `v2.40.3+ds1`.
fn printed_version(command: &mut Command) -> Option<[u32; 2]> {
    let printed = testbed::command_output(command).ok()?;
    let mut numbers = printed.trim().trim_start_matches('v').split('.').map(|number| number.parse().ok());
    Some([numbers.next()??, numbers.next()??])
}

/// The packages with an engine and Compose, by the text of `/etc/os-release`. Ubuntu's `docker-compose` is Compose 1.
fn packages(os_release: &str) -> &'static str {
    let mut families = os_release.lines().filter(|line| line.starts_with("ID=") || line.starts_with("ID_LIKE="));
    if families.any(|line| line.contains("ubuntu")) {
        "docker.io docker-compose-v2"
    } else {
        "docker.io docker-compose"
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ubuntu_and_its_relatives_have_compose_under_another_name() {
        assert_eq!(packages("ID=ubuntu\nID_LIKE=debian\n"), "docker.io docker-compose-v2");
        assert_eq!(packages("ID=linuxmint\nID_LIKE=\"ubuntu debian\"\n"), "docker.io docker-compose-v2");
        assert_eq!(packages("ID=debian\n"), "docker.io docker-compose");
    }

    #[test]
    fn versions_are_read_as_the_distributions_print_them() {
        let read = |text| printed_version(Command::new("echo").arg(text));
        assert_eq!(["v2.40.3", "26.1.5+dfsg1", "dev"].map(read), [Some([2, 40]), Some([26, 1]), None]);
    }
}
