//! The released paths and types, as re-exports and adapters over the crates that replaced them.

#![allow(missing_docs)]

use plan::Table;
use plan::reference::Section;
use registry::REGISTRY;

mod adapters;
mod question;

pub use adapters::{System, from_current, into_current};
pub use epidemic;
pub use http_driver::{http_request, steps, text};
pub use question::{Question, Readiness};
pub use registry::SYSTEMS;
pub use sut::{
    CLIENT_PORT, Launch as Deployment, MakeProgram, MissingDependency as Missing, NodeStatus as Observed, Site,
    SystemKind as SystemInfo, TlsSettings as Secured,
};

pub fn from_plan(system: &Table<'_>, client: Option<&Table<'_>>) -> Option<Box<dyn System>> {
    SystemInfo::read(SYSTEMS, REGISTRY.drivers, system, client).map(from_current)
}

pub fn sections() -> Vec<Section> {
    let systems = registry::sections().into_iter().filter(|section| section.path.starts_with("system"));
    systems.chain(REGISTRY.drivers.iter().flat_map(|kind| (kind.sections)())).collect()
}

fn read(kind: &str, system: &Table<'_>, client: Option<&Table<'_>>) -> Option<Box<dyn System>> {
    let kind = SYSTEMS.iter().find(|known| known.name == kind)?;
    (kind.read)(system, client, REGISTRY.drivers).map(from_current)
}

pub mod http {
    pub use http_driver::http::{ResponseContext as Circumstances, read_final_response as read_answer, *};
}

pub mod http_client {
    pub use http_driver::http_client::{fail_or_info as unknown, *};
}

pub mod http_template {
    pub use http_driver::http_template::{RequestTemplate as Call, *};
}

pub mod probe {
    use std::net::SocketAddr;
    use std::time::Duration;

    use http_driver::http::Response;

    pub fn exchange(
        address: SocketAddr,
        method: &str,
        path: &str,
        body: &[u8],
        limit: Duration,
    ) -> Result<Response, String> {
        http_driver::probe::exchange(address, method, path, body, limit).map_err(|error| error.to_string())
    }
}

pub mod stdio_client {
    pub use stdio_driver::StdioClient;
}

pub mod etcd {
    pub use etcd_system::{Gateway, missing};

    pub use super::adapters::Etcd;
}

pub mod maelstrom {
    pub use ::maelstrom::{
        LatencyDistribution as Spread, MaelstromWorkload as Dialect, NetworkSettings as Speech, Topology,
    };

    pub use super::adapters::Maelstrom;
}

pub mod own {
    pub use super::adapters::Own;
}

pub mod specimen {
    pub use reference_system::{Boot, NodeOptions as Node, ReferenceProtocol as SpecimenInfo};
    pub use registry::{PROTOCOLS as SPECIMENS, find_protocol as find};

    pub use super::adapters::Specimen;

    pub fn serve(name: &str, node: Node) -> Result<(), String> {
        let known = || SPECIMENS.iter().map(|info| info.name).collect::<Vec<_>>().join("`, `");
        let info = find(name).ok_or_else(|| format!("no system `{name}` can be served; there is `{}`", known()))?;
        reference_system::serve(info, node).map_err(|error| error.to_string())
    }
}
