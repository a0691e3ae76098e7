//! The [`CommandHost`] capability: runs the plan's own commands while the run goes on.

use std::fs::File;
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::{Child, Command};

use base::NodeId;
use sut::{Site, System};

use crate::extension::sandbox::ServiceSandbox;
use crate::run_folder::output_line::OutputLine;
use crate::run_folder::secrets;

/// Starts commands beside the clients or inside a service, without waiting for them. Those that
/// still run are killed with the nodes.
pub trait CommandHost {
    /// The system and its addresses, for the templates of commands.
    fn deployed(&self) -> (&System, &Site);

    /// Starts a command, and returns its id.
    ///
    /// # Errors
    /// Why it cannot be started.
    fn start_command(&mut self, command: &HostCommand) -> Result<usize, String>;

    /// The exit code of a command that has ended. After a signal it is 128 and the signal's number.
    fn exit_code(&mut self, id: usize) -> Option<i32>;

    /// Begins to kill a command with all its processes.
    fn kill_command(&mut self, id: usize);

    /// Makes a command that hangs print its stacks, and returns whether it can. It may exit after that.
    fn request_stacks(&mut self, _id: usize) -> bool {
        false
    }

    /// A number that grows whenever a node is started again.
    fn restarts(&mut self, node: NodeId) -> u64;

    /// The node that a service is, or is a part of.
    fn node_of(&self, service: &str) -> Option<NodeId> {
        service.parse().ok()
    }

    /// Copies a folder of a service to the new folder `to`. Returns whether the service has it.
    ///
    /// # Errors
    /// If it cannot be read.
    fn copy_from_service(&mut self, _service: &str, _folder: &str, _to: &Path) -> Result<bool, String> {
        Err("this testbed has no services".into())
    }

    /// Identifies the network of a service, or of the clients. Services may share one, and a restart
    /// may replace it. `None` if the service is not running.
    fn network_of(&mut self, _service: Option<&str>) -> Option<u64> {
        Some(0)
    }

    /// Listens on 127.0.0.1 in that network, where no fault affects the traffic. Port 0 means any.
    ///
    /// # Errors
    /// Why that is not possible.
    fn listen(&mut self, _service: Option<&str>, _port: u16) -> Result<TcpListener, String> {
        Err("this testbed cannot listen for commands".into())
    }

    /// Call after writing to a connection of such a listener, or closing it. In virtual time the
    /// program at its other end would not notice otherwise.
    fn wake(&mut self, _service: Option<&str>) {}

    /// The port that a node listens on under this name. Clients may know a published one instead.
    fn own_port(&self, node: NodeId, name: &str) -> Option<u16> {
        Some(self.deployed().1.layout.address(node, name)?.port())
    }

    /// Leads the TCP connections to the port `alias` of a node to its `port`, also after a restart. A
    /// fault on one of the two ports spares the connections of the other.
    ///
    /// # Errors
    /// Why that is not possible.
    fn alias_port(&self, _node: NodeId, _alias: u16, _port: u16) -> Result<(), String> {
        Err("this testbed cannot open further ports".into())
    }

    /// The log lines so far, if they reach the run folder only at the end.
    fn delayed_logs(&mut self) -> Vec<OutputLine> {
        Vec::new()
    }

    /// `None` unless the services are certain to have no route out.
    fn as_sandbox(&mut self) -> Option<&mut dyn ServiceSandbox> {
        None
    }
}

/// Connects a command to the user's terminal. Only backends that run by the wall clock use it.
pub trait Foreground: Send + Sync {
    /// Whether it is for this command.
    fn takes(&self, command: &HostCommand) -> bool;

    /// Whether the programs that the command starts may outlive the run, as an editor must.
    fn spares_children(&self) -> bool;

    /// Starts the command. `output` gets what the run is to check.
    ///
    /// # Errors
    /// If it cannot be started.
    fn spawn(&self, command: Command, output: File) -> std::io::Result<Child>;

    /// Ends the command unless it has ended, and waits for the rest of its output.
    fn finish(&self, child: &mut Child);
}

/// One start of a command.
#[derive(Clone, Debug, Default)]
pub struct HostCommand {
    /// The service in which it runs; `None` beside the clients.
    pub service: Option<String>,
    /// The program and its arguments.
    pub words: Vec<String>,
    /// Further environment variables, which may be secret.
    pub env: Vec<(String, String)>,
    /// An existing file of this machine, to which its standard output and error are appended.
    pub output: PathBuf,
    /// The table of `[tests]` that it belongs to.
    pub test: Option<String>,
}

impl HostCommand {
    /// A command beside the clients. Creates its output file, which only the owner can read.
    ///
    /// # Errors
    /// If that file cannot be created.
    pub fn new(words: Vec<String>, output: PathBuf) -> std::io::Result<HostCommand> {
        use std::os::unix::fs::OpenOptionsExt as _;
        output.parent().map(std::fs::create_dir_all).transpose()?;
        File::options().write(true).create(true).truncate(true).mode(0o600).open(&output)?;
        Ok(HostCommand { service: None, test: None, env: secrets::required_variables(&words), words, output })
    }
}

/// The words that run a line in the shell.
pub(crate) fn in_shell(line: String) -> Vec<String> {
    vec!["/bin/sh".into(), "-c".into(), line]
}
