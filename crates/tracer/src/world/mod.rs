//! [`World`], the public facade. It owns the parts and lends them to each other. No part knows it.
//!
//! - [`run`]: the loop that runs threads and advances time.
//! - [`syscalls`]: the table of intercepted calls, and their dispatch.
//! - [`switch_points`]: where threads wait for their turn in a drawn order.
//! - [`programs`], [`private_copies`], [`io`], [`inspection`]: the other public methods.

mod inspection;
mod io;
mod private_copies;
mod programs;
mod run;
mod switch_points;
mod syscalls;
mod test_commands;

use std::collections::VecDeque;
use std::rc::Rc;
use std::time::{Duration, SystemTime};

use base::{Rng, Seed, Time};
use fault::{MachineRule, SlowCpu, Throttling};

use crate::arch::Processor;
use crate::control::lifecycle;
use crate::data::{Event, MachineFaultStats, Options, ProgramId, WritableFiles};
use crate::disk::Storage;
use crate::handlers::project_files::ProjectFiles;
use crate::handlers::python_hook::PythonHook;
use crate::identity::{Credentials, Identities};
use crate::ids::NodeIndex;
use crate::inspect::Inspection;
use crate::kernel::terminals::TerminalBarrier;
use crate::machine::Machine;
use crate::network::Network;
use crate::process::Processes;
use crate::project::ProjectPath;
use crate::scheduler::{Scheduler, Watchdog};
use crate::spawn::Environment;
use crate::spawn::host::{self, CorePin, UmaskGuard};
use crate::time::Clock;
use crate::time::timers::Timers;

/// Addresses differ only in their last byte, and the clients need one too.
const MAX_NODES: usize = 250;

/// Runs unmodified programs in virtual time. Only the thread that created it can use it.
pub struct World {
    options: Options,
    /// Scheduler, network and disks draw from this one stream.
    rng: Rng,
    events: VecDeque<Event>,
    /// Our environment, if programs start as [children](World::start_as_children).
    inherited: Option<Environment>,
    /// See [`World::isolate_from_caller`].
    is_isolated: bool,
    starts_tests_as_children: bool,
    /// See [`World::isolate_from_checkout`].
    project_path: Option<ProjectPath>,
    project_files: Option<ProjectFiles>,
    /// `None` while programs may change all files.
    writable_files: Option<WritableFiles>,
    /// See [`World::run_nodes_as`].
    user_of_nodes: Option<String>,
    rights_of_nodes: Option<Credentials>,
    caches_bytecode: bool,
    python_hook: PythonHook,

    clock: Clock,
    timers: Timers,
    processes: Processes,
    scheduler: Scheduler,
    identities: Identities,
    machine: Machine,
    network: Network,
    storage: Storage,
    terminals: TerminalBarrier,
    inspection: Inspection,

    watchdog: Rc<Watchdog>,
    processor: Processor,
    _core: CorePin,
    _umask: UmaskGuard,
}

impl World {
    /// Makes the nodes and their networks. Nothing runs yet.
    ///
    /// The whole process moves permanently into a new user namespace. It must have only one thread,
    /// and is an unprivileged user from then on.
    ///
    /// # Errors
    /// If the machine does not allow it.
    pub fn new(options: Options) -> std::io::Result<World> {
        if options.nodes > MAX_NODES {
            let text = format!("{} nodes are more than the {MAX_NODES} that have addresses", options.nodes);
            return Err(std::io::Error::new(std::io::ErrorKind::InvalidInput, text));
        }
        let processor = Processor::new();
        let real_owner = host::become_ordinary()?;
        host::raise_descriptor_limit();
        let core = CorePin::to_current_core()?;
        let umask = UmaskGuard::set_usual();
        let storage = Storage::new(&options, real_owner)?;
        host::describe_machine(&options.folder, options.nodes, real_owner[0])?;
        let with_clients = options.nodes + 1;
        Ok(World {
            rng: options.seed.derive("world").rng(),
            events: VecDeque::new(),
            inherited: None,
            is_isolated: false,
            starts_tests_as_children: false,
            project_path: None,
            project_files: None,
            writable_files: None,
            user_of_nodes: None,
            rights_of_nodes: None,
            caches_bytecode: false,
            python_hook: PythonHook::default(),
            clock: Clock::new(with_clients)?,
            timers: Timers::default(),
            processes: Processes::new(with_clients),
            scheduler: Scheduler::new(with_clients, options.shuffle),
            identities: Identities::default(),
            machine: Machine::new(with_clients, options.seed),
            network: Network::new(&options)?,
            storage,
            terminals: TerminalBarrier::default(),
            inspection: Inspection::new(with_clients),
            watchdog: Rc::new(Watchdog::start(options.nodes)?),
            processor,
            _core: core,
            _umask: umask,
            options,
        })
    }

