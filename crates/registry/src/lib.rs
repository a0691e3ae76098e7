//! The registry of everything that is built in: the one place that names every protocol, system,
//! driver, backend, extension and plan. Adding one takes one line here.

#![forbid(unsafe_code)]

use plan::reference::Section;
use reference_system::ReferenceProtocol;
use runner::{BackendKind, Extension, Registry};
use sut::{DriverKind, SystemKind};

mod extensions;
pub mod plans;
pub mod products;
mod reference;

pub use reference::sections;

/// Makes both lists: each reference protocol is also a kind of system.
macro_rules! systems {
    (protocols { $($protocol:ty $(=> $hooks:expr)?,)+ } others { $($other:expr,)+ }) => {
        /// The reference protocols.
        pub static PROTOCOLS: &[ReferenceProtocol] = &[$(ReferenceProtocol::new::<$protocol>()$(.with_hooks($hooks))?,)+];

        /// The values of `system.kind`.
        pub static SYSTEMS: &[SystemKind] = &[$(system_kind::<$protocol>(),)+ $($other,)+];
    };
}

systems! {
    protocols {
        raft::RaftKv,
        paxos::PaxosRegister,
        pbft::PbftKv,
        commit::CommitKv,
        locks::Locks,
        ring_kv::RingKv,
        gossip::Gossip,
        mapreduce::MapReduce => mapreduce_system::HOOKS,
    }
    others {
        etcd_system::SYSTEM,
        maelstrom::SYSTEM,
        command_system::COMMAND,
        command_system::ENDPOINTS,
        stdio_driver::LIBRARY,
        compose_system::SYSTEM,
        files_driver::SYSTEM,
    }
}

/// The values of `client.kind`, the default first.
static DRIVERS: &[DriverKind] = &[
    http_driver::DRIVER,
    stdio_driver::DRIVER,
    etcd_system::DRIVER,
    stdio_driver::PYTHON,
    resp_driver::DRIVER,
    postgres_driver::DRIVER,
    files_driver::DRIVER,
    job_driver::DRIVER,
    api_workload::DRIVER,
];

/// The client programs that `assize client NAME` runs.
pub static CLIENT_PROGRAMS: &[(&str, stdio_driver::built_in::ClientProgram)] = &[
    (files_driver::DRIVER.name, files_driver::serve),
    (job_driver::DRIVER.name, job_driver::serve),
    compose_backend::EGRESS_HELPER,
    compose_backend::FLOW_HELPER,
    compose_backend::LISTEN_HELPER,
    compose_backend::TAP_HELPER,
];

/// The values of `testbed`, the default first.
static BACKENDS: &[BackendKind] = &[
    local_backend::LOOPBACK,
    local_backend::NAMESPACES,
    local_backend::AUTO,
    simulated_backend::BACKEND,
    virtual_backend::BACKEND,
    virtual_backend::WALL_CLOCK,
    compose_backend::BACKEND,
    ssh_backend::BACKEND,
];

/// The sections of tools.
static EXTENSIONS: &[Extension] = &[
    extensions::EXPLORE,
    extensions::SECURITY,
    fault_api::EXTENSION,
    fault_api::TOXIPROXY,
    api_workload::EXTENSION,
    node_metrics::EXTENSION,
];

/// Everything that plans can name.
pub static REGISTRY: Registry = Registry::new(SYSTEMS, DRIVERS, BACKENDS, EXTENSIONS, plans::load);

/// The reference protocol of this name.
pub fn find_protocol(name: &str) -> Option<&'static ReferenceProtocol> {
    PROTOCOLS.iter().find(|protocol| protocol.name == name)
}

const fn system_kind<P: proto::ReferenceProtocol>() -> SystemKind {
    let mut kind = SystemKind::new(P::NAME, P::ABOUT, |system, _, _| Some(find_protocol(P::NAME)?.system(system)));
    kind.sections = || {
        let about = "Settings of our own systems.";
        vec![Section { path: "system", when: Some(("kind", P::NAME)), about, fields: P::PARAMETERS }]
    };
    kind
}
