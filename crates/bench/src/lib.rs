//! The benchmark harness: [`Usage`] measures CPU time and memory, and the other types generate large
//! histories in memory. The example `search_cost` times searches with them;
//! `cargo xtask bench` has all other benchmarks.

mod closed_loop;
mod objects;
mod repeated_values;
mod usage;

pub use closed_loop::{ClosedLoop, Turn};
pub use objects::{LargeObject, ObjectKind};
pub use repeated_values::RepeatedValues;
pub use usage::Usage;
