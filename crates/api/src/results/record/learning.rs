//! How far a run has come in learning an API. A search reads that while the run goes on.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::ApiFinding;

/// The progress of learning, and the pairs that were tested meanwhile.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct LearningRecord {
    /// The writes that have had their turn.
    pub writes_tried: usize,
    /// All writes of the OpenAPI file.
    pub writes: usize,
    /// Whether the API file has only a part of what can be learnt.
    pub is_unfinished: bool,
    /// The pairs that were tested.
    pub pairs: BTreeSet<Vec<String>>,
    /// The name of the run's folder, and the bug that one of those pairs has shown there.
    pub finding: Option<(String, ApiFinding)>,
    /// Whether the run has obeyed [`END_FILE`](Self::END_FILE).
    #[serde(skip)]
    pub(crate) is_cut_short: bool,
    /// Also those that could not be tested.
    #[serde(skip)]
    pub(crate) tried_pairs: BTreeSet<Vec<String>>,
    #[serde(skip)]
    pub(crate) pair_requests: u64,
}

impl LearningRecord {
    /// Once its folder has this file, a run ends its learning after the current step.
    pub const END_FILE: &str = "end-learning";

    pub(super) fn is_empty(&self) -> bool {
        *self == LearningRecord::default()
    }

    pub(super) fn line(&self) -> Option<String> {
        let LearningRecord { writes_tried, writes, .. } = self;
        if !self.is_unfinished {
            None
        } else if writes_tried < writes {
            Some(format!("learning ended early, after {writes_tried} of {writes} writes"))
        } else {
            Some("learning ended early, before it had tried all variants of the writes".into())
        }
    }
}
