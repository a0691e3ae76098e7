//! The `rolling-restart` fault: nodes are restarted one after another, as in an upgrade.

use crate::action::FaultAction;
use crate::fault::{FaultContext, FaultEffect};
use crate::registry::{FaultImpact, FaultKind, FaultVariant, Requirement};
use plan::Table;
use plan::reference::field;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

/// Restarts the targets in turn, each when the previous one is ready.
pub static ROLLING_RESTART: FaultKind = FaultKind {
    name: "rolling-restart",
    about: "one node after another gets SIGTERM, is started again and must get ready; `lasts` is the time limit",
    effect: "with `bin` or `image` it is an upgrade under load: old and new versions run side by side, and the new one reads \
             the old one's files",
    reveals: "incompatible messages and file formats, data that a graceful stop loses, nodes that claim to be ready too early",
    evidence: "each node was stopped, started again and seen ready",
    phrase: Some("{nodes} had a rolling restart"),
    impact: FaultImpact::OrderlyRestart,
    needs: &[Requirement::ProcessControl],
    options: &[
        field("bin", "a program", "the same", "replaces `system.bin` on each restarted node for the rest of the run"),
        field(
            "image",
            "text",
            "the same",
            "in Compose, each target gets a new container of this image on its old volumes",
        ),
        field(
            "grace",
            "duration",
            "`5s`; in Compose the service's `stop_grace_period`",
            "how long a node may take to stop before it is killed",
        ),
        field("pause", "duration", "`1s`", "the time between one node being ready and the next one stopping"),
    ],
    read,
    draw: |table, _| read(table),
};

/// A rolling restart into another version.
pub const ROLLING_UPGRADE: FaultVariant =
    FaultVariant { name: "rolling-upgrade", phrase: "{nodes} had a rolling upgrade" };

const DEFAULT_GRACE: Duration = Duration::from_secs(5);

/// The options of a rolling restart.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RollingRestart {
    /// The binary with which the nodes restart; `None` keeps the current one.
    pub bin: Option<String>,
    /// The image of the containers that replace those of the nodes.
    pub image: Option<String>,
    /// How long a node may take to stop.
    pub grace: Duration,
    /// Whether the plan has set `grace`. If not, a node's own grace period applies.
    pub has_grace: bool,
    /// The time between two nodes.
    pub pause: Duration,
}

impl RollingRestart {
    /// The binary or the image, if it is an upgrade.
    pub fn new_version(&self) -> Option<&str> {
        self.bin.as_deref().or(self.image.as_deref())
    }
}

fn read(table: &Table<'_>) -> Option<Arc<dyn FaultEffect>> {
    let grace: Option<Duration> = table.get("grace");
    Some(Arc::new(RollingRestart {
        grace: grace.unwrap_or(DEFAULT_GRACE),
        has_grace: grace.is_some(),
        pause: table.or_declared(ROLLING_RESTART.options, "pause"),
        bin: table.get("bin"),
        image: table.get("image"),
    }))
}

impl FaultEffect for RollingRestart {
    fn actions(&self, context: &mut FaultContext<'_>) -> Vec<FaultAction> {
        context.targets.iter().map(|node| FaultAction::Kill(*node)).collect()
    }

    fn rolling_restart(&self) -> Option<&RollingRestart> {
        Some(self)
    }
}

impl fmt::Display for RollingRestart {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.new_version().is_some() { "rolling upgrade" } else { "rolling restart" })
    }
}
