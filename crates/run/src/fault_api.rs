//! The HTTP API through which a run's test commands start and heal faults.
//!
//! - `access`: gives each command a secret URL, and refuses all other requests.
//! - `routes`: what each request does; `views`: nodes, faults and log lines as JSON.
//! - `http`: a server that the fault scheduler polls, so it also works in virtual time.
//! - `toxiproxy`: a second API on that server, for Toxiproxy's clients.
//! - `stop-faults.sh`: the program behind `ANTITHESIS_STOP_FAULTS`.

use runner::Extension;

mod access;
mod http;
mod routes;
mod toxiproxy;
mod views;

pub use http::{ParseResult, Request};
pub use toxiproxy::TOXIPROXY;

/// The registry entry. It serves the commands of `[tests]`, and has no settings of its own.
pub const EXTENSION: Extension = {
    let mut extension = Extension::new("tests", |_| Box::new(()));
    extension.test_server = Some(|input| Some(Box::new(access::FaultApi::new(input))));
    extension
};
