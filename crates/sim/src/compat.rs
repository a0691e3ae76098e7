//! Released names and signatures, kept so that existing programs compile.

pub use crate::{
    CrashRetention as Unsynced, MAX_CONDENSED_LINES as LONGEST, OperationGenerator as Dialogue, OperationSpec as Ask,
    SimFault as Act, SlowMessageKinds as Late, TargetSpec as Aim, TimedStep as Stage, TranscriptLine as Line,
    TriggerEffect as Blow, TriggerEvent as Moment, TwoPhaseRun as Trial, condense as story,
};

#[doc(hidden)]
impl crate::World {
    pub fn apply(&mut self, change: &fault::Change) {
        self.inject(&(*change).into());
    }
}

pub(crate) mod exhaust {
    pub use crate::exhaust::{
        PropertyViolation as Broken, StopReason as Stopped, preset_scopes as ladder, search_presets as climb,
    };
}

pub(crate) mod explore {
    pub use crate::explore::{
        HistoryVerdict as Judgement, JobResult as Done, RunStats as Figures, SearchResult as Hunted,
        SearchSubject as Specimen, ShrinkResult as Shrunk, StepTrace as Told, search_seeds as hunt,
    };
}

pub(crate) mod script {
    pub use crate::script::ClusterSpec as Cluster;
}
