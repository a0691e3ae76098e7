//! The released names of items that have been renamed.

pub use crate::{
    AppendStream as Appends, ObjectStream as Calls, OnlineChecker as Recorded, RegisterStream as Registers,
};

#[doc(hidden)]
impl Calls {
    pub fn of(name: &str) -> Option<Calls> {
        Calls::for_object(name)
    }
}

#[doc(hidden)]
impl Recorded {
    pub fn of(workload: &str, model: &str) -> Option<Recorded> {
        Recorded::for_workload(workload, model)
    }
}
