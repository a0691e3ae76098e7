//! Released names, kept so that existing programs compile.

pub use crate::{LargeRegister as Large, ObjectKind as Kind, RepeatedValues as Hard, StaleReads as Stale};
