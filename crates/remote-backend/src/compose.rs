//! The backend that runs the services of a Compose file as Docker containers, in real time.
//!
//! Each run gets its own Compose project, which is removed however the run ends.
//!
//! - `networks` gives each service a fixed address, and `mounts` copies the files that the services
//!   could write to.
//! - `rewrite` puts those addresses and copies into a new Compose file, and `launcher` starts it.
//! - `egress` blocks connections to outside hosts before any container starts.
//! - `containers` is driven by the local backend's run loop. It injects faults through the Docker
//!   engine and through the packet rules of the crate's `filter`.
//! - `limits` puts containers under CPU and memory pressure.

use deployments::compose::{ComposeProject, ComposeSystem};
use fault::{Injection, Requirement};
use report::NoteKind;
use runner::{Backend, BackendKind, Journal, RunPlan, Stop, Unsupported, leave_out};
use sut::{RunError, System, Transport};
use testbed::{Controller, DockerProject};

pub use self::packets::proc_table_number;

mod addresses;
mod containers;
mod egress;
mod engine;
mod exec;
mod fixture;
mod launcher;
mod limits;
mod listener;
mod localhost;
mod mounts;
mod networks;
mod outside_proxy;
mod packets;
mod restarts;
mod rewrite;
mod socket_channel;
mod taps;
mod tools;
mod upgrades;

use containers::ComposeNodes;
use tools::HostTools;

/// The kinds of faults that only a mechanism can inject.
const MECHANISM_FAULTS: &[&fault::FaultKind] = &[
    &fault::ACTION,
    &fault::RESET,
    &fault::LOST_REPLY,
    &fault::HTTP_ERROR,
    &fault::DNS,
    &fault::SLOW_CPU,
    &fault::LOW_MEMORY,
];

/// The registry entry of `testbed = "compose"`.
pub const BACKEND: BackendKind = {
    let about = "Docker containers, for systems of the kind `compose`; kill, pause, partition, loss, faults on one link, and CPU and memory pressure";
    let mut kind = BackendKind::new("compose", about, |_, _| Box::new(ComposeBackend));
    kind.transports = &[Transport::Containers];
    kind.faults = MECHANISM_FAULTS;
    kind.offers = Some(offers);
    kind.default_for = Some(Transport::Containers);
    kind
};

/// The built-in program that applies faults of flows in a container's network, with its name.
pub const FLOW_HELPER: (&str, Helper) = (crate::filter::HELPER, testbed::flows::serve);

/// The built-in program that blocks connections to outside hosts.
pub const EGRESS_HELPER: (&str, Helper) = (egress::HELPER, testbed::egress::serve);

/// The built-in program that opens a socket in a container's network for a user other than root.
pub const LISTEN_HELPER: (&str, Helper) = (listener::HELPER, listener::serve);

/// The built-in program that opens a packet socket on a project's bridge for such a user.
pub const TAP_HELPER: (&str, Helper) = (taps::HELPER, taps::serve);

type Helper = fn(&[String], &mut dyn std::io::BufRead, &mut dyn std::io::Write) -> std::io::Result<()>;

struct ComposeBackend;

impl Backend for ComposeBackend {
    fn run(&self, plan: &mut RunPlan, stop: &Stop, journal: &mut Journal<'_>) -> Result<(), RunError> {
        let deployment = plan.system.deployment.clone();
        let missing = plan.system.missing();
        if !missing.is_empty() {
            return Err(RunError::Unavailable(missing.join("\n")));
        }
        let system = ComposeSystem::from_deployment(&*deployment);
        let Some((system, project)) = system.and_then(|system| Some((system, system.project.as_ref()?))) else {
            return Err(RunError::Unavailable("the testbed `compose` needs a plan with a Compose file".into()));
        };
        let guard = local_backend::claim(journal)?;
        let docker = DockerProject::register(&guard.tag())?;
        let tools = HostTools::new(&docker);
        let no_filter = std::cell::LazyCell::new(|| tools.filter_obstacle());
        let left_out =
            leave_out(plan, &|injection, plan| unsupported(injection, &plan.system, project, &|| no_filter.clone()))?;
        upgrades::pull_images(&plan.schedule, &docker)?;
        let (nodes, notes) = ComposeNodes::prepare(system, project, &tools, &guard, plan, journal.folder())?;
        journal.started(plan, BACKEND.name, &notes)?;
        journal.left_out(left_out)?;
        let result = local_backend::run_nodes(&nodes, plan, stop, journal).and_then(|()| nodes.record_exits(journal));
        let result = report_blocked_hosts(result, nodes.egress.blocked(&docker), journal);
        if result.is_ok() && plan.system.info().requires_traffic {
            journal.folder().write_json(runner::record::IDLE_NODES_FILE, &nodes.idle_nodes())?;
        }
        if let left @ [_, ..] = &guard.undo().left[..] {
            journal.note(NoteKind::Setup.note(format!("not removed yet, try `assize clean`: {}", left.join(", "))))?;
        }
        result
    }
}

/// Adds the blocked hosts to the error, which they may explain, or else to the notes of the run.
fn report_blocked_hosts(
    result: Result<(), RunError>,
    blocked: Vec<String>,
    journal: &mut Journal<'_>,
) -> Result<(), RunError> {
    match result {
        Err(RunError::Unavailable(text)) => Err(RunError::Unavailable([vec![text], blocked].concat().join("\n"))),
        result => result.and(journal.notes(NoteKind::Denial, blocked)),
    }
}

fn offers(injection: &Injection, system: &System) -> bool {
    let project = ComposeSystem::from_deployment(&*system.deployment).and_then(|compose| compose.project.as_ref());
    project.is_none_or(|project| unsupported(injection, system, project, &|| None).is_none())
}

/// Why a fault is unsupported in containers, if it is. `no_filter` checks packet filtering.
fn unsupported(
    injection: &Injection,
    system: &System,
    project: &ComposeProject,
    no_filter: &dyn Fn() -> Option<Unsupported>,
) -> Option<Unsupported> {
    if let Some(controller) = Controller::of_fault(&injection.spec) {
        return limits::obstacle(controller);
    }
    let hint = "describe the system by commands (`kind = \"command\"`), or take the fault out";
    let mut needs = injection.spec.kind.needs.iter();
    if let Some(need) = needs.find(|need| !matches!(need, Requirement::ProcessControl | Requirement::LinkRules)) {
        return Some(Unsupported::new(&format!("it needs {need}, which Docker does not give"), hint));
    }
    if let Some(obstacle) = upgrades::unsupported(injection, project) {
        return Some(obstacle);
    }
    crate::filter::unsupported(injection, system.nodes(), no_filter)
}
