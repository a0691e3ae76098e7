//! Keeps programs that were written against the released API compiling.

#![allow(missing_docs)]

use crate::capacity::{CapacitySearch, RateAttempt};
pub use crate::{
    FaultSpan as Disturbance, FunctionMetrics as FunctionFigures, GrowthMetric as Figure, LoopMode as Loop,
    MAX_PAIRS as MOST_PAIRS, ObjectiveInputs as Figures, ObjectiveResult as Judgement, ObjectiveStatus as Standing,
    RecoveryOutcome as Recovered, ResourceSample as Footprint, ScenarioMetrics as ScenarioFigures,
    StepMetrics as StepFigures, TrendDirection as Course,
};
use crate::{Objective, Trust};

pub(crate) mod growth {
    pub use super::{Figure, Footprint};
}

pub(crate) mod recovery {
    pub use super::{Disturbance, Loop, Recovered};
    pub use crate::recovery::MIN_BASELINE as LEAST_BASELINE;
}

pub(crate) mod scalability {
    pub use crate::scalability::MIN_SIZES as LEAST_SIZES;
}

#[doc(hidden)]
impl Objective {
    pub fn judge(&self, figures: &Figures) -> Judgement {
        self.evaluate(figures)
    }
}

#[doc(hidden)]
impl Trust {
    pub fn doubt(&self) -> Option<&str> {
        self.warning()
    }
}

#[doc(hidden)]
impl CapacitySearch {
    pub fn tell(&mut self, attempt: RateAttempt) {
        self.record(attempt);
    }
}
