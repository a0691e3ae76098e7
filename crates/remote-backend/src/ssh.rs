//! The backend that runs nodes on other hosts, in real time, through the user's OpenSSH client.
//!
//! The controller is the process that the user has started. Its modules are:
//!
//! - `prepare` starts a copy of assize on each host, and has it check the host. `plan_files` sends
//!   it the files that the plan names.
//! - `nodes` is driven by the local backend's run loop. It turns each start of a node and each
//!   fault into a request, as defined in `protocol`.
//! - `deployment` runs the probe commands on the hosts.
//!
//! [`host`] is the code that runs on each host. It undoes all its changes when the controller
//! disconnects or stops responding.

use std::sync::Arc;

use report::NoteKind;
use runner::{Backend, BackendKind, Event, Journal, RunPlan, Stop, leave_out};
use sut::RunError;

mod deployment;
pub mod host;
mod launcher;
mod nodes;
mod plan_files;
mod prepare;
mod protocol;
mod settings;
mod support;
mod transfer;

use deployment::RemoteDeployment;
use settings::SshSettings;

/// The registry entry of `testbed = "ssh"`.
pub const BACKEND: BackendKind = {
    let about = "real processes on other hosts, through OpenSSH; kill, pause, partition, loss, delay, and CPU and memory pressure";
    let mut kind = BackendKind::new("ssh", about, |plan, is_chosen| Box::new(SshSettings::from_plan(plan, is_chosen)));
    kind.sections = &[settings::SECTION];
    kind.extension = Some(&settings::EXTENSION);
    kind.is_remote = true;
    kind.faults = local_backend::MECHANISM_FAULTS;
    kind
};

impl Backend for SshSettings {
    fn run(&self, plan: &mut RunPlan, stop: &Stop, journal: &mut Journal<'_>) -> Result<(), RunError> {
        support::refuse_impossible(plan)?;
        let guard = local_backend::claim(journal)?;
        journal.emit(Event::Note { text: "copying assize to the hosts".into() })?;
        let prepared = prepare::prepare(self, plan, guard.tag(), journal.folder(), stop)?;
        let nodes = Arc::new(prepared.nodes);
        let checks = prepared.checks;
        support::refuse_outside_stores(plan, self, &nodes.site)?;
        for folder in plan.system.programs().created_folders(&plan.system.servers(&nodes.site)) {
            support::refuse_node_folder(&folder, &nodes.site)?;
            guard.tag().add_temporary(&folder)?;
        }
        let left_out = leave_out(plan, &|injection, plan| support::unsupported(injection, plan, &checks))?;
        nodes.prepare_links(&prepared.places, plan)?;
        journal.set_versions(checks.iter().flat_map(|check| check.versions.clone()));
        journal.started(plan, BACKEND.name, &prepared.notes)?;
        journal.left_out(left_out)?;

        let original = Arc::clone(&plan.system.deployment);
        plan.system.deployment = Arc::new(RemoteDeployment(Arc::clone(&nodes)));
        let must_stop = || stop.is_set() || nodes.lost_host().is_some();
        let outcome = crate::connection::run_until(&*nodes, &must_stop, &Stop::default(), plan, journal);
        plan.system.deployment = original;
        let lost = nodes.lost_host();
        let noted = journal.notes(NoteKind::Setup, nodes.stop());
        match lost {
            Some(lost) if !stop.is_set() => Err(lost),
            _ => outcome.and(noted),
        }
    }
}
