//! What a run leaves for people.
//!
//! - `findings`: names a violation after its bug, and explains it.
//! - `reproducer`: a Python script that shows it without assize.
//! - `record`: what was tested, masked and left behind.

pub(crate) mod findings;
pub(crate) mod record;
mod reproducer;
