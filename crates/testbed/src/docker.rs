//! Calls the `docker` program, and removes what a run has created in the engine.

use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use serde::{Deserialize, Serialize};

use crate::error::{Error, IoContext, Result, install};
use crate::registry::{RUN_VARIABLE, RunTag, SweepReport};

/// The label by which Compose marks the containers, volumes and networks of a project.
const PROJECT_LABEL: &str = "com.docker.compose.project";

/// A file in the project's folder says that its [egress filter](crate::egress) may exist.
const DIRECT_FILTER_FILE: &str = "filter-installed-directly";
const CONTAINER_FILTER_FILE: &str = "filter-installed-from-container";

/// How the network namespace of the engine is entered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EngineNetwork {
    /// It is ours, and we are root.
    Direct,
    /// By a container of the [tools image](DockerProject::tools_image).
    Container,
}

/// The part of a Docker engine that belongs to one run: the containers, volumes and networks with
/// its [`label`](Self::label), and the images and files named after it. All of it is removed when
/// the run ends, or by the next sweep.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct DockerProject {
    name: String,
    run: String,
    /// The engine's socket. The sweep may run in a shell with another context.
    host: String,
    folder: PathBuf,
}

impl DockerProject {
    /// Finds the engine, and enters a project with a random name into the registry.
    ///
    /// # Errors
    /// If no engine on this machine answers.
    pub fn register(tag: &RunTag) -> Result<DockerProject> {
        use std::hash::{BuildHasher as _, RandomState};
        use std::os::unix::fs::DirBuilderExt as _;
        let name = format!("assize-{:012x}", RandomState::new().hash_one(tag.run()) >> 16);
        // Servers keep their data here, and /tmp is often in memory.
        let temporary = std::env::var_os("TMPDIR").map_or(PathBuf::from("/var/tmp"), PathBuf::from);
        let folder = std::path::absolute(temporary.join(&name)).context(|| "find the current folder".into())?;
        let project = DockerProject { name, run: tag.run().into(), host: engine_socket()?, folder };
        project.run(["version"]).map_err(|error| no_engine(&project.host, &error.to_string()))?;
        tag.record(|entry| entry.docker.push(project.clone()))?;
        let made = std::fs::DirBuilder::new().mode(0o700).create(&project.folder);
        made.context(|| format!("make the folder `{}`", project.folder.display()))?;
        Ok(project)
    }

    /// The name of the Compose project.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The name for one of its containers, volumes, networks or images.
    pub fn name_of(&self, part: &str) -> String {
        format!("{}-{part}", self.name)
    }

    /// The option that marks a container or a network as the project's.
    pub fn label(&self) -> String {
        format!("--label={PROJECT_LABEL}={}", self.name)
    }

    /// A private folder for files that containers mount.
    pub fn folder(&self) -> &Path {
        &self.folder
    }

    /// The image that has `rm`, for files in the folder that only a container can delete.
    pub fn tools_image(&self) -> String {
        self.name_of("tools")
    }

    /// Points a command at the engine, and marks it as a process of the run.
    pub fn adopt(&self, mut command: Command) -> Command {
        command.env("DOCKER_HOST", &self.host).env_remove("DOCKER_CONTEXT").env(RUN_VARIABLE, &self.run);
        command.stdin(Stdio::null());
        command
    }

    /// A call of `docker`, in a process group of its own, so that Ctrl-C does not interrupt it.
    pub fn command(&self, arguments: impl IntoIterator<Item: AsRef<std::ffi::OsStr>>) -> Command {
        let mut command = self.adopt(Command::new("docker"));
        command.args(arguments).process_group(0);
        command
    }

    /// Runs `docker`, and returns its standard output.
    ///
    /// # Errors
    /// Its standard error, if it fails.
    pub fn run(&self, arguments: impl IntoIterator<Item: AsRef<std::ffi::OsStr>>) -> Result<String> {
        command_output(&mut self.command(arguments))
    }

    /// Makes the project's removal include the table of its [egress filter](crate::egress), which
    /// has the project's name.
    ///
    /// # Errors
    /// If the project's folder cannot be written.
    pub fn register_filter(&self, network: EngineNetwork) -> Result<()> {
        let file = self.folder.join(match network {
            EngineNetwork::Direct => DIRECT_FILTER_FILE,
            EngineNetwork::Container => CONTAINER_FILTER_FILE,
        });
        std::fs::write(&file, "").context(|| format!("write `{}`", file.display()))
    }

    /// Removes that table, if there is one.
    ///
    /// # Errors
    /// If `nft` fails.
    pub fn remove_filter(&self) -> Result<()> {
        let commands = crate::egress::removal(&self.name);
        if self.folder.join(DIRECT_FILTER_FILE).exists() {
            let nft = sut::find_program("nft").unwrap_or_else(|| "nft".into());
            command_output(Command::new(nft).arg(&commands).process_group(0))?;
        }
        if self.folder.join(CONTAINER_FILTER_FILE).exists() {
            let run = ["run", "--rm", "--pull=never", "--network=host", "--cap-drop=ALL", "--cap-add=NET_ADMIN"];
            self.run(run.into_iter().chain([&*self.label(), &self.tools_image(), "nft", &commands]))?;
        }
        self.forget_filter();
        Ok(())
    }

    /// Takes back [`register_filter`](Self::register_filter).
    pub fn forget_filter(&self) {
        for file in [DIRECT_FILTER_FILE, CONTAINER_FILTER_FILE] {
            let _ = std::fs::remove_file(self.folder.join(file));
        }
    }

