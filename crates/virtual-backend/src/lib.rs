//! The backend that runs unmodified programs in virtual time (`testbed = "virtual"`). The crate
//! `tracer` controls their clock, network and disk, while the plan, clients, faults and checks are
//! those of a real run. One seed gives the same history, byte for byte.
//!
//! The runner, the clients and the tracer take turns on one thread. Whenever the load engine waits
//! (`transport`), the `event_loop` advances the servers and applies each fault at its exact time.
//!
//! - `settings` reads `[virtual]`.
//! - `virtual_time` prepares a run under the tracer, and `wall_clock` one of nodes without sockets by this machine's
//!   clock. `phases` is what both then do.
//! - `records` writes what is left of a run, and [`images`] unpacks container images into folders.

#![forbid(unsafe_code)]

use std::path::Path;

use runner::BackendKind;
use sut::Transport;

pub use self::compose::{clean_images, movable_nodes};
pub use self::environment::inherited_variables;
pub use self::real_time_hint::REAL_TIME_HINT;
pub use self::records::RECENT_CALLS_FILE;
use self::settings::VirtualSettings;
pub use self::wall_clock::WALL_CLOCK;

pub mod activity;
mod call_recorder;
mod checkout;
pub mod checkpoints;
mod cluster;
mod compose;
mod connections;
mod console;
pub mod cost;
mod database_files;
mod date;
mod date_hint;
mod determinism;
pub mod digest;
mod early_end;
mod environment;
mod event_loop;
pub mod events;
mod host;
pub mod images;
mod launcher;
mod livelock;
mod network;
mod noexec;
mod phases;
mod pipes;
mod probes;
mod real_time_hint;
mod records;
mod replays;
mod reset_data;
mod sandbox;
pub mod saved_start;
mod settings;
mod stages;
mod stand_ins;
mod stdio;
pub mod test_threads;
pub mod thread_order;
mod tls;
mod transport;
pub mod versions;
mod virtual_time;
mod wall_clock;

/// The name of this testbed.
pub const NAME: &str = "virtual";

/// The kinds of faults that only a mechanism can inject.
const MECHANISM_FAULTS: &[&fault::FaultKind] = &[
    &fault::HOLD,
    &fault::ACTION,
    &fault::RESET,
    &fault::LOST_REPLY,
    &fault::HTTP_ERROR,
    &fault::KILL_PROCESS,
    &fault::DNS,
    &fault::NEW_ADDRESS,
    &fault::SLOW_CPU,
];

/// The registry entry of `testbed = "virtual"`.
pub const BACKEND: BackendKind = {
    let about = "any programs, unmodified, in virtual time; runs repeat from their seed";
    let mut kind = BackendKind::new(NAME, about, |plan, chosen| {
        let section = if chosen { Some(plan.section(NAME)) } else { plan.table(NAME) };
        Box::new(section.map(|table| VirtualSettings::from_plan(&table)).unwrap_or_default())
    });
    kind.sections = &[settings::SECTION, test_threads::HOLD_SECTION, thread_order::SECTION];
    kind.virtual_time = true;
    kind.supports_regions = true;
    kind.offers = Some(|_, _| true);
    kind.traces_programs = true;
    kind.faults = MECHANISM_FAULTS;
    kind.transports = &[Transport::Sockets, Transport::Stdio, Transport::Containers];
    kind.default_for = Some(Transport::Stdio);
    kind
};

/// Tests whether programs can run in virtual time on this machine. The calling process is unusable
/// afterwards.
///
/// # Errors
/// What is missing, with a hint.
pub fn check_support(folder: &Path) -> Result<(), String> {
    tracer::try_world(folder).map_err(|error| tracer::setup_hint(&error))
}
