//! Systems that are defined entirely in a plan. [`COMMAND`] starts nodes with the commands that the
//! plan gives, and [`ENDPOINTS`] connects to nodes that are already running. `client.kind` chooses
//! the driver.
//!
//! ```toml
//! [system]
//! kind = "command"
//! nodes = 3
//! start = "python3 store.py --listen {addr} --peers {peers} --data {dir}"
//! ready = "GET /health"           # or a command; without it, an open port is enough
//!
//! [client]
//! kind = "http"
//! get = { request = "GET /kv/{key}", missing = [404] }
//! put = { request = "PUT /kv/{key}", body = "{value}" }
//! ```
//!
//! Commands, config files and probes are templates ([`sut::NodeTemplates`]). A command runs in the
//! folder where assize was started, as in a shell, and dies with the run.

use std::sync::Arc;

use plan::Table;
use sut::{Driver, DriverKind, SystemKind};

mod attached;
mod endpoint;
mod launched;
mod outside;
mod probes;
mod reference;
mod roles;
mod software;
mod spelling;
mod tls;

pub use probes::NodeProbes;
pub use software::matching_paths;

/// The registry entry of `kind = "command"`.
pub const COMMAND: SystemKind = {
    let about = "your own system, started by commands of the plan";
    let mut kind = SystemKind::new("command", about, launched::read);
    kind.sections = reference::command_sections;
    kind
};

/// The registry entry of `kind = "endpoints"`.
pub const ENDPOINTS: SystemKind = {
    let about = "a system that runs already; faults only by commands";
    let mut kind = SystemKind::new("endpoints", about, attached::read);
    kind.sections = || vec![reference::ENDPOINTS];
    kind.implied_by = Some("endpoints");
    kind
};

/// Reads the driver that `client.kind` names, by default the first. `https`: the endpoints are
/// `https://` addresses.
pub fn read_driver(
    system: &Table<'_>,
    client: Option<&Table<'_>>,
    drivers: &[DriverKind],
    https: bool,
) -> Option<Arc<dyn Driver>> {
    let Some(client) = client else {
        let help = "add `[client]` with `kind = \"http\"` and templates for `get` and `put`";
        system.error("kind", "your own system needs a client", help);
        return None;
    };
    let names: Vec<(&str, &DriverKind)> = drivers.iter().map(|kind| (kind.name, kind)).collect();
    (client.choice_or("kind", &names, drivers.first()?.name).read)(client, https)
}
