//! The table: where each kind of fault is offered, and what must be observed while it lasts.

use Testbed::{Compose, Loopback, Namespaces, Simulated, Ssh, Virtual};

pub const TESTBEDS: [Testbed; 6] = [Loopback, Namespaces, Ssh, Compose, Virtual, Simulated];

const PROGRAMS: &[Testbed] = &[Loopback, Namespaces, Ssh, Compose, Virtual];
const NETWORKS: &[Testbed] = &[Namespaces, Ssh, Compose, Virtual];
const FLOWS: &[Testbed] = &[Namespaces, Compose, Virtual];
const MESSAGES: &[Testbed] = &[Loopback, Simulated];

/// The rows of a kind stand together. The manual shows the first.
pub const ROWS: &[Row] = &[
    row("kill", "", PROGRAMS).down(Tcp::Refusal).notes(&["start"]).built_in(&[Simulated], Store::Outage),
    row("pause", "", PROGRAMS).down(Tcp::Silence).built_in(&[Simulated], Store::Outage),
    row("rolling-restart", "pause='100ms'", PROGRAMS)
        .notes(&["SIGTERM", "start"])
        .built_in(&[Simulated], Store::Proven),
    row("partition", "", NETWORKS).links(Udp::Silence, Tcp::Silence).built_in(MESSAGES, Store::Outage),
    row("partition", "shape='one-way-in'", NETWORKS).links(Udp::Silence, Tcp::Silence).only(Direction::In),
    row("partition", "shape='one-way-out'", NETWORKS).links(Udp::Silence, Tcp::Silence).only(Direction::Out),
    row("partition", "reset_on_heal=true", NETWORKS).links(Udp::Silence, Tcp::Silence).breaks_connections(),
    row("loss", "loss='40%'", NETWORKS).links(Udp::Loss, Tcp::Stalls).built_in(MESSAGES, Store::Stalls),
    row("delay", "delay='60ms', jitter='20ms'", &[Namespaces, Ssh, Virtual])
        .links(Udp::Delay, Tcp::Delay)
        .built_in(MESSAGES, Store::Slow),
    row("flaky", "loss='40%', delay='60ms', jitter='20ms'", &[Namespaces, Ssh, Virtual])
        .links(Udp::LossAndDelay, Tcp::Stalls)
        .built_in(MESSAGES, Store::Slow),
    row("duplicate", "duplicate='50%'", &[Namespaces, Virtual]).links(Udp::Duplicates, Tcp::Normal),
    row("reorder", "reorder='50%', hold='150ms'", &[Namespaces, Virtual]).links(Udp::Reordered, Tcp::Stalls),
    row("bandwidth", "bandwidth='80kbit/s', queue='200ms'", &[Namespaces]).links(Udp::Queue, Tcp::Stalls),
    row("reset", "", FLOWS).links(Udp::Normal, Tcp::Normal).breaks_connections(),
    row("lost-reply", "share='100%'", FLOWS).links(Udp::Normal, Tcp::Reset),
    row("http-error", "when='before', method='ECHO'", FLOWS).links(Udp::Normal, Tcp::HttpError { is_served: false }),
    row("http-error", "when='after', method='ECHO'", FLOWS).links(Udp::Normal, Tcp::HttpError { is_served: true }),
    row("clock", "ahead='2s'", &[Virtual]).notes(&["clock +2 s"]).built_in(&[Simulated], Store::Proven),
    row("slow-cpu", "", PROGRAMS).without_probe(),
    row("low-memory", "", &[Loopback, Namespaces, Ssh, Compose]).without_probe(),
    row("slow-disk", "times=400", &[Virtual]).notes(&["slow sync"]).built_in(&[Simulated], Store::Slow),
    row("full-disk", "", &[Virtual]).notes(&["ENOSPC"]).built_in(&[Simulated], Store::Outage),
    row("power-cut", "", &[Virtual])
        .down(Tcp::Silence)
        .notes(&["start", "unsynced data lost"])
        .built_in(&[Simulated], Store::Outage),
    row("wipe", "", &[Virtual]).down(Tcp::Refusal).notes(&["start", "no files"]).built_in(&[Simulated], Store::Invalid),
    row("failing-disk", "", &[Virtual]).notes(&["EIO"]),
    row("flip-bit", "file='kept'", &[Virtual]).down(Tcp::Refusal).notes(&["start", "corrupt"]),
    row("truncate-file", "file='kept'", &[Virtual]).down(Tcp::Refusal).notes(&["start", "truncated"]),
    row("hold", "functions=['access'], span='200ms..200ms', share='100%'", &[Virtual]).notes(&["held"]),
    row("kill-process", "", &[Virtual]).notes(&["worker killed"]),
    row("dns", "answer='fail'", &[Compose, Virtual]).notes(&["lookup failed"]),
    row("dns", "answer='not-found'", &[Compose, Virtual]).notes(&["name not found"]),
    row("dns", "answer='hang'", &[Compose, Virtual]).notes(&["lookup timed out"]),
    row("new-address", "", &[Virtual]).down(Tcp::Refusal).notes(&["start", "new address"]),
    row("lie", "how=['answer']", &[]).built_in(&[Loopback, Namespaces, Ssh, Simulated], Store::Invalid),
    row("action", "", PROGRAMS).notes(&["action"]),
    row("command", "", &[Loopback, Namespaces, Ssh, Compose]).notes(&["command"]),
];

