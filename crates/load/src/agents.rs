//! Load agents: copies of assize that each send a share of one load.
//!
//! - [`AgentSettings`]: where the agents run.
//! - [`AgentTeam`]: the controller's side. It starts the agents with a [`Job`], runs stages on them,
//!   and merges what they report.
//! - [`AgentRecorder`]: writes the operations of an agent into the run's history.
//! - [`serve`]: the agent's side. The caller builds an [`AgentLoad`] from the job.
//!
//! # The protocol
//!
//! During a stage the controller polls each agent every 50 ms, and the agent answers with its
//! operations since the last poll. Each exchange also bounds the offset between the two clocks.
//!
//! # Why the merged history is sound
//!
//! - An agent reports an invocation at the earliest and a completion at the latest time that the
//!   controller's clock can have shown. So if A ends before B begins in the history, it really did.
//! - A process waits out the uncertainty after each operation, like Spanner's commit wait. So its
//!   widened intervals never overlap, and checkers see its own order.
//! - A poll grants the indices that the agent may use. If the agent is lost, every write with a
//!   granted and unreported index is recorded as `info`.
//! - Where operations depend on responses, or the controller dies, those writes are not known. The
//!   checked history then ends at the last report: see [`history::agent_times`].

#![forbid(unsafe_code)]

mod agent;
mod clock;
mod connection;
pub mod events;
mod job;
mod log;
mod member;
mod protocol;
mod recording;
mod settings;
mod team;

pub use agent::{AgentLoad, serve};
pub use job::{Job, MemoryFile};
pub use protocol::Counters;
pub use recording::AgentRecorder;
pub use settings::{AgentLauncher, AgentSettings, AgentSpec};
pub use team::{AgentTeam, TeamProgress};
