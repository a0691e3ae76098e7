//! The code that the RESP and PostgreSQL drivers share: how an operation becomes commands or
//! statements, and which node receives them.
//!
//! - [`DataType`], [`Action`], [`Templates`]: which command or statement a workload needs.
//! - [`Operation`], [`Step`]: splits an invocation into steps, and computes its result from their
//!   replies.
//! - [`RoutingClient`]: a sans-IO client that finds a node for each operation, and decides what a
//!   lost connection means. A [`Protocol`] speaks the wire protocol.
//! - [`ConnectionSettings`]: credentials and TLS.

#![forbid(unsafe_code)]

mod client;
mod operation;
mod protocol;
mod settings;
mod step;
mod templates;

pub use client::RoutingClient;
pub use operation::Operation;
pub use protocol::{Progress, Protocol, Role, error_answer};
pub use settings::{ConnectionSettings, PASSWORD, TLS};
pub use step::{Action, Parameter, Step};
pub use templates::{DataType, Templates};
