//! Runs `nft` and `cp` of this machine on the run's containers and files.
//!
//! Root runs them directly. Other users can neither enter a container's network nor keep the
//! owners of files, so for them the programs run in a container. Its image is imported
//! from this machine's files, and removed with the project.

use std::collections::BTreeSet;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::OnceLock;

use sut::find_program;
use testbed::{DockerProject, EngineNetwork, Error, command_output, is_root};

use crate::compose::engine::ContainerState;
use crate::compose::shell::NetworkShell;

/// The registry uses `rm` to delete what containers have written.
const PROGRAMS: [&str; 4] = ["sh", "nft", "cp", "rm"];

/// Runs the host's programs on a project.
pub(crate) struct HostTools<'a> {
    pub docker: &'a DockerProject,
    /// The result of importing the image.
    image: OnceLock<Result<(), String>>,
}

impl<'a> HostTools<'a> {
    pub fn new(docker: &'a DockerProject) -> HostTools<'a> {
        HostTools { docker, image: OnceLock::new() }
    }

    /// Starts a shell in the network namespace of a container, or in an empty one.
    pub fn network_shell(&self, container: Option<&ContainerState>) -> Result<NetworkShell, Error> {
        spawn(self.in_network(container, &[])?.arg("sh"))
    }

    /// Starts the helper of flows in the network namespace of a container, and waits until it listens.
    pub fn flow_helper(&self, container: &ContainerState) -> Result<NetworkShell, Error> {
        let mut command = self.helper(crate::compose::FLOW_HELPER.0, container, "--cap-add=NET_RAW")?;
        let mut helper = spawn(&mut command)?;
        // The command holds the write end of the pipe open.
        drop(command);
        helper.expect("ready").map_err(Error::State)?;
        Ok(helper)
    }

    /// Starts a built-in program in the network namespace of the engine.
    pub fn engine_helper(&self, name: &str, network: EngineNetwork) -> Result<NetworkShell, Error> {
        let assize = std::env::current_exe().unwrap_or_default();
        let mut command = match network {
            EngineNetwork::Direct => self.docker.adopt(Command::new(&assize)),
            EngineNetwork::Container => {
                let mount = format!("--volume={0}:{0}:ro", assize.display());
                let capabilities = ["--cap-drop=ALL", "--cap-add=NET_ADMIN", "--cap-add=NET_RAW"];
                let mut command =
                    self.in_container(&[&["-i", "--network=host", &mount], &capabilities[..]].concat())?;
                command.arg(&assize);
                command
            }
        };
        // It must outlast Ctrl-C, which ends a recording.
        spawn(command.args(["client", name]).process_group(0))
    }

    /// A command that runs a built-in program in the network of a container. `option` is for `docker run`.
    pub fn helper(&self, name: &str, container: &ContainerState, option: &str) -> Result<Command, Error> {
        let assize = std::env::current_exe().unwrap_or_default();
        let mount = format!("--volume={0}:{0}:ro", assize.display());
        let mut command = self.in_network(Some(container), &[option, &mount])?;
        command.arg(&assize).args(["client", name]);
        Ok(command)
    }

    /// A command that enters a network namespace. The caller appends the program. `options` are for `docker run`.
    fn in_network(&self, container: Option<&ContainerState>, options: &[&str]) -> Result<Command, Error> {
        let enter = match container {
            Some(container) => container.local_pid().map(|pid| ("nsenter", format!("--net=/proc/{pid}/ns/net"))),
            None => Some(("unshare", "--net".to_string())),
        };
        if let Some((program, network)) = enter.filter(|_| is_root()) {
            let mut command = self.docker.adopt(Command::new(program));
            command.arg(network);
            return Ok(command);
        }
        let network = container.map_or("--network=none".to_string(), |it| format!("--network=container:{}", it.id));
        self.in_container(&[&["-i", &network, "--cap-drop=ALL", "--cap-add=NET_ADMIN"], options].concat())
    }

    /// Copies a file or folder into the project's folder, with its owners and modes.
    pub fn copy(&self, from: &Path, to: &Path) -> Result<(), Error> {
        if is_root() {
            return command_output(self.docker.adopt(Command::new("cp")).arg("-a").args([from, to])).map(drop);
        }
        let folder = self.docker.folder().display();
        let mounts = [format!("--volume={}:/source:ro", from.display()), format!("--volume={folder}:{folder}")];
        let mut command = self.in_container(&["--network=none", &mounts[0], &mounts[1]])?;
        command_output(command.args(["cp", "-a", "/source"]).arg(to)).map(drop)
    }

    /// Makes sure that the registry can delete what containers write into the project's folder.
    pub fn prepare_removal(&self) -> Result<(), Error> {
        if is_root() { Ok(()) } else { self.in_container(&[]).map(drop) }
    }

    /// A `docker run` command for the tools image. The caller appends the program.
    pub fn in_container(&self, options: &[&str]) -> Result<Command, Error> {
        let imported = self.image.get_or_init(|| self.import().map_err(|error| error.to_string()));
        imported.clone().map_err(|why| Error::State(format!("the image with `nft` and `cp` cannot be made: {why}")))?;
        let mut command = self.docker.command(["run", "--rm", "--pull=never", "--log-driver=none"]);
        command.arg(self.docker.label()).args(options).arg(self.docker.tools_image());
        Ok(command)
    }

    fn import(&self) -> Result<(), Error> {
        let programs: Vec<PathBuf> = PROGRAMS.into_iter().filter_map(find_program).collect();
        // `ldd` fails for a static program, which needs no library.
        let listed = Command::new("ldd").args(&programs).args(std::env::current_exe()).stdin(Stdio::null()).output();
        let listed = listed.map(|output| String::from_utf8_lossy(&output.stdout).into_owned()).unwrap_or_default();
        let libraries = listed.split_whitespace().filter(|word| word.starts_with('/') && !word.ends_with(':'));
        let files: BTreeSet<PathBuf> = libraries.map(PathBuf::from).chain(programs.iter().cloned()).collect();
        let archive = self.docker.folder().join("tools.tar");
        command_output(Command::new("tar").arg("-chf").arg(&archive).args(&files))?;
        let folders = files.iter().filter_map(|file| file.parent()?.to_str()).collect::<BTreeSet<_>>();
        let folders = Vec::from_iter(folders).join(":");
        let mut import =
            self.docker.command(["import", &format!("--change=ENV PATH={folders} LD_LIBRARY_PATH={folders}")]);
        command_output(import.arg(&archive).arg(self.docker.tools_image())).map(drop)
    }
}

fn spawn(command: &mut Command) -> Result<NetworkShell, Error> {
    NetworkShell::spawn(command).map_err(|source| Error::Io { what: "enter a container's network".into(), source })
}
