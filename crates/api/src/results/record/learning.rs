//! How far a run has come in learning an API. A search reads that while the run goes on.

use std::collections::{BTreeMap, BTreeSet};

use report::{Untested, UntestedKind};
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
    /// The writes that were not learnt and that no rule excuses, each with the reason.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) unlearnt: BTreeMap<String, String>,
    /// The writes that have had no turn.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub untried: Vec<String>,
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

    /// An entry for each write that has had its turn, and could not be learnt.
    pub fn untested(&self) -> impl Iterator<Item = Untested> {
        self.unlearnt.iter().map(|(write, reason)| Untested::new(UntestedKind::UnjudgedWrite, write, reason))
    }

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
