use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use base::{Lies, NodeId, Seed};
use history::{Function, Invocation};
use plan::Table;
use proto::Target;
use proto::client::Client;
use testbed::{Layout, NodeSpec, PortSpec};

use crate::maelstrom::{MaelstromSettings, Speech};
use crate::question::{Question, Readiness, succeeds_within};
use crate::secured::Secured;

/// The name of the port that clients dial.
pub const CLIENT_PORT: &str = "client";

/// How long a [`System::leader_command`] may take.
pub const LEADER_COMMAND_LIMIT: Duration = Duration::from_secs(3);

/// How a system comes to run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Deployment {
    /// The testbed starts its nodes as processes.
    Processes {
        /// The ports each node listens on; clients use the one named [`CLIENT_PORT`].
        ports: Vec<PortSpec>,
        /// The nodes speak `proto::wire` frames to each other, so links can run through relays.
        relayed: bool,
    },
    /// It runs already: the bench only talks to it, and cannot harm its processes or links.
    Attached(Vec<SocketAddr>),
}

/// Where one run of a system lives.
#[derive(Clone, Debug)]
pub struct Site {
    /// Addresses of nodes and links.
    pub layout: Layout,
    /// The run folder; each node has `nodes/n1/` in it.
    pub folder: PathBuf,
    /// Goes before every key, so that runs against one cluster do not see each other.
    pub prefix: String,
    /// The run's seed.
    pub seed: Seed,
}

impl Site {
    /// Where a node listens, by the name of the port.
    ///
    /// # Panics
    /// If the layout was made without this port: a bug in the system's description.
    pub fn address(&self, node: NodeId, port: &str) -> SocketAddr {
        self.layout.address(node, port).unwrap_or_else(|| panic!("{node} has no port `{port}`"))
    }

    /// The folder of a node's data and log.
    pub fn node_folder(&self, node: NodeId) -> PathBuf {
        self.folder.join("nodes").join(node.to_string())
    }
}

/// Who a node says it is.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Observed {
    /// It says that it leads.
    pub leads: bool,
    /// Its term, ballot or view.
    pub epoch: u64,
    /// Further gauges: name and value.
    pub gauges: Vec<(String, u64)>,
}

/// Makes the command of the program that asks a node on behalf of a process.
pub type MakeProgram = Box<dyn Fn(u32, NodeId) -> Command + Send>;

/// Something that is needed and not here.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Missing {
    /// What: "program `etcd`".
    pub what: String,
    /// The way out: "install it with `apt-get install etcd-server`".
    pub way_out: String,
}

/// A system under test.
pub trait System: Send + Sync {
    /// Its name in plans and reports.
    fn name(&self) -> &str;

    /// How many servers it has.
    fn nodes(&self) -> usize;

    /// How it comes to run.
    fn deployment(&self) -> Deployment;

    /// What is needed to run it and not here.
    fn missing(&self) -> Vec<Missing> {
        Vec::new()
    }

    /// Names and versions of the programs under test.
    fn versions(&self) -> Vec<(String, String)> {
        Vec::new()
    }

    /// How to start a node, first or again.
    fn spec(&self, node: NodeId, site: &Site) -> NodeSpec;

    /// As whom its nodes run where assize runs as root; as root too if it does not say.
    fn user(&self) -> Option<&str> {
        None
    }

    /// A command that asks a node to stop, beside the signals of the testbed: program and
    /// arguments.
    fn stop(&self, _node: NodeId, _site: &Site) -> Option<(PathBuf, Vec<String>)> {
        None
    }

    /// Whether the node serves: one attempt, answered within a second.
    ///
    /// # Errors
    /// Why not (yet).
    fn ready(&self, node: NodeId, site: &Site) -> Result<(), String>;

    /// What [`ready`](System::ready) asks, for whoever has other sockets and another clock.
    fn readiness(&self, _node: NodeId, _site: &Site) -> Readiness {
        Readiness::Unknown
    }

    /// How long a start may take until the system counts as broken.
    fn start_limit(&self) -> Duration {
        Duration::from_secs(20)
    }

    /// How long the system needs after a heal before it must serve on every node.
    fn settle(&self) -> Duration {
        Duration::from_secs(1)
    }

    /// Asks a node who it is; `None` if it does not answer or has no notion of leading.
    fn observe(&self, node: NodeId, site: &Site) -> Option<Observed> {
        match self.leader_command(node, site) {
            Some(command) => {
                Some(Observed { leads: succeeds_within(&command, LEADER_COMMAND_LIMIT)?, ..Observed::default() })
            }
            None => self.identity(node, site)?.ask().ok(),
        }
    }

