//! Records whether a virtual run is repeatable, and the checkpoints by which two runs are compared.

use report::NoteKind;
use runner::Journal;
use sut::RunError;
use tracer::Nondeterminism;

use crate::checkpoints::Checkpoints;
use crate::host::ProgramHost;

const RDRAND_NOTE: &str = "this processor cannot hide `rdrand` (no `cpuid_fault` in `/proc/cpuinfo`): a program that \
                           uses it gets true randomness, and then the seed does not repeat the run";
const COUNTER_NOTE: &str = "this kernel cannot hide the counter `CNTVCT_EL0` (Linux 6.12 can): a program that uses \
                            it gets real time, and then the seed does not repeat the run";

/// Describes the first source of nondeterminism in the run, if there was one.
pub(crate) fn describe(world: &ProgramHost, nodes: usize) -> Option<String> {
    let (at, node, nondeterminism) = world.world()?.nondeterminism()?;
    let why = match nondeterminism {
        Nondeterminism::Computed => "was interrupted in a long computation, or in a busy loop that counts its passes",
        Nondeterminism::Slept => "slept in a call that only the kernel ends",
    };
    Some(format!("a thread of {} {why}, at {at}", tracer::name(node, nodes)))
}

/// Records nondeterminism, unmodelled features and the checkpoints in the run folder.
pub(crate) fn record(world: &ProgramHost, nodes: usize, journal: &mut Journal<'_>) -> Result<(), RunError> {
    journal.metrics.may_differ = describe(world, nodes);
    if let Some(why) = journal.metrics.may_differ.clone() {
        journal.note(NoteKind::Repeatability.note(format!("the same seed may give another run: {why}")))?;
    }
    if world.world().is_some_and(tracer::World::shows_hardware_randomness) {
        journal.note(NoteKind::Repeatability.note(RDRAND_NOTE))?;
    }
    if world.world().is_some_and(tracer::World::shows_real_counter) {
        journal.note(NoteKind::Repeatability.note(COUNTER_NOTE))?;
    }
    let unmodelled = world.world().map(tracer::World::unmodelled).unwrap_or_default();
    for users in unmodelled.chunk_by(|a, b| a.0 == b.0) {
        let names: Vec<String> = users.iter().map(|(_, node)| tracer::name(*node, nodes)).collect();
        journal.note(NoteKind::Repeatability.note(format!(
            "not modelled in virtual time: {} used {}",
            names.join(", "),
            users[0].0
        )))?;
    }
    let (step, marks) = world.world().map_or((1, &[][..]), tracer::World::checkpoints);
    let checkpoints = Checkpoints {
        step,
        nodes: (0..=nodes).map(|node| tracer::name(node, nodes)).collect(),
        marks: marks.iter().map(|mark| (mark.at, mark.prints.clone())).collect(),
    };
    checkpoints.write(journal.folder())
}
