//! Runs `nft` and `cp` of this machine on the run's containers and files.
//!
//! Root runs them directly. Other users can neither enter a container's network nor keep the
//! owners of files, so for them the programs run in a container. Its image is imported
//! from this machine's files, and removed with the project.

use std::collections::BTreeSet;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::OnceLock;

use runner::Unsupported;
use sut::find_program;
use testbed::{DockerProject, EngineNetwork, Error, command_output, is_root};

use crate::compose::engine::ContainerState;
use crate::filter::lookups::NameServer;
use crate::filter::shell::NetworkShell;
use crate::filter::{self, NodeNetwork};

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
    fn flow_helper(&self, container: &ContainerState) -> Result<NetworkShell, Error> {
        let mut command = self.helper(filter::HELPER, container, "--cap-add=NET_RAW")?;
        let mut helper = spawn(&mut command)?;
        // The command holds the write end of the pipe open.
        drop(command);
        helper.expect("ready").map_err(Error::State)?;
        Ok(helper)
    }

    /// Why packet filtering is unsupported; `None` if a test rule works in an empty network namespace.
    pub fn filter_obstacle(&self) -> Option<Unsupported> {
        filter::missing_nft().or_else(|| {
            let shell = self.network_shell(None).map_err(|error| error.to_string());
            let error = shell.and_then(|mut shell| filter::try_rule(&mut shell)).err()?;
            let hint = "use a kernel with nf_tables, and an engine that grants CAP_NET_ADMIN";
            Some(Unsupported::new(&format!("packets cannot be filtered here: {error}"), hint))
        })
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
        let libraries =
            crate::libraries::of_programs(&[&programs[..], &Vec::from_iter(std::env::current_exe())].concat());
        let files: BTreeSet<PathBuf> = libraries.into_iter().chain(programs).collect();
        let archive = self.docker.folder().join("tools.tar");
        command_output(Command::new("tar").arg("-chf").arg(&archive).args(&files))?;
        let folders = files.iter().filter_map(|file| file.parent()?.to_str()).collect::<BTreeSet<_>>();
        let folders = Vec::from_iter(folders).join(":");
        let mut import =
            self.docker.command(["import", &format!("--change=ENV PATH={folders} LD_LIBRARY_PATH={folders}")]);
        command_output(import.arg(&archive).arg(self.docker.tools_image())).map(drop)
    }
}

/// The network namespace of a container's current start.
pub(crate) struct ContainerNetwork<'a>(pub &'a HostTools<'a>, pub &'a ContainerState);

impl NodeNetwork for ContainerNetwork<'_> {
    fn id(&self) -> String {
        self.1.pid.to_string()
    }

    fn shell(&self) -> Result<NetworkShell, String> {
        self.0.network_shell(Some(self.1)).map_err(|error| error.to_string())
    }

    fn helper(&self) -> Result<NetworkShell, String> {
        self.0.flow_helper(self.1).map_err(|error| error.to_string())
    }

    fn name_server(&self) -> NameServer {
        NameServer::Docker
    }
}

fn spawn(command: &mut Command) -> Result<NetworkShell, Error> {
    NetworkShell::spawn(command).map_err(|source| Error::Io { what: "enter a container's network".into(), source })
}
