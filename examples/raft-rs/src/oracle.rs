//! The invariants for raft-rs: the generic oracles for replicated logs, and one specific to this
//! library. raft-rs tracks which entries are durable, counts only those when it leads, and applies
//! no others, so its belief must match the disk.

use base::{NodeId, Time};
use proto::Oracle;
use proto::consensus::replicas;

use crate::server::Server;

pub fn all(nodes: usize) -> Vec<Box<dyn Oracle<Server>>> {
    let mut all = replicas::raft_oracles(nodes);
    all.push(Box::new(PersistedIsDurable));
    all
}

struct PersistedIsDurable;

impl Oracle<Server> for PersistedIsDurable {
    fn name(&self) -> &'static str {
        "knows-its-disk"
    }

    fn after_step(&mut self, _at: Time, node: NodeId, server: &Server) -> Result<(), String> {
        let believed = server.node.raft.raft_log.persisted;
let durable = server.node.store().durable();
        if believed <= durable { Ok(()) } else {
                Err(format!("{node} takes entry {believed} to be durable, and its disk has entries up to {durable}"))
            }
    }
}
