//! The hosts and files that are no part of a run. What a node writes there stays after the run.
//!
//! - [`AllowedHosts`], [`AllowedPaths`]: those that the plan lets the nodes reach.
//! - [`HostReference`]: the hosts that a text names.
//! - [`OutsideProxy`]: records the calls to those, or answers them.
//! - [`OutsideStore`]: a store that the nodes are configured to use. A testbed that cannot block
//!   connections [refuses](refuse_stores) those.

mod allowed;
mod paths;
mod proxy;
mod references;
mod stores;

pub use allowed::{ALLOW_HOSTS, AllowedHosts};
pub use paths::{ALLOW_PATHS, AllowedPaths};
pub use proxy::{
    HTTP_PORT, HTTPS_PORT, MAX_STAND_IN_HOSTS, OUTSIDE_CA, OutsideProxy, STAND_INS, StandIn, StandInReply,
    StandInSession, UnansweredCall, stand_in_address,
};
pub use references::{HOST_VARIABLES, HostReference, address_words};
pub use stores::{OutsideStore, SettingOrigin, dotenv_variables, is_of_build_tool, refuse_stores, store_hosts};
