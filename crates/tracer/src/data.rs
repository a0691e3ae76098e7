//! The plain data types of the tracer's interface: options, events and statistics. They are the
//! same on every CPU architecture.

use std::net::{Ipv4Addr, SocketAddrV4};
use std::path::PathBuf;
use std::time::Duration;

use base::text::counted;
use base::{Seed, Time};

/// The settings of a [`World`](crate::World).
#[derive(Clone, Debug)]
pub struct Options {
    /// The seed of all random choices.
    pub seed: Seed,
    /// The number of nodes. One more is added for assize's clients and helper programs.
    pub nodes: usize,
    /// The host folder that programs see at [`HOME`].
    pub folder: PathBuf,
    /// How long a packet takes from one node to another.
    pub latency: (Duration, Duration),
    /// How long a sync of the disk takes.
    pub sync: (Duration, Duration),
    /// Whether the seed picks the next thread after every system call, instead of round-robin
    /// scheduling.
    pub shuffle: bool,
    /// The minimum duration of a sleep. Runtimes that poll every few microseconds would otherwise
    /// dominate the cost.
    pub shortest_sleep: Duration,
    /// Whether power cuts are possible. The tracer then tracks unsynced changes.
    pub power_cuts: bool,
}

/// The path at which programs see [`Options::folder`].
pub const HOME: &str = "/srv";

/// The files and the process 1 of a container.
#[derive(Clone, Debug, Default)]
pub struct Container {
    /// The folder that it sees as `/`. It lies in its node's folder.
    pub root: PathBuf,
    /// Whether only its mounts are writable.
    pub is_read_only: bool,
    /// What it sees beside its root, `/proc`, `/sys` and `/dev`.
    pub mounts: Vec<ContainerMount>,
    /// The name of its host.
    pub hostname: String,
    /// Whether its program is the child of an init process, instead of process 1.
    pub has_init: bool,
    /// The signal of [`World::terminate`](crate::World::terminate).
    pub stop_signal: i32,
    /// The user of its program, and of those that join it.
    pub user: ContainerUser,
    /// The limits that differ from the defaults, each with the number of its resource.
    pub limits: Vec<(usize, ResourceLimit)>,
    /// Whether the standard streams of its program are a terminal.
    pub has_terminal: bool,
    /// Whether the standard input of its program stays open, also without a terminal.
    pub has_open_input: bool,
}

/// A limit of setrlimit(2). `u64::MAX` means unlimited.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(C)]
pub struct ResourceLimit {
    /// The limit that applies.
    pub soft: u64,
    /// How far a program may raise it.
    pub hard: u64,
}

impl ResourceLimit {
    /// A limit with these fields.
    pub const fn new(soft: u64, hard: u64) -> ResourceLimit {
        ResourceLimit { soft, hard }
    }
}

/// What programs see of a file on a node's disk, where that differs from the real file.
#[derive(Clone, Copy, Debug)]
pub struct FileState {
    /// Its owner in a container.
    pub owner: FileOwner,
    /// When it was last modified.
    pub modified: std::time::SystemTime,
    /// If false, it is still as it was [installed](crate::World::install_layers), with all below it.
    pub is_touched: bool,
}

/// How programs outside containers have used a path of this machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum HostFileUse {
    /// They have asked for its status.
    Status,
    /// They have opened or executed it, or tried to.
    Content,
    /// They have opened it for writing.
    Written,
}

/// A mount of a [`Container`].
#[derive(Clone, Debug)]
pub struct ContainerMount {
    /// A file or folder of this machine; `None` for a new tmpfs.
    pub source: Option<PathBuf>,
    /// The absolute path in the container.
    pub target: PathBuf,
    /// Whether it cannot be changed.
    pub is_read_only: bool,
    /// The owner of a tmpfs.
    pub owner: FileOwner,
    /// The mode of a tmpfs, if not the default.
    pub mode: Option<u32>,
}