    /// Removes everything. The caller has killed the run's processes, which could add more.
    pub(crate) fn remove(&self, swept: &mut SweepReport) {
        let label_filter = format!("--filter=label={PROJECT_LABEL}={}", self.name);
        let name_filter = format!("--filter=reference={}", self.name_of("*"));
        let mut remove = |kind: &str, list: &[&str], options: &[&str]| match self.remove_all(kind, list, options) {
            Ok(0) => {}
            Ok(count) => swept.done.push(format!("removed {}", base::text::counted(count, kind))),
            Err(error) => swept.left.push(format!("the {kind}s of the Compose project `{}`: {error}", self.name)),
        };
        let anonymous = self.anonymous_volumes(&label_filter);
        // `--volumes` removes only the anonymous volumes that were made for that container.
        remove("container", &["--quiet", "--all", &label_filter], &["--force", "--volumes"]);
        remove("volume", &["--quiet", &label_filter], &[]);
        for volume in anonymous {
            remove("volume", &["--quiet", &format!("--filter=name={volume}")], &[]);
        }
        remove("network", &["--quiet", &label_filter], &[]);
        // A container that is left must keep its filter.
        let is_stopped = self.run(["container", "ls", "--quiet", &label_filter]).is_ok_and(|ids| ids.trim().is_empty());
        let removed = if is_stopped {
            self.remove_filter().and_then(|()| self.remove_folder())
        } else {
            Err(Error::State(format!("the packet filter and the files of the Compose project `{}`", self.name)))
        };
        if removed.is_ok() {
            remove("image", &["--format={{.Repository}}", &name_filter], &[]);
        }
        swept.left.extend(removed.err().map(|error| error.to_string()));
    }

    /// Those of the project's containers. After an upgrade, a container has those of the one before it.
    fn anonymous_volumes(&self, label_filter: &str) -> Vec<String> {
        let mounts = self.run(["container", "ls", "--all", "--no-trunc", "--format={{.Mounts}}", label_filter]);
        let is_generated = |name: &&str| name.len() == 64 && name.bytes().all(|byte| byte.is_ascii_hexdigit());
        mounts.unwrap_or_default().split([',', '\n']).filter(is_generated).map(String::from).collect()
    }

    /// Lists and removes until none is left: the engine may still be busy with a request of a
    /// client that was killed.
    fn remove_all(&self, kind: &str, list: &[&str], options: &[&str]) -> Result<usize> {
        let mut count = 0;
        let mut removed = Ok(String::new());
        for attempt in 0..5 {
            let listed = self.run([kind, "ls"].iter().chain(list))?;
            if listed.trim().is_empty() {
                return Ok(count);
            }
            count = count.max(listed.lines().count());
            std::thread::sleep(std::time::Duration::from_millis(200 * attempt));
            removed = self.run([kind, "rm"].into_iter().chain(options.iter().copied()).chain(listed.lines()));
        }
        removed.map(|_| count)
    }

    fn remove_folder(&self) -> Result<()> {
        let remove = || match std::fs::remove_dir_all(&self.folder) {
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(()),
            removed => removed.context(|| format!("remove `{}`", self.folder.display())),
        };
        remove().or_else(|_| {
            let mount = format!("--volume={}:/project", self.folder.display());
            let run = ["run", "--rm", "--pull=never", "--network=none", &self.label(), &mount, &self.tools_image()];
            // `rm` fails on the mount point itself.
            let _ = self.run(run.into_iter().chain(["rm", "-rf", "/project"]));
            remove()
        })
    }
}

/// Runs a command, and returns its standard output.
///
/// # Errors
/// Its standard error, if it fails.
pub fn command_output(command: &mut Command) -> Result<String> {
    let program = command.get_program().display().to_string();
    // Further arguments may be secret.
    log::debug!("running `{program} {}`", command.get_args().next().unwrap_or_default().display());
    let output = command.output().context(|| format!("run `{program}`"))?;
    if output.status.success() {
        return Ok(String::from_utf8_lossy(&output.stdout).into_owned());
    }
    let stderr_text = String::from_utf8_lossy(&output.stderr).trim().replace('\n', "; ");
    Err(Error::State(format!("`{program}` says: {stderr_text}")))
}

/// The address of the engine that `docker` talks to, by `DOCKER_HOST` or the current context.
fn engine_socket() -> Result<String> {
    if sut::find_program("docker").is_none() {
        return Err(Error::State(format!("the program `docker` is missing; {}", install("docker.io"))));
    }
    let context = ["context", "inspect", "--format={{.Endpoints.docker.Host}}"];
    let host = match std::env::var("DOCKER_HOST") {
        Ok(host) if !host.is_empty() => host,
        _ => command_output(Command::new("docker").args(context))?.trim().to_string(),
    };
    if !host.starts_with("unix://") {
        let what = "`DOCKER_HOST` or the Docker context names an engine that is not on a socket of this machine".into();
        return Err(Error::Unsupported { what, hint: "run assize where the engine runs" });
    }
    Ok(host)
}

fn no_engine(host: &str, stderr_text: &str) -> Error {
    if stderr_text.to_lowercase().contains("permission denied") {
        let what = format!("this user may not use the Docker engine at `{host}`");
        return Error::Privilege { what, hint: "join the group `docker`, or run assize as root" };
    }
    let what = format!("no Docker engine answers at `{host}` ({stderr_text})");
    Error::Unsupported { what, hint: "start it: `sudo systemctl start docker`" }
}
