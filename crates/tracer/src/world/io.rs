//! The public methods of the network and the disks, and what those two parts borrow from the others.

use std::collections::BTreeMap;
use std::io;
use std::net::{SocketAddrV4, TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use base::{NodeId, Seed};
use fault::{CallFilter, DnsAnswer, FileDamage, Flow, LinkRule, PacketCounters, PacketRule};

use super::World;
use crate::data::{ConnectionId, DamageScope, DiskModel, FileOwner, FileState, LinkStats, PowerCutReport};
use crate::disk::handlers::announce_aio_event;
use crate::disk::{Caller, DiskEnv, Storage};
use crate::ids::NodeIndex;
use crate::inspect::Observer;
use crate::interfaces::NodeNetworks;
use crate::network::{Network, NetworkEnv};
use crate::spawn::host::write_hosts;
use crate::syscall::{CallResult, Outcome, Syscall, Transfer};

// These are macros because a method would borrow the whole world.
macro_rules! network_env {
    ($world:ident) => {
        NetworkEnv {
            clock: &$world.clock,
            processes: &$world.processes,
            rng: &mut $world.rng,
            activity: &mut $world.scheduler.activity,
            checkpoints: &mut $world.inspection.checkpoints,
            unmodelled: &mut $world.inspection.unmodelled,
            events: &mut $world.events,
        }
    };
}

macro_rules! disk_env {
    ($world:ident, $call:ident) => {
        DiskEnv {
            caller: Caller::from_call($call, &$world.clock),
            processes: &$world.processes,
            rng: &mut $world.rng,
            unmodelled: &mut $world.inspection.unmodelled,
        }
    };
}

/// The network.
impl World {
    /// Opens a client connection to a node. An [`Event`](crate::data::Event) reports the result.
    pub fn connect(&mut self, to: SocketAddrV4) -> ConnectionId {
        self.with_network(|network, env| network.connect_client(env, to))
    }

    /// Writes to a client connection. Returns false if it is not open.
    pub fn send(&mut self, id: ConnectionId, bytes: &[u8]) -> bool {
        let is_open = self.with_network(|network, env| network.write_client(env, id, bytes));
        self.stop_at_calls();
        is_open
    }

    /// Reads from a client connection. `None` means no data yet, and `Some(0)` that the peer has
    /// closed it.
    ///
    /// # Errors
    /// If it was reset, or has timed out.
    pub fn receive(&mut self, id: ConnectionId, buffer: &mut [u8]) -> io::Result<Option<usize>> {
        self.network.read_client(id, buffer)
    }

    /// Whether a client connection has been closed or reset. Earlier data can still be read.
    pub fn is_closed(&self, id: ConnectionId) -> bool {
        self.network.is_client_closed(id)
    }

    /// Closes a client connection.
    pub fn close(&mut self, id: ConnectionId) {
        self.with_network(|network, env| network.close_client(env, id));
    }

    /// Listens on 127.0.0.1 of a node, with a real socket that does not block. Port 0 means any. Call
    /// [`wake_node`](World::wake_node) after writing to one of its connections, or closing it.
    ///
    /// # Errors
    /// If the port is in use.
    pub fn listen(&mut self, node: usize, port: u16) -> io::Result<TcpListener> {
        Ok(self.network.listen_for_caller(NodeIndex(node), port)?.into())
    }

    /// Connects to a port of a node from the node itself, with a real socket that does not block. No
    /// fault of a link affects it, and its calls are not seen. Call [`wake_node`](World::wake_node) after writing.
    ///
    /// # Errors
    /// If nothing listens there.
    pub fn connect_inside(&mut self, node: usize, port: u16) -> io::Result<TcpStream> {
        Ok(self.with_network(|network, env| network.connect_for_caller(env, NodeIndex(node), port))?.into())
    }

    /// The names, TCP addresses and refused Unix sockets outside the world that nodes have tried since
    /// the last call.
    pub fn take_outside_hosts(&mut self) -> Vec<String> {
        self.network.outside.take_recent()
    }

    /// Identifies the network namespace of a node, which [`set_networks`](World::set_networks) replaces.
    /// The number differs from run to run.
    pub fn network_id(&self, node: usize) -> u64 {
        self.network.namespace_id(NodeIndex(node))
    }

    /// Lets the waiting threads of a node look at their descriptors again.
    pub fn wake_node(&mut self, node: usize) {
        self.scheduler.activity.note(NodeIndex(node));
    }

    /// Gives a node a name server with these names. It reaches only their nodes, and the clients.
    ///
    /// # Errors
    /// If the socket cannot be made.
    pub fn set_peers(&mut self, node: usize, names: BTreeMap<String, Vec<usize>>) -> io::Result<()> {
        let names = names.into_iter().map(|(name, nodes)| (name, nodes.into_iter().map(NodeIndex).collect()));
        self.network.set_peers(NodeIndex(node), names.collect())
    }

    /// Replaces the addresses of a node on which no program runs. It then reaches the nodes in its
    /// subnets, and has a name server for them. The clients' node needs an address in each subnet.
    ///
    /// # Errors
    /// If the kernel refuses an address or a route.
    pub fn set_networks(&mut self, node: usize, networks: NodeNetworks) -> io::Result<()> {
        self.network.set_networks(NodeIndex(node), networks)?;
        self.update_hosts_file()
    }

    /// Lets the nodes reach these outside hosts, and programs outside containers look them up. Call it before any
    /// link is changed.
    ///
    /// # Errors
    /// If the run folder cannot be written.
    pub fn set_stand_ins(&mut self, stand_ins: crate::stand_ins::StandIns) -> io::Result<()> {
        self.network.set_stand_ins(stand_ins);
        self.update_hosts_file()
    }

    /// From now on, the [`StandIns`](crate::StandIns) open the TLS of new connections from nodes to these.
    pub fn open_tls(&mut self, nodes: &[usize]) {
        self.network.opened_tls = nodes.iter().map(|node| NodeIndex(*node)).collect();
    }

    /// The names of the outside hosts, in the order of their numbers.
    pub fn stand_in_hosts(&self) -> Vec<String> {
        self.network.stand_in_hosts().iter().map(|(name, _)| name.clone()).collect()
    }

    fn update_hosts_file(&self) -> io::Result<()> {
        let address = |node| self.network.first_address(NodeIndex(node));
        write_hosts(&self.options.folder, self.options.nodes, address, self.network.stand_in_hosts())
    }

    /// Declares that the containers of two nodes mount the same files. They can then wake each other
    /// through Unix sockets, named pipes and file locks.
    pub fn share_files(&mut self, a: usize, b: usize) {
        self.scheduler.activity.join(NodeIndex(a), NodeIndex(b));
    }

    /// Shows a file of this machine with this time, and with an inode number that depends only on `key`.
    pub fn pin_host_file(&mut self, path: &Path, key: u64, modified: SystemTime) {
        let since_epoch = modified.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
        if let Ok(stat) = rustix::fs::lstat(path) {
            self.storage.pin_host_file(&stat, key, since_epoch.as_nanos().cast_signed());
        }
    }

    /// Replaces the rule of a link.
    pub fn set_link(&mut self, from: usize, to: usize, rule: LinkRule) {
        self.with_network(|network, env| network.set_link(env, NodeIndex(from), NodeIndex(to), rule));
    }

    /// Adds a constant latency to a link, not counted as a fault. The clients' node has links too.
    pub fn set_link_latency(&mut self, from: usize, to: usize, latency: Duration) {
        self.network.links_mut().set_distance(NodeIndex(from), NodeIndex(to), latency);
    }

    /// Replaces the rule for duplication and reordering on a link. Its bandwidth is not modelled.
    pub fn set_packet_rule(&mut self, from: usize, to: usize, rule: PacketRule) {
        self.network.links_mut().set_packet_rule(NodeIndex(from), NodeIndex(to), rule);
    }

    /// What the packet rules of a link have done.
    pub fn packet_counters(&self, from: usize, to: usize) -> PacketCounters {
        self.network.links().packet_counters(NodeIndex(from), NodeIndex(to))
    }

    /// The counters of a link.
    pub fn link_stats(&self, from: usize, to: usize) -> LinkStats {
        self.network.links().stats(NodeIndex(from), NodeIndex(to))
    }

    /// Resets every connection between two nodes, at both ends at once.
    pub fn break_connections(&mut self, a: usize, b: usize) {
        self.with_network(|network, env| network.break_connections(env, NodeIndex(a), NodeIndex(b)));
    }

    /// Applies the effect of a fault to a flow.
    pub fn begin_flow(&mut self, fault: u32, flow: Flow) {
        self.with_network(|network, env| network.begin_flow(env, fault, flow));
    }

    /// Ends that, and returns the count for [`Flow::evidence`].
    ///
    /// # Errors
    /// Why the fault did not apply to the traffic. It has ended all the same.
    pub fn end_flow(&mut self, fault: u32, to: NodeId) -> Result<u64, String> {
        let count = self.network.links_mut().end_flow(fault, to, self.clock.now());
        if let Some(filter) = self.end_call_flow(fault, to) {
            return Ok(filter.hits());
        }
        if let Some(hits) = self.with_network(|network, env| network.end_toxic(env, fault, to)) {
            return Ok(hits);
        }
        self.network.http_faults.end(fault, to).unwrap_or(Ok(count))
    }

    /// Ends a fault that aims at calls, and returns its filter, which has the evidence.
    pub fn end_call_flow(&mut self, fault: u32, to: NodeId) -> Option<CallFilter> {
        self.network.links_mut().end_flow(fault, to, self.clock.now());
        self.with_network(|network, env| network.end_call_fault(env, fault, to))
    }

    /// Delivers what is due, and returns the time of the next event.
    pub(super) fn advance_network(&mut self) -> i64 {
        let next = self.with_network(Network::advance);
        self.stop_at_calls();
        if let Some(error) = self.network.take_error() {
            self.watchdog.fail(error);
        }
        next
    }

    /// Runs a handler of the network.
    pub(super) fn network_call(
        &mut self,
        call: &mut Syscall,
        handler: impl FnOnce(&mut Syscall, &mut Network, &mut NetworkEnv) -> CallResult,
    ) -> CallResult {
        self.with_network(|network, env| handler(call, network, env))
    }

    pub(super) fn socket_transfer(&mut self, call: &mut Syscall, transfer: Transfer) -> CallResult {
        if crate::network::handlers::stops_before_send(call, &self.network, &mut self.inspection.observer, &transfer) {
            return Ok(Outcome::Suspended);
        }
        crate::handlers::sockets::note_request(call, &transfer, &mut self.scheduler.polling, &self.clock);
        if crate::network::handlers::is_local_send(&self.network, &transfer) && !call.has_waited() {
            self.scheduler.polling.note_local_send(call.thread, self.clock.now());
        }
        self.with_network(|network, env| crate::network::handlers::socket_transfer(call, network, env, transfer))
    }

    pub(super) fn splice(&mut self, call: &mut Syscall) -> CallResult {
        let env = &mut network_env!(self);
        crate::handlers::sockets::splice(call, &mut self.network, &mut self.storage, env, &mut self.inspection.observer)
    }

    fn with_network<T>(&mut self, act: impl FnOnce(&mut Network, &mut NetworkEnv) -> T) -> T {
        act(&mut self.network, &mut network_env!(self))
    }

    /// Not within a handler, whose system call would then be dispatched again.
    pub(super) fn stop_at_calls(&mut self) {
        while let Some(breakpoint) = self.network.calls.breakpoints.pop_front() {
            self.inspection.observer.stop_at(breakpoint);
        }
    }
}

/// Faults of names and addresses.
impl World {
    /// Gives all DNS queries of a node this answer, unless it has a fault with a higher id.
    pub fn begin_dns_fault(&mut self, fault: u32, node: usize, answer: DnsAnswer) {
        self.network.lookups.begin_fault(fault, NodeIndex(node), answer);
    }

    /// Ends that, and returns how many queries it has hit.
    pub fn end_dns_fault(&mut self, fault: u32, node: usize) -> u64 {
        self.network.lookups.end_fault(fault, NodeIndex(node))
    }

    /// Who has looked up a name of whom.
    pub fn lookups(&self) -> Vec<(usize, usize)> {
        self.network.lookups.found.iter().map(|&(from, to)| (from.into(), to.into())).collect()
    }

    /// Lets the clients' node go on using the present addresses of a node, like published ports, when
    /// [`set_networks`](World::set_networks) gives it others in the same subnets.
    pub fn publish_addresses(&mut self, node: usize) {
        self.network.publish_addresses(NodeIndex(node));
    }

    /// Leads the TCP connections of other nodes to the port `alias` of a node to its `port`.
    pub fn alias_port(&mut self, node: usize, alias: u16, port: u16) {
        self.network.alias_port(NodeIndex(node), alias, port);
    }

    /// Leads the TCP connections of programs on the clients' node from a loopback address to `target`.
    pub fn publish_port(&mut self, local: SocketAddrV4, target: SocketAddrV4) {
        self.network.publish_port(local, target);
    }
}

/// The disks.
impl World {
    /// Chooses what a power cut may do to the disks. Call it before any program starts.
    pub fn set_disk_model(&mut self, model: DiskModel) {
        self.storage.set_model(model);
    }

    /// Cuts a node's power. Its programs are killed, its `/dev/shm` is emptied, and the seed decides
    /// which of the unsynced changes on its disk are lost.
    pub fn power_off(&mut self, node: usize) -> PowerCutReport {
        let node = NodeIndex(node);
        self.kill_programs_on(node);
        self.network.power_off(node);
        let report = self.storage.power_off(node, &self.clock, Seed(self.rng.next_u64()));
        if let Some(error) = self.storage.take_error() {
            self.watchdog.fail(error);
        }
        report
    }

    /// A file outside the node's disk that it has read back after a power cut, if it has read back none on its disk.
    pub fn unreached_file(&self, node: usize) -> Option<&Path> {
        self.storage.unreached_file(NodeIndex(node)).map(|path| path.as_path())
    }

    /// Whether a living process of the clients' node has written to this node's disk. It would outlive
    /// a power cut. Always false unless power cuts are enabled.
    pub fn has_client_writers(&self, node: usize) -> bool {
        self.storage.has_client_writers(NodeIndex(node))
    }

    /// The disk of a node was emptied or replaced, or is about to be: a power cut has nothing to undo.
    pub fn new_disk(&mut self, node: usize) {
        self.storage.replace_disk(NodeIndex(node));
        self.storage.forget_damage(NodeIndex(node));
    }

    /// Kills the programs of all nodes, resets the clients' connections, and frees all ports. The caller
    /// may then replace any file in the nodes' folders.
    pub fn reset_nodes(&mut self) {
        for index in 0..self.client_node() {
            let node = NodeIndex(index);
            self.break_connections(self.client_node(), index);
            self.kill_programs_on(node);
            self.network.power_off(node);
            self.storage.replace_all_files(node);
        }
    }

    /// Makes all that a node has written durable at once. None of its programs may be running.
    pub fn make_durable(&mut self, node: usize) {
        self.storage.make_durable(NodeIndex(node), &self.clock);
    }

    /// Call it before the caller itself first opens a file of a node for writing, and after it has changed that
    /// or a file beside it. All files of the node are then durable.
    ///
    /// # Errors
    /// If the file cannot be taken out of its layer.
    pub fn adopt_change(&mut self, path: &Path) -> io::Result<()> {
        self.storage.adopt_change(path, &self.clock)
    }

    /// As `sync` on every node, but it takes no time.
    pub fn sync_disks(&mut self) {
        self.storage.sync_at_once(&self.clock);
    }

    /// Sets whether reads, writes and syncs of files in the node's folder fail. Mapped memory can
    /// still be read and written.
    pub fn fail_disk(&mut self, node: usize, fails: bool) {
        self.storage.set_failing(NodeIndex(node), fails);
    }

    /// The number of calls on a node that failed because of [`fail_disk`](World::fail_disk).
    pub fn disk_errors(&self, node: usize) -> u64 {
        self.storage.errors(NodeIndex(node))
    }

    /// Writes back the files of a stopped node, and damages a data file that the seed chooses. Returns
    /// what was done, or `None` if no file matches and holds data.
    ///
    /// # Errors
    /// If the file cannot be changed.
    pub fn damage_file(&mut self, node: usize, damage: &FileDamage, scope: &DamageScope) -> io::Result<Option<String>> {
        self.storage.damage_file(NodeIndex(node), damage, scope, &self.clock, &mut self.rng)
    }

    /// Whether a node's disk has damage, unless it is certain that no program has seen that.
    pub fn may_have_met_damage(&self, node: usize) -> bool {
        self.storage.may_have_met_damage(NodeIndex(node))
    }

    /// Exempts a file from disk faults. It must lie outside the nodes' folders. `fstat` reports it
    /// as a terminal, so that the C library flushes every line.
    ///
    /// # Errors
    /// If it does not exist.
    pub fn exempt_from_disk_faults(&mut self, file: &Path) -> io::Result<()> {
        self.storage.exempt(file)
    }

    /// Installs the files of a node's containers, which cost nothing until a program uses them. They
    /// belong to root, except for the `owners`, which are given by their real paths.
    /// `folder` lies directly in the node's folder. Beside its own files it has those of the `layers`,
    /// as copies, or as an overlay whose work folder is `.overlay` beside it.
    ///
    /// # Errors
    /// If the folder cannot be written.
    pub fn install_layers(
        &mut self,
        node: usize,
        folder: &Path,
        layers: &[PathBuf],
        owners: &[(PathBuf, FileOwner)],
    ) -> io::Result<()> {
        self.storage.install_layers(NodeIndex(node), folder, layers, owners, &self.clock)
    }

    /// What programs see of the file at this real path; `None` if the tracer does not know it.
    pub fn file_state(&mut self, path: &Path) -> Option<FileState> {
        self.storage.file_state(path)
    }

    /// Ends the requests that are due, and returns the time of the next.
    pub(super) fn advance_disks(&mut self) -> i64 {
        let announce = |context| announce_aio_event(context, &self.processes, &mut self.scheduler);
        self.storage.advance(self.clock.now(), &self.processes, announce)
    }

    /// Runs a handler of the disks.
    pub(super) fn disk_call(
        &mut self,
        call: &mut Syscall,
        handler: impl FnOnce(&mut Syscall, &mut Storage, &mut DiskEnv) -> CallResult,
    ) -> CallResult {
        let env = &mut disk_env!(self, call);
        handler(call, &mut self.storage, env)
    }

    /// Runs a handler of the disks that reports its call to the observer.
    pub(super) fn observed_disk_call(
        &mut self,
        call: &mut Syscall,
        handler: impl FnOnce(&mut Syscall, &mut Storage, &mut DiskEnv, &mut Observer) -> CallResult,
    ) -> CallResult {
        let env = &mut disk_env!(self, call);
        handler(call, &mut self.storage, env, &mut self.inspection.observer)
    }

    pub(super) fn io_submit(&mut self, call: &mut Syscall) -> CallResult {
        let env = &mut disk_env!(self, call);
        crate::disk::handlers::io_submit(call, &mut self.storage, env, &mut self.scheduler)
    }
}
