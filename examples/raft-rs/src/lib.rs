//! Runs the `raft` crate (raft-rs, TiKV's Raft) in assize's simulator, as a replicated key-value
//! store with ReadIndex reads, snapshots and membership changes. The library has no network, disk
//! or clock of its own.
//!
//! To test your own consensus library, start from a copy of this example. Read it in this order:
//!
//! - [`message`]: the messages and their encoding.
//! - [`journal`]: the library's storage.
//! - [`server`]: the actor that drives the library.
//! - [`members`]: membership changes, and the status that the library reports to the oracles.
//! - [`oracle`]: the invariants.
//! - [`client`]: sends operations and decides their outcomes.
//! - [`settings`]: what varies between runs.
//! - [`subject`]: the cluster as the subject of a seed search, which `main.rs` runs.

#![forbid(unsafe_code)]

pub mod client;
pub mod journal;
pub mod members;
pub mod message;
pub mod oracle;
pub mod server;
pub mod settings;
pub mod subject;

use base::NodeId;
use proto::{Context, FaultTolerance, Oracle, Protocol, RecoveredState};

use client::Client;
use message::Message;
use server::Server;
use settings::Settings;

/// A cluster of raft-rs servers.
pub struct RaftRs {
    pub nodes: usize,
    pub settings: Settings,
}

impl Protocol for RaftRs {
    type Message = Message;
    type Server = Server;
    type Client = Client;

    fn boot(&self, me: NodeId, disk: RecoveredState, ctx: &mut Context<'_, Message>) -> Server {
        Server::boot(me, self.settings, &disk, ctx)
    }

    fn client(&self, ctx: &mut Context<'_, Message>) -> Client {
        Client::new(self.nodes, ctx)
    }

    fn survives(&self) -> FaultTolerance {
        FaultTolerance { lost: self.settings.members.saturating_sub(1) / 2, ..FaultTolerance::default() }
    }

    fn oracles(&self) -> Vec<Box<dyn Oracle<Server>>> {
        oracle::all(self.nodes)
    }
}
