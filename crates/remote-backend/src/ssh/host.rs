//! The agent on each host: serves the controller's requests, and cleans up when the controller
//! disconnects or times out.
//!
//! `check` inspects the host, `processes` runs the nodes, `links` and `delay` inject network
//! faults, `logs` sends the nodes' files back, and `watchdog` cleans up even after a kill.

use std::io;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use base::thread::lock;
use load::remote::{Channel, MessageSender};
use serde::Serialize;
use sut::SystemKind;
use testbed::{Guard, Registry};

use crate::connection::{self, REQUEST, Reply};
use crate::ssh::protocol::{FILE, FetchScope, HostCheck, HostPlan, Request};

mod check;
mod command;
mod delay;
mod links;
mod logs;
mod processes;
mod watchdog;

use links::HostLinks;
use logs::LogShipper;
use processes::HostProcesses;
use watchdog::Watchdog;

pub(crate) const LOG_INTERVAL: Duration = Duration::from_millis(250);

/// Serves a controller on the standard streams, in the folder that was created for this process.
///
/// # Errors
/// If the folder cannot be used, or a file of the plan cannot be written.
pub fn serve(systems: &'static [SystemKind], max_silence: Duration) -> io::Result<()> {
    let session = Arc::new(HostSession::new(systems)?);
    let channel = Channel::from_stdio(max_silence)?;
    let shipping = Arc::clone(&session);
    let sender = channel.sender().clone();
    base::thread::spawn(move || {
        while shipping.logs.send_new(&sender, FetchScope::Logs).is_ok() {
            std::thread::sleep(LOG_INTERVAL);
        }
    });
    let served = dispatch(&session, &channel);
    session.clean_up();
    served
}

/// Handles each request on a new thread. It never sends: an unresponsive controller would block it.
fn dispatch(session: &Arc<HostSession>, channel: &Channel) -> io::Result<()> {
    loop {
        let message = match channel.receive() {
            Ok(message) => message,
            Err(load::remote::Disconnect::Silent(time)) => {
                return Err(io::Error::other(format!(
                    "the controller was silent for {time:?}, so the host cleaned up"
                )));
            }
            Err(_) => return Ok(()),
        };
        if message.kind == FILE {
            crate::ssh::transfer::receive(&session.folder.join("files"), &message.payload)?;
        } else if message.kind == REQUEST {
            let session = Arc::clone(session);
            connection::answer(&message, channel.sender(), move |request, sender| session.handle(request, sender))?;
        }
    }
}

struct HostSession {
    systems: &'static [SystemKind],
    folder: PathBuf,
    guard: Guard,
    watchdog: Watchdog,
    logs: LogShipper,
    processes: OnceLock<HostProcesses>,
    links: Mutex<Option<HostLinks>>,
}

impl HostSession {
    fn new(systems: &'static [SystemKind]) -> io::Result<HostSession> {
        let folder = std::env::current_dir()?;
        // The watchdog removes the folder, so it must be the one that was created for this copy.
        let name = folder.file_name().unwrap_or_default().to_string_lossy().replace('.', "_");
        if !name.starts_with("assize_") || std::env::current_exe()?.parent() != Some(&folder) {
            return Err(io::Error::other("only the testbed `ssh` starts this command"));
        }
        let guard = Registry::at(&folder.join("registry")).and_then(|registry| registry.register(&name, &folder));
        let guard = guard.map_err(io::Error::other)?;
        let watchdog = Watchdog::start(&guard.tag(), &folder)?;
        let logs = LogShipper::new(folder.join("nodes"));
        Ok(HostSession { systems, folder, guard, watchdog, logs, processes: OnceLock::new(), links: Mutex::new(None) })
    }

    fn handle(&self, request: Request, sender: &MessageSender) -> Reply {
        let processes = || self.processes.get().ok_or("the host was not checked");
        let _names = self.processes.get().map(HostProcesses::use_node_names);
        match request {
            Request::Describe => reply(check::describe(&self.folder)),
            Request::Check(plan) => reply(self.check(&plan)),
            Request::PrepareLinks { places, has_delay } => {
                let mut links = lock(&self.links);
                let nodes = processes()?.assign_groups(&places)?;
                let prepared = HostLinks::prepare(self.guard.tag().run(), places, nodes, has_delay, &self.watchdog);
                reply(prepared.map(|prepared| *links = Some(prepared)))
            }
            Request::SetLinks(changes) => {
                reply(lock(&self.links).as_mut().ok_or("no link can be broken")?.set(changes))
            }
            Request::ResetHealedLinks => {
                reply(lock(&self.links).as_mut().ok_or("no link can be broken")?.reset_healed(processes()?))
            }
            Request::CountLinks => reply(lock(&self.links).as_ref().map_or(Ok(Vec::new()), HostLinks::count)),
            Request::SetUp { node, folders, files, command } => {
                reply(processes()?.set_up(node, &folders, &files, command))
            }
            Request::Control(node, action) => reply(processes()?.control(node, action)),
            Request::BeginLimit { fault, node, limit } => reply(processes()?.begin_limit(fault, node, limit)),
            Request::EndLimit { fault, node } => reply(processes()?.end_limit(fault, node)),
            Request::Inspect(node) => reply(Ok::<_, String>(processes()?.inspect(node))),
            Request::Measure => reply(Ok::<_, String>(processes()?.measure())),
            Request::Run { line, limit } => reply(command::run_line(&line, &processes()?.env, limit)),
            Request::Fetch(scope) => reply(self.logs.send_new(sender, scope)),
            Request::Stop => reply(processes()?.stop(processes::STOP_GRACE_PERIOD)),
        }
    }

    fn check(&self, plan: &HostPlan) -> Result<HostCheck, Box<dyn std::error::Error>> {
        std::fs::create_dir_all(&plan.current_folder)?;
        std::env::set_current_dir(&plan.current_folder)?;
        let (system, path) = check::read_system(self.systems, &plan.system)?;
        let mut check = check::check(&system, plan, &self.guard.tag())?;
        if check.missing.is_empty() {
            let processes = HostProcesses::new(&self.guard, &self.folder, system, plan, path, &mut check.notes)?;
            check.no_limits = processes.create_control_groups(plan);
            self.processes.get_or_init(|| processes);
        }
        Ok(check)
    }

    fn clean_up(&self) {
        // No rule may be set after this.
        let mut links = lock(&self.links);
        *links = None;
        let _ = self.processes.get().map(|processes| processes.stop(Duration::ZERO));
        self.guard.undo();
        self.watchdog.finish();
    }
}

fn reply<T: Serialize, E: std::fmt::Display>(result: Result<T, E>) -> Reply {
    serde_json::to_value(result.map_err(|error| error.to_string())?).map_err(|error| error.to_string())
}
