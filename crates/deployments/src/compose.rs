//! The services of a Compose file as a system under test. The crate `remote-backend` runs them.
//!
//! ```toml
//! system = { kind = "compose", file = "compose.yaml" }
//! ```
//!
//! - [`ComposeSource`]: the files, which Compose itself reads.
//! - [`ComposeProject`]: their services and resources.
//! - [`AddressPool`]: the addresses of the services in a network.
//! - [`ServiceDependency`], [`Healthcheck`]: what a service waits for.
//! - `database_probe`: whether PostgreSQL or Redis has recovered.
//! - [`PublishedPort`]: where tests expect a service.
//! - [`ImageBuild`]: the image that must be built for a service. `dockerfile` reads its Dockerfile.
//! - `build_context`: keeps run folders out of built images.
//! - `attributes`: the table of what virtual time models, ignores and refuses.
//! - `isolation`: the settings that reach beyond a project, and are refused.
//! - `outside`: which hosts belong to a project, and which stores beyond it its services use.
//! - [`ServiceSelection`]: which services are nodes, and where clients connect.
//! - [`ComposeSystem`]: the deployment that a plan describes.
//! - [`draft_plan`]: writes a first plan for a Compose file, by guessing the role of each service.

use sut::{SystemKind, Transport};

mod attributes;
mod build_context;
mod builds;
mod copies;
mod database_probe;
mod dependencies;
mod dockerfile;
mod draft;
mod healthcheck;
mod isolation;
mod networks;
mod outside;
mod program;
mod project;
mod published;
mod reference;
mod secrets;
mod selection;
mod service;
mod source;
mod system;
mod yaml;

pub use attributes::{UnmodelledAttributes, attribute_reference};
pub use build_context::{exclude_runs_from_build, is_surely_ignored};
pub use builds::ImageBuild;
pub use copies::{paths_to_copy, resolve_path};
pub use database_probe::read_database_replies;
pub use dependencies::{ServiceDependency, StartCondition};
pub(crate) use draft::{ServiceGuess, guess_services, relative};
pub use draft::{draft_from_config, draft_plan, draft_system, drafted_roles};
pub use healthcheck::{Healthcheck, ImageHealthchecks};
pub use isolation::bound_folder;
pub use networks::AddressPool;
pub use program::ComposeProgram;
pub use project::ComposeProject;
pub use published::PublishedPort;
pub use selection::{ServiceEndpoint, ServiceSelection};
pub use service::{BindMount, ComposeService};
pub use source::ComposeSource;
pub use system::{ComposeSystem, Egress};

/// The registry entry of `kind = "compose"`.
pub const SYSTEM: SystemKind = {
    let mut kind = SystemKind::new("compose", "the services of your Compose file, as Docker containers", system::read);
    kind.transport = Transport::Containers;
    kind.attach = system::attach;
    kind.missing = || ComposeProgram::find().err().into_iter().collect();
    kind.sections = || vec![reference::COMPOSE];
    kind
};

#[cfg(test)]
mod tests;
