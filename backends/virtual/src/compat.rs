//! The released names of methods whose types now live in this crate.

use runner::Folder;
use sut::RunError;

use crate::checkpoints::RunDifference;

#[doc(hidden)]
impl RunDifference {
    pub fn of(a: &Folder, b: &Folder) -> Result<RunDifference, RunError> {
        RunDifference::between(a, b)
    }
}