/// The `delay` of the rows, in seconds.
pub const DELAY: f64 = 0.06;
/// Their `queue`, in seconds.
pub const QUEUE: f64 = 0.2;

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Testbed {
    Loopback,
    Namespaces,
    Ssh,
    Compose,
    Virtual,
    Simulated,
}

impl Testbed {
    pub fn name(self) -> String {
        format!("{self:?}").to_lowercase()
    }

    /// Whether it offers `from` and `port`.
    pub fn has_flows(self) -> bool {
        FLOWS.contains(&self)
    }

    pub fn has_virtual_time(self) -> bool {
        matches!(self, Virtual | Simulated)
    }
}

/// What becomes of the datagrams on a path. Their sender never gets an error.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Udp {
    Normal,
    Silence,
    Loss,
    Delay,
    LossAndDelay,
    Duplicates,
    Reordered,
    /// Some are lost, and the others have waited in a full queue.
    Queue,
}

/// What becomes of requests on new connections.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Tcp {
    Normal,
    Silence,
    Refusal,
    Reset,
    /// Those to a target get a 503. Its own requests pass.
    HttpError {
        is_served: bool,
    },
    Delay,
    /// Some are late or time out, and none gets an error.
    Stalls,
}

/// What the clients of `raft-kv` observe. It stands in for the probe where that cannot run.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Store {
    /// No write succeeds.
    Outage,
    /// No write is fast.
    Slow,
    /// Some writes are not fast.
    Stalls,
    /// The run fails.
    Invalid,
    /// The store masks the fault, so there is only the fault's own evidence.
    Proven,
}

/// Seen from the target.
#[derive(Clone, Copy, PartialEq)]
pub enum Direction {
    In,
    Out,
}

/// The paths that a fault affects.
#[derive(Clone, Copy, PartialEq)]
pub enum Scope {
    Nothing,
    /// All of the target, which itself observes nothing.
    Node,
    /// Those that `target`, `from` and `port` select.
    Links,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Support {
    AnyProgram,
    OneLink,
    /// Only for those of a Compose project.
    Services,
    Netem,
    BuiltIn,
    No,
}

pub struct Row {
    pub kind: &'static str,
    pub options: &'static str,
    /// Those that offer it for any program, without `from` and `port`.
    testbeds: &'static [Testbed],
    /// Those that offer it only for built-in systems.
    built_in_testbeds: &'static [Testbed],
    pub scope: Scope,
    pub direction: Option<Direction>,
    pub udp: Udp,
    pub tcp: Tcp,
    /// Whether idle connections break.
    pub breaks_connections: bool,
    /// What the probe in a target notes about its process and its machine.
    pub notes: &'static [&'static str],
    pub store: Store,
    /// False if the effect depends on the program, so that the kind has tests of its own.
    pub has_probe: bool,
}

const fn row(kind: &'static str, options: &'static str, testbeds: &'static [Testbed]) -> Row {
    Row {
        kind,
        options,
        testbeds,
        built_in_testbeds: &[],
        scope: Scope::Nothing,
        direction: None,
        udp: Udp::Normal,
        tcp: Tcp::Normal,
        breaks_connections: false,
        notes: &[],
        store: Store::Proven,
        has_probe: true,
    }
}

impl Row {
    pub fn support(&self, testbed: Testbed) -> Support {
        match self.testbeds.contains(&testbed) {
            true if testbed == Ssh && matches!(self.udp, Udp::Delay | Udp::LossAndDelay) => Support::Netem,
            true if ["dns", "new-address"].contains(&self.kind) => Support::Services,
            true => Support::AnyProgram,
            false if self.built_in_testbeds.contains(&testbed) => Support::BuiltIn,
            false if self.takes_link() && testbed.has_flows() => Support::OneLink,
            false => Support::No,
        }
    }

    /// Whether only virtual time can inject it into a program.
    pub fn is_only_virtual(&self) -> bool {
        self.testbeds == [Virtual]
    }

    /// Whether it can have `from` and `port`.
    pub fn takes_link(&self) -> bool {
        fault::FlowFault::is_possible(self.kind) && !self.options.contains("reset_on_heal")
    }

    /// The one exception, which the manual names: Docker takes a stopped container off its network.
    pub fn tcp_on(&self, testbed: Testbed) -> Tcp {
        if testbed == Compose && self.tcp == Tcp::Refusal { Tcp::Silence } else { self.tcp }
    }

    /// A kernel that refuses connections has also closed the open ones.
    const fn down(self, tcp: Tcp) -> Row {
        Row { scope: Scope::Node, udp: Udp::Silence, tcp, breaks_connections: matches!(tcp, Tcp::Refusal), ..self }
    }

    const fn links(self, udp: Udp, tcp: Tcp) -> Row {
        Row { scope: Scope::Links, udp, tcp, ..self }
    }

    const fn only(self, direction: Direction) -> Row {
        Row { direction: Some(direction), ..self }
    }

    const fn breaks_connections(self) -> Row {
        Row { breaks_connections: true, ..self }
    }

    const fn without_probe(self) -> Row {
        Row { has_probe: false, ..self }
    }

    const fn notes(self, notes: &'static [&'static str]) -> Row {
        Row { notes, ..self }
    }

    const fn built_in(self, built_in_testbeds: &'static [Testbed], store: Store) -> Row {
        Row { built_in_testbeds, store, ..self }
    }
}
