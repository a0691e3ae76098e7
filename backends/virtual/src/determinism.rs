//! Whether a run repeats, and what it is compared by.

use tracer::Doubt;

use crate::checkpoints::Checkpoints;
use crate::host::ProgramHost;
use runner::Journal;
use sut::RunError;

/// Why the same seed may give another run, if it may: what happened first, where and when.
pub(crate) fn of(world: &ProgramHost, nodes: usize) -> Option<String> {
    let (at, node, doubt) = world.doubt()?;
    let why = match doubt {
        Doubt::Computed => "computed for two seconds without a call and was interrupted",
        Doubt::Slept => "slept in a call that only the kernel ends",
    };
    Some(format!("a thread of {} {why}, at {at}", tracer::name(node, nodes)))
}

/// Writes both into the run folder.
pub(crate) fn write_down(world: &ProgramHost, nodes: usize, journal: &mut Journal<'_>) -> Result<(), RunError> {
    journal.metrics.may_differ = of(world, nodes);
    if let Some(why) = journal.metrics.may_differ.clone() {
        journal.note(format!("the same seed may give another run: {why}"))?;
    }
    let (step, marks) = world.marks();
    let trail = Checkpoints {
        step,
        nodes: (0..=nodes).map(|node| tracer::name(node, nodes)).collect(),
        marks: marks.iter().map(|mark| (mark.at, mark.prints.clone())).collect(),
    };
    trail.write(journal.folder())
}
