//! The hosts that are no part of a run. What a node writes there stays after the run.
//!
//! - [`AllowedHosts`]: those that the plan lets the nodes reach.
//! - [`HostReference`]: the hosts that a text names.
//! - [`OutsideStore`]: a store that the nodes are configured to use. A testbed that cannot block
//!   connections [refuses](refuse_stores) those.

mod allowed;
mod references;
mod stores;

pub use allowed::{ALLOW_HOSTS, AllowedHosts};
pub use references::{HOST_VARIABLES, HostReference, address_words};
pub use stores::{OutsideStore, SettingOrigin, dotenv_variables, refuse_stores, store_hosts};
