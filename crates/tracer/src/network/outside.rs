//! What programs have tried to use outside the world, and the Unix sockets there that they may reach.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;

use rustix::fs::Stat;

use super::Network;
use super::dns::DNS_PORT;
use super::names::NameResolver;
use crate::data::{ProgramId, RefusedAccess};
use crate::ids::NodeIndex;
use crate::kernel::{FileId, file_id};

/// A program may try random names.
const MAX_ENTRIES: usize = 256;
/// Without a name server the query is never sent, so its name cannot be read.
const UNSEEN_NAME: &str = "an unknown name";

#[derive(Default)]
pub(crate) struct OutsideAccess {
    /// The hosts with their ports, and the sockets, since they were last taken.
    recent: BTreeSet<String>,
    refused: BTreeSet<RefusedAccess>,
    /// The sockets that the plan allows, and the folders whose sockets it allows.
    allowed: BTreeSet<FileId>,
    /// The test commands, which reach all sockets.
    exempt: BTreeSet<ProgramId>,
}

impl OutsideAccess {
    pub fn take_recent(&mut self) -> Vec<String> {
        std::mem::take(&mut self.recent).into_iter().collect()
    }

    pub fn refused(&self) -> Vec<RefusedAccess> {
        self.refused.iter().cloned().collect()
    }

    pub fn allow_sockets(&mut self, paths: &[PathBuf]) {
        self.allowed = paths.iter().filter_map(|path| Some(file_id(&rustix::fs::stat(path).ok()?))).collect();
    }

    pub fn exempt(&mut self, program: ProgramId) {
        self.exempt.insert(program);
    }

    pub fn is_exempt(&self, program: ProgramId) -> bool {
        self.exempt.contains(&program)
    }

    pub(super) fn allows(&self, socket_or_folder: &Stat) -> bool {
        self.allowed.contains(&file_id(socket_or_folder))
    }

    pub fn refuse(&mut self, access: RefusedAccess) {
        if self.refused.len() < MAX_ENTRIES {
            self.refused.insert(access);
        }
    }

    pub(super) fn add_recent(&mut self, host: String) {
        if self.recent.len() < MAX_ENTRIES {
            self.recent.insert(host);
        }
    }
}

impl Network {
    /// A lookup has found nothing. The name may still be that of a node which is down.
    pub(super) fn note_failed_lookup(&mut self, node: NodeIndex, name: &str) {
        let resolver = NameResolver { topology: &self.topology, node, is_visible: &|_| true };
        if resolver.addresses(name).is_empty() && !name.ends_with(".arpa") {
            self.outside.add_recent(name.into());
            if name.contains('.') && node != self.client_node {
                self.outside.refuse(RefusedAccess::Host(name.into()));
            }
        }
    }

    pub(super) fn note_tcp_destination(&mut self, node: NodeIndex, to: SocketAddr) {
        if node != self.client_node && !self.is_local(node, to.ip()) && !self.is_node(to.ip()) {
            self.outside.add_recent(to.to_string());
            self.outside.refuse(RefusedAccess::Host(to.ip().to_string()));
        }
    }

    /// Only lookups count: programs also connect UDP sockets just to learn their own address.
    pub(super) fn note_udp_destination(&mut self, node: NodeIndex, to: SocketAddr) {
        let is_lookup = to.port() == DNS_PORT && !self.is_node(to.ip());
        if is_lookup && node != self.client_node && self.hosts[node].name_server.is_none() {
            self.outside.add_recent(UNSEEN_NAME.into());
        }
    }

    /// The clients' node is none: to a container it stands for the host.
    fn is_node(&self, ip: IpAddr) -> bool {
        matches!(ip, IpAddr::V4(ip) if self.topology.node_with(ip).is_some_and(|node| node != self.client_node))
    }
}
