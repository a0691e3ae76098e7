//! The released names of methods whose types now live in this crate.

use crate::record::AdminRecord;

#[doc(hidden)]
impl AdminRecord {
    pub fn of(operation: &history::AdminOperation) -> Self {
        AdminRecord::from_operation(operation)
    }

    pub fn told(&self) -> String {
        self.describe()
    }
}
