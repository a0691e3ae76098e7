//! Tests of the runner with the whole registry. They are one executable, because each would link
//! every crate.

mod documented;
mod plan_errors;
