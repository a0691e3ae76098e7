//! The registry of everything that is built in: the one place that names every system, driver,
//! backend, extension and plan. Adding one takes one line here. The reference protocols have their
//! list in [`reference_system::built_in`].

use reference_system::built_in::PROTOCOL_SYSTEMS;
use runner::{BackendKind, Extension, Registry};
use sut::{DriverKind, SystemKind};

mod extensions;
pub mod plans;
pub mod products;
mod reference;

pub use reference::sections;

/// The systems beside the reference protocols.
const OTHER_SYSTEMS: &[SystemKind] = &[
    deployments::etcd::SYSTEM,
    drivers::maelstrom::SYSTEM,
    deployments::command::COMMAND,
    deployments::command::ENDPOINTS,
    drivers::stdio::LIBRARY,
    deployments::compose::SYSTEM,
    deployments::kubernetes::SYSTEM,
    drivers::files::SYSTEM,
];

/// The values of `system.kind`.
pub static SYSTEMS: &[SystemKind] = &{
    let mut all = [OTHER_SYSTEMS[0]; PROTOCOL_SYSTEMS.len() + OTHER_SYSTEMS.len()];
    let (protocols, others) = all.split_at_mut(PROTOCOL_SYSTEMS.len());
    protocols.copy_from_slice(PROTOCOL_SYSTEMS);
    others.copy_from_slice(OTHER_SYSTEMS);
    all
};

/// The values of `client.kind`, the default first.
static DRIVERS: &[DriverKind] = &[
    drivers::http::DRIVER,
    drivers::stdio::DRIVER,
    deployments::etcd::DRIVER,
    drivers::stdio::PYTHON,
    drivers::resp::DRIVER,
    drivers::postgres::DRIVER,
    drivers::files::DRIVER,
    drivers::job::DRIVER,
    api::DRIVER,
];

/// The client programs that `assize client NAME` runs.
pub static CLIENT_PROGRAMS: &[(&str, drivers::stdio::built_in::ClientProgram)] = &[
    (drivers::files::DRIVER.name, drivers::files::serve),
    (drivers::job::DRIVER.name, drivers::job::serve),
    remote_backend::compose::EGRESS_HELPER,
    remote_backend::compose::FLOW_HELPER,
    remote_backend::compose::LISTEN_HELPER,
    remote_backend::compose::TAP_HELPER,
];

/// The values of `testbed`, the default first.
static BACKENDS: &[BackendKind] = &[
    local_backend::AUTO,
    local_backend::NAMESPACES,
    local_backend::LOOPBACK,
    local_backend::simulated::BACKEND,
    virtual_backend::BACKEND,
    virtual_backend::WALL_CLOCK,
    remote_backend::compose::BACKEND,
    remote_backend::ssh::BACKEND,
    remote_backend::kubernetes::BACKEND,
];

/// The sections of tools.
static EXTENSIONS: &[Extension] = &[
    extensions::EXPLORE,
    extensions::SECURITY,
    crate::fault_api::EXTENSION,
    crate::fault_api::TOXIPROXY,
    api::EXTENSION,
    crate::node_metrics::EXTENSION,
];

/// Everything that plans can name.
pub static REGISTRY: Registry = Registry::new(SYSTEMS, DRIVERS, BACKENDS, EXTENSIONS, plans::load);
