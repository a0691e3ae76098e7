//! The library `raft` of crates.io (raft-rs, the Raft of TiKV), which brings no network, disk or
//! clock of its own, as servers of a replicated key-value store in the simulated world: with reads
//! that do not go through the log, snapshots and changes of members.
//!
//! Whoever has a consensus library of their own can begin with a copy. In the order in which to
//! read it:
//!
//! - [`message`]: what is said, with an encoding.
//! - [`journal`]: what the library needs of a disk.
//! - [`server`]: the library, driven: an input goes in, and what it wants done comes out.
//! - [`members`]: changes of members; and what the library says of itself to the oracles of
//!   replicated logs.
//! - [`oracle`]: what it is held to.
//! - [`client`]: asks, and decides what is known of each operation.
//! - [`settings`]: what runs may vary.
//! - [`specimen`]: all of it as a hunt sees it. `main.rs` hunts.

pub mod client;
pub mod journal;
pub mod members;
pub mod message;
pub mod oracle;
pub mod server;
pub mod settings;
pub mod specimen;

use base::NodeId;
use proto::{Context, Oracle, Protocol, RecoveredState, FaultTolerance};

use client::Client;
use message::Message;
use server::Server;
use settings::Settings;

/// A cluster of so many servers.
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
