//! The `lie` fault: a node becomes Byzantine, as if it were compromised, had corrupt memory or ran
//! different code.

use std::fmt;
use std::sync::Arc;

use base::{ByzantineMode, ByzantineModes, Rng};
use plan::Table;
use plan::reference::field;

use crate::action::FaultAction;
use crate::fault::{FaultContext, FaultEffect};
use crate::registry::{FaultImpact, FaultKind, Requirement};

/// The targets' outgoing messages are tampered with.
pub static LIE: FaultKind = FaultKind {
    name: "lie",
    about: "the node is Byzantine towards other nodes and clients until the fault ends; for the reference protocols, simulated or as real processes",
    effect: "about every second message of the node is withheld, changed, replayed or corrupted; the node's own state stays correct, and is honest again when \
             it restarts",
    reveals: "protocols that trust every message: most do, and promise nothing when a server lies (`pbft-kv` does)",
    evidence: "how many messages were tampered with, and how many of those a recipient acted on",
    phrase: None,
    impact: FaultImpact::Other,
    needs: &[Requirement::ProcessControl],
    options: &[field(
        "how",
        "list of `equivocate`, `forge`, `replay`, `withhold`, `corrupt`, `answer`",
        "all of them",
        "how it misbehaves: sending half of its peers a different message; forging messages or senders; replaying old messages; withholding messages from some peers; corrupting messages; sending wrong responses to clients",
    )],
    read: |table| Byzantine::read(table, ByzantineModes::ALL),
    draw: |table, rng| {
        let drawn = random_modes(rng);
        Byzantine::read(table, drawn)
    },
};

/// Draws a single mode, or all modes.
fn random_modes(rng: &mut Rng) -> ByzantineModes {
    if rng.chance(0.5) { ByzantineModes::ALL } else { ByzantineModes::NONE.with(*rng.pick(&ByzantineMode::ALL)) }
}

/// Makes the targets Byzantine.
#[derive(Clone, Copy, Debug)]
pub struct Byzantine {
    /// The ways in which they misbehave.
    pub how: ByzantineModes,
}

impl Byzantine {
    fn read(table: &Table<'_>, default_modes: ByzantineModes) -> Option<Arc<dyn FaultEffect>> {
        let modes: Vec<(&str, ByzantineMode)> = ByzantineMode::ALL.iter().map(|mode| (mode.name(), *mode)).collect();
        let configured = table.choices("how", &modes);
        if configured.is_none() && table.keys().contains(&"how") {
            return None;
        }
        let how = configured
            .map_or(default_modes, |modes| modes.into_iter().fold(ByzantineModes::NONE, ByzantineModes::with));
        if how.is_empty() {
            table.error("how", format!("`{}.how` names no way to lie", table.path()), "leave it out for all of them");
            return None;
        }
        Some(Arc::new(Byzantine { how }))
    }
}

impl FaultEffect for Byzantine {
    fn actions(&self, context: &mut FaultContext<'_>) -> Vec<FaultAction> {
        context.mechanism_actions()
    }

    fn lies(&self) -> ByzantineModes {
        self.how
    }
}

impl fmt::Display for Byzantine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.how {
            ByzantineModes::ALL => f.write_str("lie"),
            how => write!(f, "lie ({how})"),
        }
    }
}