impl ContainerMount {
    /// A mount with these fields.
    pub fn new(source: Option<PathBuf>, target: impl Into<PathBuf>, is_read_only: bool) -> ContainerMount {
        ContainerMount { source, target: target.into(), is_read_only, owner: [0, 0], mode: None }
    }
}

/// A folder that programs outside containers see in place of one of the user's.
#[derive(Clone, Debug)]
pub struct PrivateCopy {
    /// The user's folder.
    pub original: PathBuf,
    /// Where the copy is mounted, within the run's folder.
    pub path: PathBuf,
    /// Where its overlays are mounted: at `path`, or on subfolders of it.
    pub overlays: Vec<PathBuf>,
    /// The files and folders that the caller has put into it, relative to it.
    pub added: Vec<PathBuf>,
}

/// What programs outside containers may change of the machine, beside the run's folder. All else is read-only.
#[derive(Clone, Debug, Default)]
pub struct WritableFiles {
    /// The folders that they change only in a copy.
    pub copies: Vec<PrivateCopy>,
    /// The files and folders that they really change. They also reach these sockets, and those in these folders.
    pub allowed: Vec<PathBuf>,
}

/// Something of the machine that a program has tried to use in vain.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum RefusedAccess {
    /// It has tried to change this file or folder.
    Write(PathBuf),
    /// It has tried to reach this Unix socket.
    Socket(PathBuf),
    /// It has looked up this name, or has called this address.
    Host(String),
}

/// Which files a program outside containers finds in the user's folders.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProjectView {
    /// The user's own. It may change them, and reach the machine's Unix sockets.
    Original,
    /// Those of the [private copies](PrivateCopy), if there are any, on a read-only machine.
    Private,
}

/// A user and a group, by their ids.
pub type FileOwner = [u32; 2];

/// The ids with which a container's program starts. By default those of root.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ContainerUser {
    /// The user and the primary group.
    pub ids: FileOwner,
    /// The supplementary groups.
    pub groups: Vec<u32>,
    /// The capabilities that are taken from Docker's default set, with a bit for each.
    pub dropped_capabilities: u64,
    /// Those that are then added.
    pub added_capabilities: u64,
}

/// An event that the caller of the tracer must handle.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Event {
    /// A connection was accepted.
    Up(ConnectionId),
    /// A connection was refused.
    Refused(ConnectionId),
    /// A connection has data to read, or was closed.
    Heard(ConnectionId),
    /// A program has ended.
    Ended(ProgramId),
}

/// Identifies a program that was started.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ProgramId(pub u32);

/// How a program ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Exit {
    /// The exit code.
    Code(i32),
    /// The signal that killed the program.
    Signal(i32),
}

/// A line that a program wrote, and when.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogLine {
    /// The virtual time of the write.
    pub at: Time,
    /// The node's index.
    pub node: usize,
    /// The line, without the newline.
    pub text: String,
}

/// Stops the world at an event of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Breakpoint {
    /// Before the system call takes effect. A log line is still written first.
    Before,
    /// When the call has returned, before its thread continues.
    After,
}

/// A system call or a log line of a node.
#[derive(Clone, Copy, Debug)]
pub struct NodeEvent<'a> {
    /// The virtual time.
    pub at: Time,
    /// The node's index.
    pub node: usize,
    /// The thread's program, and its id there.
    pub thread: (ProgramId, i32),
    /// What happens.
    pub kind: fault::EventKind,
    /// The path, the receiver or the line.
    pub subject: &'a str,
    /// Whether it is a write that makes its file longer.
    pub appends: bool,
    /// Whether it is a call that will fail, because a name is missing or taken.
    pub fails: bool,
    /// Whether its process is the child of a program that is no shell.
    pub is_in_worker: bool,
}

