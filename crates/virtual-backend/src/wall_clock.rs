//! Runs nodes without sockets by the wall clock: the same event loop as in virtual time, with ordinary processes.

use std::cell::RefCell;
use std::rc::Rc;

use base::Time;
use base::units::show_duration;
use fault::FaultKind;
use report::NoteKind;
use runner::{Backend, BackendKind, Journal, RunPlan, Stop};
use sut::{RunError, Site, Transport};
use testbed::sandbox::{MachinePorts, Sandbox, SandboxRules};

use crate::host::ProgramHost;
use crate::settings::VirtualSettings;
use crate::{network, phases};

const TESTBED: &str = "loopback";

/// The faults of a clock or a disk, which only the tracer controls.
const VIRTUAL_FAULTS: [&FaultKind; 7] = [
    &fault::CLOCK,
    &fault::FULL_DISK,
    &fault::SLOW_DISK,
    &fault::FAILING_DISK,
    &fault::POWER_CUT,
    &fault::FLIP_BIT,
    &fault::TRUNCATE_FILE,
];

/// The registry entry of `testbed = "loopback"` for nodes without sockets.
pub const WALL_CLOCK: BackendKind = {
    let about = "processes with pipes, by the wall clock";
    let mut kind = BackendKind::new(TESTBED, about, |_, _| Box::new(WallClockBackend));
    kind.transports = &[Transport::Stdio];
    kind
};

struct WallClockBackend;

impl Backend for WallClockBackend {
    fn run(&self, plan: &mut RunPlan, stop: &Stop, journal: &mut Journal<'_>) -> Result<(), RunError> {
        let guard = phases::claim(journal)?;
        let ports = phases::supported_ports(plan)?;
        begin(plan, journal)?;
        let folder = journal.folder().path().canonicalize()?;
        let rules = SandboxRules::new(plan.system.info(), &plan.settings.texts(), &folder)?;
        // With it, the nodes get private copies.
        let _ = testbed::Namespaces::acquire_privilege();
        let sandbox = Sandbox::on_loopback(rules, None, &MachinePorts::read(), &guard.tag())?;
        journal.notes(NoteKind::Setup, sandbox.note().map(String::from))?;
        let host = ProgramHost::wall_clock(plan.system.nodes(), guard.tag(), sandbox);
        let layout = phases::layout(plan.system.nodes(), &ports);
        let site = Site { layout, folder, prefix: String::new(), seed: plan.seed };
        let settings = VirtualSettings::default();
        let shared = Rc::new(RefCell::new(phases::shared_state(host, &settings, plan, stop)));
        phases::run(&settings, plan, stop, journal, &site, &shared)
    }
}

/// Leaves out the faults that cannot be injected here, and records the start of the run.
fn begin(plan: &mut RunPlan, journal: &mut Journal<'_>) -> Result<(), RunError> {
    let left_out = runner::leave_out(plan, &|injection, plan| network::unsupported(injection, &plan.system))?;
    let mut names = plan.schedule.faults.iter().map(|injection| injection.spec.kind.name);
    if let Some(name) = names.find(|name| VIRTUAL_FAULTS.iter().any(|kind| kind.name == *name)) {
        return Err(RunError::Unavailable(format!("`{name}` needs virtual time; take `testbed = \"{TESTBED}\"` out")));
    }
    phases::require_programs(plan)?;
    let latency = plan.system.driver.stdio_protocol().map(|protocol| show_duration(protocol.latency()));
    let note = latency.map(|it| format!("by this machine's clock: a message takes {it} between nodes on average"));
    journal.set_now(Time::ZERO);
    journal.started(plan, TESTBED, note.as_slice())?;
    journal.left_out(left_out)
}
