//! What a run leaves for people.
//!
//! - `findings`: names a violation after its bug, and stores its evidence. `explanation` puts it in words.
//! - `reproducer`: a Python script that shows it without assize.
//! - `record`: what was tested, masked and left behind.

pub(crate) mod explanation;
pub(crate) mod findings;
pub(crate) mod record;
mod reproducer;
