//! The traits that a protocol implements to run in assize. The built-in Raft, Paxos and others,
//! called reference protocols, use them too.
//!
//! A participant is an [`Actor`]: a deterministic state machine that takes one [`Input`] at a time
//! and produces [`Output`]s. It has no socket, clock, thread, file or global random number
//! generator. The simulator (`sim`) and the real runtime (`host`) drive the same actors, so a bug
//! found in one can be reproduced in the other.
//!
//! - [`Actor`], [`Input`], [`Context`], [`Out`]: one participant.
//! - [`Protocol`]: how a protocol's servers and clients start, and its [`FaultTolerance`].
//! - [`bugs!`], [`Bug`]: the registry of its planted bugs.
//! - [`marks!`]: the registry of its rare code paths, for coverage.
//! - [`Oracle`]: an invariant over the servers, which the simulator checks after every step.
//! - [`ReferenceProtocol`]: a protocol with the metadata that plans, seed searches and docs need.
//! - [`consensus`]: ready-made oracles for consensus protocols.
//! - [`StateMachine`], [`Service`], [`kv`]: what consensus protocols replicate. An [`Event`] is a
//!   notification to a client.
//! - [`ByzantineNode`]: makes any server Byzantine.
//! - [`EncodedActor`]: an actor whose messages are bytes, so that runtimes are compiled once
//!   instead of once per protocol.
//! - [`client`]: the interface between the load engine and the clients of a system.
//! - [`codec`]: varints and shared payloads, for message encodings. [`impl_message!`] and
//!   [`impl_codec!`] derive an encoding from a table of fields.
//! - [`padding`]: fills values up to their size, and verifies them when they are read.
//! - [`retry`]: the pending operations of a client that retries at the next server.
//! - [`values`]: the fields of an operation for a request, and the value of a response for the
//!   history.
//! - [`wire`]: the frame format that hosts, clients and the testbed's relays share.

#![forbid(unsafe_code)]

mod actor;
mod bugs;
mod byzantine;
pub mod client;
pub mod codec;
pub mod consensus;
mod encoded_actor;
pub mod kv;
mod log_position;
mod marks;
mod out;
pub mod padding;
mod protocol;
mod records;
mod reference_protocol;
pub mod retry;
mod state_machine;
pub mod values;
pub mod wire;

pub use actor::{
    Actor, Address, Context, DecodeError, Input, Message, Now, Observation, RecoveredState, Target, TimerId, Token,
    serves,
};
pub use bugs::Bug;
pub use byzantine::ByzantineNode;
pub use encoded_actor::EncodedActor;
pub use log_position::LogPosition;
pub use out::{Barrier, DiskWrite, Out, Output};
pub use protocol::{FaultTolerance, Oracle, Parameters, Protocol};
pub use records::Records;
pub use reference_protocol::{ReferenceProtocol, apply_parameters, parameters, parse_default};
pub use state_machine::{Access, Event, Service, StateMachine};