/// Receives each event of a node, and may request a breakpoint there.
/// [`World::take_breakpoint`](crate::World::take_breakpoint) returns the breakpoint's number.
pub type NodeObserver = Box<dyn FnMut(&NodeEvent<'_>) -> Option<(u32, Breakpoint)>>;

/// What tells a node's data from its other files. A fault that names its files ignores it.
#[derive(Clone, Debug, Default)]
pub struct DamageScope {
    /// The files that are no data, relative to the node's folder.
    pub excluded: Vec<PathBuf>,
    /// A file that was last written before this, and holds no value, may be configuration.
    pub load_start: Time,
    /// Some numbers that clients have written. They are looked for if no file has a padded value.
    pub numbers: Vec<u64>,
}

/// What a hold has done on a node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HoldStats {
    /// The names that no program of the node has.
    pub unknown: Vec<String>,
    /// How often a thread has entered one of the functions.
    pub calls: u64,
    /// How many of those calls were held.
    pub held: u64,
    /// The sum of their waits.
    pub held_for: Duration,
    /// The frames of the first threads that were held, if those were asked for.
    pub stacks: Vec<Vec<String>>,
    /// Whether a sleep or a timeout of a test command has run out while one of its threads was held.
    pub has_outlasted_timeout: bool,
}

/// The functions of an executable or a library that have run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ModuleCoverage {
    /// The name of its file.
    pub name: String,
    /// How many functions it has.
    pub functions: usize,
    /// Those that have run, as a hold names them.
    pub reached: Vec<String>,
    /// One for each of those.
    pub first_calls: Vec<FirstCall>,
}

/// The first recorded call of a function.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FirstCall {
    /// The virtual time.
    pub at: Time,
    /// Whether it came right after a system call that locks or wakes.
    pub is_near_lock: bool,
}

/// A thread, and how much it has done.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BusyThread {
    /// The node's index.
    pub node: usize,
    /// Its name, which is that of its program unless it has set one.
    pub name: String,
    /// Its id on its node.
    pub id: i32,
    /// Its intercepted system calls so far.
    pub calls: u64,
    /// The name of the latest of them.
    pub last_call: &'static str,
}

/// A process killed by a signal that indicates a bug, such as `SIGSEGV`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Crash {
    /// The virtual time of the crash.
    pub at: Time,
    /// The node's index.
    pub node: usize,
    /// The name of the program.
    pub program: String,
    /// The signal in words: "a segmentation fault".
    pub cause: &'static str,
    /// The frames of the thread, like `#0 replay_log at store.c:9`.
    pub stack: Vec<String>,
}

/// A program to run on a node.
#[derive(Clone, Debug, Default)]
pub struct Program {
    /// The path of the executable.
    pub program: PathBuf,
    /// Its arguments.
    pub args: Vec<String>,
    /// Environment variables in addition to the defaults.
    pub env: Vec<(String, String)>,
    /// The working directory.
    pub dir: PathBuf,
    /// The file to which its output is appended.
    pub log: PathBuf,
}

/// Identifies a client connection from assize to a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ConnectionId(pub u32);

/// The traffic counters of a link since the start.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LinkStats {
    /// Segments and datagrams that arrived, without bare acknowledgements.
    pub passed: u64,
    /// How many of the `passed` packets a rule delayed.
    pub delayed: u64,
    /// TCP segments that the link dropped. TCP sends their data again.
    pub held: u64,
    /// Datagrams that never arrived.
    pub lost: u64,
    /// Connections that broke.
    pub resets: u64,
}

/// How often clock and disk faults have affected a node's programs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct MachineFaultStats {
    /// Reads of a skewed clock.
    pub reads: u64,
    /// Syncs that took longer.
    pub slowed: u64,
    /// Calls that failed because the disk was full.
    pub failed: u64,
}

impl MachineFaultStats {
    /// Whether any fault had an effect.
    pub fn is_any(&self) -> bool {
        *self != MachineFaultStats::default()
    }
}

