//! Which writes have survived a restart of the application.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::engine::file::{ApiOperation, OperationKind};

/// What a restart of the nodes in `api.restarts` has left.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct RestartOutcome {
    /// The names of the writes to those resources of which nothing was lost.
    pub kept: BTreeSet<String>,
    /// The method and path of each write whose effect was lost.
    pub lost: Vec<String>,
    /// Whether any created object was still there.
    pub keeps_objects: bool,
    /// Why the experiment has shown nothing.
    pub error: Option<String>,
}

impl RestartOutcome {
    /// `results` says of each write that was sent whether it has survived.
    pub(crate) fn from_results(results: &[(&ApiOperation, bool)], operations: &[ApiOperation]) -> RestartOutcome {
        let mut resources = BTreeSet::new();
        let mut lost = Vec::new();
        for &(write, has_survived) in results {
            if !has_survived {
                lost.push(write);
            } else if write.kind == OperationKind::Create {
                resources.insert(&write.resource);
            }
        }
        let keeps_objects = !resources.is_empty();
        // A write that undoes a lost one only seems to survive.
        resources.retain(|resource| lost.iter().all(|write| write.resource != **resource));
        lost.sort_by_key(|write| write.kind);
        RestartOutcome {
            kept: operations.iter().filter(|it| resources.contains(&it.resource)).map(|it| it.name.clone()).collect(),
            lost: lost.iter().map(|write| write.request.endpoint()).collect(),
            keeps_objects,
            error: None,
        }
    }
}