    /// Whether its nodes can be asked who leads. If not, faults do not wait for a leader.
    fn reports_leader(&self) -> bool {
        self.speech().is_none()
    }

    /// A shell command that exits with 0 if this node is the leader, in place of
    /// [`identity`](System::identity). It is killed after [`LEADER_COMMAND_LIMIT`].
    fn leader_command(&self, _node: NodeId, _site: &Site) -> Option<String> {
        None
    }

    /// What [`observe`](System::observe) asks, for whoever has other sockets and another clock;
    /// `None` if the system has no notion of leading.
    fn identity(&self, _node: NodeId, _site: &Site) -> Option<Question<Observed>> {
        None
    }

    /// What makes a liar of a node, or an honest one of a liar; `None` if the system has no such
    /// thing.
    fn lie(&self, _node: NodeId, _site: &Site, _lies: Lies) -> Option<Question<()>> {
        None
    }

    /// How often the node has made writes durable since its process began (write-ahead log, where
    /// it tells them apart); `None` if it does not say.
    fn syncs(&self, _node: NodeId, _site: &Site) -> Option<u64> {
        None
    }

    /// Which functions its client can do: those of registers, if it does not say.
    fn functions(&self) -> Vec<Function> {
        Function::OF_REGISTERS.to_vec()
    }

    /// Tells the section `[client]` what is missing or wrong in it when these functions of an
    /// object are asked; `one_key`: of a single one. Only systems that the plan describes have
    /// something to tell.
    fn check_client(&self, _client: &Table<'_>, _object: &str, _functions: &[Function], _one_key: bool) {}

    /// Of whom the final phase asks this. What changes nothing is asked of every node by itself, so
    /// that a node which lost something has nowhere to hide; what changes something (the last
    /// `drain` of a queue) is asked once, of whoever leads.
    fn asked_last(&self, invocation: &Invocation) -> Vec<Target> {
        if invocation.request.function.is_mutation() {
            return vec![Target::Leader];
        }
        NodeId::all(self.nodes()).map(Target::Only).collect()
    }

    /// A client for some of the logical processes, by the number of its connection group.
    fn client(&self, group: u32, site: &Site) -> Box<dyn Client>;

    /// How clients make sure whom they speak to, if they speak TLS.
    fn secured(&self, _site: &Site) -> Option<Secured> {
        None
    }

    /// The programs that clients speak to over their standard input and output, if they speak to no
    /// sockets.
    fn client_programs(&self, _site: &Site) -> Option<MakeProgram> {
        None
    }

    /// The command of such a program in a shell, for whoever starts it elsewhere: it asks a node on
    /// behalf of a process.
    fn client_command(&self, _process: u32, _node: NodeId, _site: &Site) -> Option<String> {
        None
    }

    /// How its nodes speak, if they have no sockets but read and write lines of JSON.
    fn speech(&self) -> Option<&Speech> {
        None
    }

    /// Further settings of nodes that have a [`speech`](System::speech).
    fn maelstrom_settings(&self) -> MaelstromSettings {
        MaelstromSettings::default()
    }

    /// The system as actors in a simulated world, if it is one of ours; on disks as the plan wants
    /// them.
    fn world(&self, _options: sim::Options) -> Option<sim::World> {
        None
    }

    /// The addresses that clients dial, by node.
    fn endpoints(&self, site: &Site) -> Vec<SocketAddr> {
        NodeId::all(self.nodes()).map(|node| site.address(node, CLIENT_PORT)).collect()
    }
}

/// How to start a program as a node: it runs where assize runs, and its log is in the node's
/// folder.
pub(crate) fn node_spec(program: PathBuf, args: Vec<String>, folder: &Path) -> NodeSpec {
    let dir = std::env::current_dir().unwrap_or_else(|_| folder.to_path_buf());
    NodeSpec { program, args, env: Vec::new(), dir, log: folder.join("log") }
}

/// Where a program is, if it is on the path (or where Debian puts daemons).
pub(crate) fn find_program(name: &str) -> Option<PathBuf> {
    if name.contains('/') {
        return Some(PathBuf::from(name)).filter(|path| path.exists());
    }
    let path = std::env::var_os("PATH").unwrap_or_default();
    let folders = std::env::split_paths(&path).chain([Path::new("/usr/sbin").into(), Path::new("/sbin").into()]);
    folders.map(|folder| folder.join(name)).find(|file| file.is_file())
}

/// What to say if the program that `system.bin` names is not here.
pub(crate) fn no_program(bin: &str) -> Option<Missing> {
    if find_program(bin).is_some() {
        return None;
    }
    let way_out = "build it, or name another; a path counts from the folder where assize is started".to_string();
    Some(Missing { what: format!("the program `{bin}` of `system.bin`"), way_out })
}
