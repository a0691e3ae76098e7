//! Writes what is left of a run in virtual time: the nodes' states and files, and what a search reads.

use base::NodeId;
use runner::{Journal, RunPlan};
use sut::RunError;

use crate::activity::Activity;
use crate::cluster::power_cut;
use crate::connections::SharedState;
use crate::cost::{CostPart, RunCost};
use crate::settings::VirtualSettings;
use crate::{determinism, digest, versions};

/// The file in a node's folder that has its last system calls before `virtual.stop_at`.
pub const RECENT_CALLS_FILE: &str = "syscalls.txt";

/// Keeps what is useful of the nodes, however the run has ended.
pub(crate) fn leave_nodes(
    settings: &VirtualSettings,
    plan: &RunPlan,
    shared: &mut SharedState,
    journal: &mut Journal<'_>,
) -> Result<(), RunError> {
    if let Some(calls) = shared.calls.take()
        && let Some(world) = shared.world.world_mut()
    {
        calls.finish(world)?;
    }
    shared.stopwatch.charge(CostPart::End);
    if settings.stop_at.is_some()
        && let Some(world) = shared.world.world()
    {
        write_states(world, settings.writes_core_files, journal.folder())?;
    }
    if let Some(project) = &shared.project {
        if plan.execution.options.keeps_container_files || plan.settings.has("check.command") {
            project.keep_saved_files();
        }
        project.tidy();
    }
    shared.reset_data = None;
    if let Some(sandbox) = shared.sandbox.take()
        && plan.makes_snapshot()
    {
        // That folder becomes the snapshot.
        sandbox.save(&journal.folder().file("nodes"))?;
    }
    shared.stopwatch.charge(CostPart::Files);
    determinism::record(&shared.world, shared.world.client_node(), journal)
}

/// Records the results of a run that has come to its end.
pub(crate) fn finish(
    settings: &VirtualSettings,
    plan: &RunPlan,
    shared: &mut SharedState,
    journal: &mut Journal<'_>,
) -> Result<(), RunError> {
    shared.world.world_mut().map(|world| settings.tests.record(world, journal)).transpose()?;
    if let Some(entry) = shared.world.world().and_then(|world| power_cut::unreached_data(world, plan.system.nodes())) {
        journal.untested(entry)?;
    }
    record_versions(settings, plan, shared, journal)?;
    write_records(shared, plan, journal.folder())
}

/// Records what a saved failure compares with its own run.
fn record_versions(
    settings: &VirtualSettings,
    plan: &RunPlan,
    shared: &SharedState,
    journal: &mut Journal<'_>,
) -> Result<(), RunError> {
    versions::failed_calls::record(&shared.events.borrow().failed_calls, &settings.found_with, plan, journal)?;
    if settings.records_programs(plan)
        && let Some(world) = shared.world.world()
    {
        versions::programs::record(world, journal.folder())?;
    }
    Ok(())
}

/// Writes what a search reads, and the digest.
fn write_records(shared: &mut SharedState, plan: &RunPlan, folder: &runner::Folder) -> Result<(), RunError> {
    shared.events.borrow().write(folder)?;
    let load_start = shared.events.borrow().load_start.unwrap_or_default();
    folder.write_json(Activity::FILE, &shared.world.world().map(|world| Activity::from_world(world, load_start)))?;
    if plan.settings.has("virtual.shortcuts")
        && let Some(world) = shared.world.world()
    {
        let calls = |node| (tracer::name(node, world.client_node()), world.node_calls(node));
        shared.stopwatch.cost.calls = (0..=world.client_node()).map(calls).collect();
        folder.write_json(RunCost::FILE, &shared.stopwatch.cost)?;
    }
    digest::write(plan, shared.received, folder)
}

/// Writes each node's latest system calls and its stacks.
fn write_states(world: &tracer::World, with_cores: bool, folder: &runner::Folder) -> std::io::Result<()> {
    for node in NodeId::all(world.client_node()) {
        let index = node.index();
        let folder = folder.node(node);
        std::fs::create_dir_all(&folder)?;
        plan::secret::write_file(&folder.join(RECENT_CALLS_FILE), world.recent_calls(index).join("\n") + "\n")?;
        plan::secret::write_file(
            &folder.join(runner::logs::STACKS_FILE),
            world.thread_stacks(index).join("\n") + "\n",
        )?;
        with_cores.then(|| world.write_core_files(index, &folder)).transpose()?;
    }
    Ok(())
}
