//! A server that lies: taken over, broken in its memory, or running other code than the rest.

use std::fmt;
use std::sync::Arc;

use base::{Lie as Way, Lies, Rng};
use plan::Table;
use plan::reference::field;

use crate::action::FaultAction;
use crate::fault::{Action, Context};
use crate::registry::{Kind, Need};

/// What the targets say is changed on its way out.
pub static LIE: Kind = Kind {
    name: "lie",
    about: "the node lies to the others and to clients until the fault ends: one of our own protocols, in the simulated world or as nodes",
    effect: "about every second message of the node is held back, changed, repeated or damaged; it goes on as an honest one would, and is honest again when \
             it restarts",
    reveals: "protocols that trust every message: most do, and promise nothing when a server lies (`pbft-kv` does)",
    evidence: "how many lies were told, and on how many of them somebody acted",
    needs: &[Need::ProcessControl],
    options: &[field(
        "how",
        "list of `equivocate`, `forge`, `replay`, `withhold`, `corrupt`, `answer`",
        "all of them",
        "in which ways: telling half of the others something else; saying what it cannot know, or speaking for another; saying again what was true once; \
         saying nothing to some; damaged messages; wrong answers to clients",
    )],
    read: |table| Lying::read(table, Lies::ALL),
    draw: |table, rng| {
        let drawn = drawn(rng);
        Lying::read(table, drawn)
    },
};

/// One way, or all.
fn drawn(rng: &mut Rng) -> Lies {
    if rng.chance(0.5) { Lies::ALL } else { Lies::NONE.with(*rng.pick(&Way::ALL)) }
}

/// Makes liars.
#[derive(Clone, Copy, Debug)]
pub struct Lying {
    /// In which ways they lie.
    pub how: Lies,
}

impl Lying {
    fn read(table: &Table<'_>, unless_said: Lies) -> Option<Arc<dyn Action>> {
        let ways: Vec<(&str, Way)> = Way::ALL.iter().map(|way| (way.name(), *way)).collect();
        let said = table.choices("how", &ways);
        if said.is_none() && table.keys().contains(&"how") {
            return None;
        }
        let how = said.map_or(unless_said, |ways| ways.into_iter().fold(Lies::NONE, Lies::with));
        if how.is_empty() {
            table.error("how", format!("`{}.how` names no way to lie", table.path()), "leave it out for all of them");
            return None;
        }
        Some(Arc::new(Lying { how }))
    }
}

impl Action for Lying {
    /// Nothing that a testbed does to a process: worlds in which nodes can lie ask
    /// [`lies`](Action::lies). That the node goes on names which nodes it affects.
    fn actions(&self, context: &mut Context<'_>) -> Vec<FaultAction> {
        context.targets.iter().map(|node| FaultAction::Resume(*node)).collect()
    }

    fn lies(&self) -> Lies {
        self.how
    }
}

impl fmt::Display for Lying {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.how {
            Lies::ALL => f.write_str("lie"),
            how => write!(f, "lie ({how})"),
        }
    }
}
