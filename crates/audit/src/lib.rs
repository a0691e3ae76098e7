//! `assize audit`: runs a plan, and checks the cluster's access control against `[security]`.
//!
//! - [`AuditPlan::read`] reads the plan and applies the scope rules (`scope`).
//! - [`execute`] runs it with the [`CHECKS`] beside it, and returns an [`AuditReport`].
//! - `target`: the running cluster as checks see it. `session`: one client's connection to a node.
//! - [`credentials`]: finds the credentials in a plan. `witness`: the data that proves a read or a
//!   write.
//! - `spelling`: warnings about names in `[security]`.
//! - `programs`: the files that a plan executes. `bytes`: searching and showing raw bytes.

#![forbid(unsafe_code)]

mod audit_plan;
pub mod bytes;
mod checks;
pub mod credentials;
mod execute;
mod operations;
mod outcome;
mod programs;
mod report;
mod scope;
mod session;
mod settings;
mod spelling;
mod target;
mod witness;

pub use self::report::AuditReport;
pub use audit_plan::AuditPlan;
pub use checks::advisories::{ecosystem, osv};
pub use checks::{CHECKS, Check, mutate, parse_packet, parse_socket_address, read_lock, splice_requests, write_lock};
pub use execute::{AuditRequest, execute};
pub use outcome::{Finding, Outcome, Severity, Status};
pub use programs::simple_commands;
pub use settings::SECTIONS;
