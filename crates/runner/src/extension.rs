//! What a tool or a backend can add to a run, and what the run offers to it.
//!
//! - [`interface`]: its section of the plan and its results.
//! - [`hook`], [`test_server`]: how it acts, and answers requests.
//! - [`script`]: how it decides the operations of a workload.
//! - [`scrape`]: how it reads the nodes' own metrics.
//! - [`command_host`]: how it starts commands.
//! - [`sandbox`]: how it reads and resets the state of services.
//! - [`fault_control`]: how it starts and heals faults; [`fault_settings`] checks those.

pub(crate) mod command_host;
pub(crate) mod fault_control;
pub(crate) mod fault_settings;
pub(crate) mod hook;
pub(crate) mod interface;
pub(crate) mod sandbox;
pub(crate) mod scrape;
pub(crate) mod script;
pub(crate) mod test_server;
