//! One thread stops halfway through an update, the others store what they see, and the node crashes.

use super::Hurt;
use crate::drawing::holds;
use crate::kinds::HOLD;
use crate::strategies::moves::builder::{HURT, MoveBuilder};

pub(super) const HELD_COMMIT: Hurt = Hurt { name: "held-commit", interval: 3, best_exposures: &["compare"], add };

fn add(builder: &mut MoveBuilder<'_>) -> Option<()> {
    let places = &builder.scope.coverage.functions;
    if !places.can_hold() {
        return None;
    }
    let earlier = builder.earlier_faults().to_vec();
    let hold = holds::before_crash(places, &earlier, builder.rng);
    let held_ms = hold.lasts_ms;
    builder.prepare_exposure()?;
    builder.add_fault(hold, HURT)?;
    builder.sleep(held_ms);
    builder.crash(HURT)?;
    builder.heal(HURT, |fault| *fault.kind == HOLD);
    Some(())
}
