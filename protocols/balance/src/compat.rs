//! Released names, kept so that existing programs compile.

pub use crate::{QueueResults as Waited, RequestInfo as Ask};