    /// The date that the wall clocks showed at the start.
    pub fn start_date(&self) -> SystemTime {
        SystemTime::UNIX_EPOCH + Duration::from_nanos(self.clock.start_date().unsigned_abs())
    }

    /// Sets the date that the wall clocks showed at the start. By default it is in June 2030.
    pub fn set_start_date(&mut self, date: SystemTime) {
        let nanos = date.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default().as_nanos();
        self.clock.set_start_date(i64::try_from(nanos).unwrap_or(i64::MAX / 2));
    }

    /// The time since the start.
    pub fn now(&self) -> Time {
        self.clock.elapsed()
    }

    /// The index of the node of assize's clients.
    pub fn client_node(&self) -> usize {
        self.options.nodes
    }

    /// Makes the random choices from now on by another seed.
    pub fn reseed(&mut self, seed: Seed) {
        self.rng = seed.derive("world").rng();
    }

    /// As [`reseed`](World::reseed), but the programs also get other random numbers.
    pub fn fork(&mut self, seed: Seed) {
        self.options.seed = seed;
        self.reseed(seed);
        self.machine.reseed(seed);
    }

    /// The next event for the caller.
    pub fn take_event(&mut self) -> Option<Event> {
        self.events.pop_front()
    }

    /// Pauses or resumes a node.
    pub fn pause(&mut self, node: usize, paused: bool) {
        self.scheduler.set_paused(NodeIndex(node), paused);
    }

    /// Whether it is paused.
    pub fn is_paused(&self, node: usize) -> bool {
        self.scheduler.is_paused(NodeIndex(node))
    }

    /// Replaces a node's machine rule. Returns the effects of the previous rule, if there was one.
    pub fn set_machine(&mut self, node: usize, rule: MachineRule) -> Option<MachineFaultStats> {
        let node = NodeIndex(node);
        let had_rule = !self.clock.rule(node).is_clear();
        let on_disk = self.storage.set_rule(node, rule);
        let reads = self.clock.set_rule(node, rule);
        self.timers.reschedule();
        self.scheduler.reschedule(node, &self.clock);
        had_rule.then_some(MachineFaultStats { reads, ..on_disk })
    }

    /// Gives a node a CPU quota for a fault, and returns the quota in processors.
    pub fn begin_cpu_quota(&mut self, fault: u32, node: usize, options: SlowCpu) -> f64 {
        self.scheduler.cpu_quotas.begin(fault, NodeIndex(node), options, self.clock.now())
    }

    /// Ends that. A thread that is throttled goes on at the end of its period.
    pub fn end_cpu_quota(&mut self, fault: u32, node: usize) -> Throttling {
        self.scheduler.cpu_quotas.end(fault, NodeIndex(node))
    }

    /// Stops the run as soon as `stop` returns true, whatever the programs do.
    pub fn stop_when(&mut self, stop: impl Fn() -> bool + 'static) {
        self.watchdog.cancel_when(stop);
    }
}

impl Drop for World {
    fn drop(&mut self) {
        for number in 0..self.processes.programs().len() {
            lifecycle::kill_program(&mut self.processes, &mut self.scheduler, ProgramId(number as u32));
        }
    }
}
