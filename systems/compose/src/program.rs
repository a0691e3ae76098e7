//! Finds the Compose program: the plugin `docker compose`, or else `docker-compose`.

use std::process::{Command, Stdio};

use serde::{Deserialize, Serialize};
use sut::{MissingDependency, find_program};

/// One of the two ways to call Compose.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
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
            way_out: testbed::install("docker.io docker-compose"),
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
}
