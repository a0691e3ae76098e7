//! Systems under test: how to deploy one, how to talk to it, how to see who leads.
//!
//! - [`System`]: the contract; [`SYSTEMS`]: the registry, one line for each.
//! - [`Question`], [`Readiness`]: what a node is asked beside the load, for whoever has sockets and
//!   a clock.
//! - [`specimen`]: the protocols of this workspace, each node an operating-system process of this
//!   very binary.
//! - [`epidemic`]: how gossip spreads and what it mistakes, measured.
//! - [`etcd`]: a real etcd cluster, spoken to through its JSON gateway.
//! - [`own`]: whatever the plan describes: commands that start it, or endpoints of one that runs;
//!   spoken to by HTTP templates, or by programs of the user's own ([`stdio_client`]).
//! - [`maelstrom`]: nodes in any language that read and write lines of JSON.
//! - [`steps`]: the client of scenarios, whose operations say themselves what is sent.
//! - [`http`], [`http_client`], [`http_template`], [`text`]: what HTTP systems share.

mod contract;
mod endpoint;
pub mod etcd;
pub mod http;
pub mod http_client;
mod http_match;
pub mod http_request;
pub mod http_template;
pub mod maelstrom;
pub mod own;
mod parts;
pub mod probe;
mod question;
mod registry;
mod secured;
mod shell;
pub mod specimen;
pub mod stdio_client;
pub mod steps;
mod template;
pub mod text;

pub use contract::{CLIENT_PORT, Deployment, LEADER_COMMAND_LIMIT, MakeProgram, Missing, Observed, Site, System};
pub use epidemic;
pub use question::{Question, Readiness};
pub use registry::{SYSTEMS, SystemInfo, from_plan, sections};
pub use secured::Secured;
