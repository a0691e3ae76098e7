//! Released names, kept so that existing programs compile.

pub use crate::{QueueResults as Waited, RequestInfo as Ask};

#[doc(hidden)]
impl crate::Balancer {
    pub const ANSWER_LIVES: std::time::Duration = Self::DNS_TTL;
}
