//! The released names of items that have been renamed.

use std::collections::BTreeMap;

use history::event::Events;

use crate::certificate::Subject;
pub use crate::{CheckError as Refusal, CheckRequest as Question};
use crate::{Report, Workload};

pub(crate) mod certificate {
    pub use crate::certificate::{
        CertifiedAnomaly as Shown, IndexList as Numbers, ProofStatus as Standing, Rejection as Refused,
    };
}

pub(crate) mod sequential {
    pub use crate::sequential::{Linearization as Linearized, SearchResult as Searched};
}

pub(crate) mod workload {
    pub use crate::workload::{
        CheckError as Refusal, CheckRequest as Question, Interpretation as Reading, interpretations as readings,
    };
}

#[doc(hidden)]
impl Workload {
    pub fn judge(&self, events: &Events, question: &Question) -> Result<Report, Refusal> {
        self.check(events, question)
    }
}

#[doc(hidden)]
impl Subject {
    pub fn of(events: &Events, workload: &Workload) -> Result<Subject, Refusal> {
        Subject::from_events(events, workload)
    }

    pub fn with(events: &Events, workload: &Workload, settings: &BTreeMap<String, String>) -> Result<Subject, Refusal> {
        Subject::from_events_with(events, workload, settings)
    }
}
