//! The released names of items that have been renamed.

pub(crate) mod explain {
    pub use crate::explain::{describe as deed, explain_anomaly as story};
}
