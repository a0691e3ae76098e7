//! The names of earlier releases, kept so that programs that use them still compile.

pub use crate::{ArrivalCursor as Cursor, Continuation as Rest, RateStep as Piece};

impl crate::Workload {
    #[doc(hidden)]
    pub fn judged_as(&self) -> &'static str {
        self.checked_as()
    }
}