impl std::fmt::Display for MachineFaultStats {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let all = [
            (self.reads, "reads of a skewed clock"),
            (self.slowed, "slow syncs"),
            (self.failed, "calls that failed on a full disk"),
        ];
        let parts: Vec<String> =
            all.iter().filter(|(count, _)| *count > 0).map(|(count, what)| format!("{count} {what}")).collect();
        f.write_str(&if parts.is_empty() { "nothing was noticed".to_string() } else { parts.join(", ") })
    }
}

/// Counters of the tracer's own work.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TracerStats {
    /// Calls that stopped a program.
    pub calls: u64,
    /// Switches from one thread to another.
    pub switches: u64,
    /// How often a thread that made no call was preempted, because it was spinning or had computed
    /// for two real seconds.
    pub forced: u64,
    /// How often a thread blocked in the kernel instead of in the tracer.
    pub native: u64,
    /// Always 0.
    pub late: u64,
    /// Bytes that passed between nodes.
    pub bytes: u64,
}

/// The changes that a power cut undid on a disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PowerCutStats {
    /// Writes that were undone.
    pub writes: u64,
    /// The bytes of the undone writes.
    pub bytes: u64,
    /// Creations, renames, removals and size changes that were undone.
    pub others: u64,
    /// Unsynced changes that survived.
    pub survived: u64,
}

impl std::fmt::Display for PowerCutStats {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let mut lost = Vec::new();
        if self.writes > 0 {
            lost.push(format!("{} ({})", counted(self.writes, "write"), counted(self.bytes, "byte")));
        }
        if self.others > 0 {
            lost.push(counted(self.others, "other change"));
        }
        match (lost.is_empty(), self.survived) {
            (true, 0) => f.write_str("nothing was undone, because all that it wrote was synced"),
            (true, survived) => {
                write!(f, "nothing was undone; {} survived without a sync", counted(survived, "change"))
            }
            (false, survived) => {
                write!(f, "{} undone that no sync had covered", lost.join(" and "))?;
                if survived > 0 { write!(f, "; {survived} more survived") } else { Ok(()) }
            }
        }
    }
}

/// What a power cut did to a disk.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PowerCutReport {
    /// How much was undone.
    pub stats: PowerCutStats,
    /// A description of each changed file: "`data/log` has 10 bytes instead of 80".
    pub files: Vec<String>,
}

/// The guarantees that a file system gives in a power cut.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum DiskModel {
    /// Those of ext4 with its default options: an ordered journal, which any sync commits,
    /// `data=ordered` and `auto_da_alloc`.
    #[default]
    Ext4,
    /// Only those of POSIX: a name is durable after a sync of its directory, data after a sync of its
    /// file, and nothing is ordered.
    Posix,
}

/// The execution hashes of all nodes at one moment. The last hash is that of assize's own clients.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Checkpoint {
    /// The time, which is a multiple of the checkpoint interval.
    pub at: Time,
    /// The execution hash of each node.
    pub prints: Vec<u32>,
}

/// The reason why a run may not be reproducible.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Nondeterminism {
    /// A thread was interrupted in a long computation, or in a busy loop that counts its passes.
    Computed,
    /// A thread blocked in the kernel, so its wake-up time is not deterministic.
    Slept,
}

/// The name of a node, such as `n1`. The last node is that of assize's clients.
pub fn name(node: usize, nodes: usize) -> String {
    if node == nodes { "clients".into() } else { base::NodeId(node as u16).to_string() }
}

/// The address of a node, unless it was given [others](crate::World::set_networks).
pub fn address(node: usize, port: u16) -> SocketAddrV4 {
    SocketAddrV4::new(Ipv4Addr::new(10, 0, 0, node as u8 + 1), port)
}

/// The name of a folder for Python's compiled modules: see [`World::cache_bytecode`](crate::World::cache_bytecode).
pub const BYTECODE_FOLDER: &str = ".assize-bytecode";
