//! Released names, kept so that existing programs compile.

pub use crate::{ByzantineMode as Lie, ByzantineModes as Lies, StableMap as Table, io_error as trouble};
