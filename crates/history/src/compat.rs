//! Released names, kept so that existing programs compile.

pub use crate::{AdminAction as Action, TailEvent as Told};

pub(crate) mod event {
    pub use crate::event::{EventError as Wrong, EventKind as Kind, EventPair as Paired};
}

pub(crate) mod object {
    pub use crate::object::ObjectAction as Action;
}

pub(crate) mod txn {
    pub use crate::txn::{MicroOp as Micro, MicroOpKind as Kind};
}
