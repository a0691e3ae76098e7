//! [`Target`]: the cluster of a run, as checks see it. Every connection of an audit is made through
//! one of its routes.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::sync::mpsc::Sender;
use std::sync::{Mutex, MutexGuard};
use std::time::{Duration, Instant};

use base::NodeId;
use history::{Datum, Function, Invocation};
use load::Tls;
use local_backend::LocalNodes;
use runner::{Folder, Stop};
use sut::{Site, System};

use crate::audit_plan::{AuditPlan, ClientEdit};
use crate::bytes;
use crate::operations::{Keys, Operations};
use crate::session::{Reply, Route, Session};
use crate::settings::Action;

/// For how long an operation of the plan's own client is retried.
const RETRY_SPAN: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The numbers of the audit's clients begin above those of any load.
pub const FIRST_CLIENT: u32 = 1 << 20;

/// How far the run has come.
#[derive(Default)]
pub struct RunProgress {
    /// All nodes serve.
    pub is_ready: AtomicBool,
    /// The phases are over, or the run has failed.
    pub is_over: AtomicBool,
    pub has_failed: AtomicBool,
    /// A node has replied to a check.
    pub has_reply: AtomicBool,
}

pub struct Target<'a> {
    pub plan: &'a AuditPlan<'a>,
    pub nodes: &'a dyn LocalNodes,
    pub system: System,
    pub operations: Operations,
    pub folder: Folder,
    /// When the run's clock started.
    pub epoch: Instant,
    /// The timeout of one operation.
    pub timeout: Duration,
    pub progress: &'a RunProgress,
    pub stop: &'a Stop,
    /// The sink for progress messages.
    pub notes: Sender<String>,
    /// The start of the names of all keys and users that the audit creates.
    pub prefix: String,
    pub next_client: AtomicU32,
    /// The passwords of the identities that the audit has created, each with its user.
    pub passwords: Mutex<BTreeMap<String, String>>,
}

/// A client configuration with its credentials and TLS settings.
pub struct Login {
    system: System,
    tls: Option<Tls>,
}

impl Target<'_> {
    pub fn site(&self) -> &Site {
        self.nodes.site()
    }

    /// The nodes that serve clients.
    pub fn servers(&self) -> impl Iterator<Item = NodeId> + use<> {
        NodeId::all(self.system.info().serving_nodes())
    }

    pub fn issued_passwords(&self) -> MutexGuard<'_, BTreeMap<String, String>> {
        base::thread::lock(&self.passwords)
    }

    pub fn seconds(&self) -> f64 {
        self.epoch.elapsed().as_secs_f64()
    }

    pub fn is_ready(&self) -> bool {
        self.progress.is_ready.load(Ordering::Relaxed)
    }

    pub fn is_over(&self) -> bool {
        self.progress.is_over.load(Ordering::Relaxed) || self.stop.is_set()
    }

    /// Whether the results will be thrown away.
    pub fn is_aborted(&self) -> bool {
        self.progress.has_failed.load(Ordering::Relaxed) || self.stop.is_set()
    }

    /// Sleeps, but not beyond the end of the phases.
    pub fn pause(&self, span: Duration) {
        let end = Instant::now() + span;
        while Instant::now() < end && !self.is_over() {
            std::thread::sleep(POLL_INTERVAL.min(end.saturating_duration_since(Instant::now())));
        }
    }

    pub fn wait_until(&self, condition: fn(&Self) -> bool) -> Result<(), String> {
        while !condition(self) && !self.is_over() {
            std::thread::sleep(POLL_INTERVAL);
        }
        if self.is_aborted() { Err("the run has failed".into()) } else { Ok(()) }
    }

    /// The plan's client with these changes.
    pub fn login(&self, edits: &[ClientEdit]) -> Result<Login, String> {
        if self.system.client_programs(self.site()).is_some() {
            return Err("the clients are programs, whose requests an audit cannot make".into());
        }
        let system = match edits {
            [] => self.system.clone(),
            _ => self.plan.with_client(edits).map_err(|error| error.to_string())?.system,
        };
        let tls = system.tls().settings(&system.servers(self.site())).map(|settings| {
            let tls = Tls::new(&settings.names, &runner::tls::authorities(&settings))?;
            runner::tls::for_driver(tls, &system, self.site())
        });
        Ok(Login { tls: tls.transpose().map_err(|error| error.to_string())?, system })
    }

    /// The route to a node's client port; plain text if `login` is `None`.
    pub fn route(&self, login: Option<&Login>, node: NodeId) -> Route {
        let address = self.system.deployment.endpoints(self.site())[node.index()];
        Route { node, address, tls: login.and_then(|login| login.tls.clone()) }
    }

    /// A client that has not connected yet.
    pub fn session(&self, login: &Login, keys: &Keys, node: NodeId) -> Session {
        self.session_on(self.route(Some(login), node), login, keys)
    }

    pub fn session_on(&self, route: Route, login: &Login, keys: &Keys) -> Session {
        Session::new(login.system.client(self.next_client.fetch_add(1, Ordering::Relaxed), &keys.site), route)
    }

    /// Sends an operation on a new connection.
    pub fn call(&self, login: &Login, keys: &Keys, node: NodeId, invocation: &Invocation) -> Reply {
        let reply = self.session(login, keys, node).call(invocation, self.timeout);
        self.note_reply(&reply.received);
        reply
    }

    pub fn note_reply(&self, received: &[u8]) {
        self.progress.has_reply.fetch_or(!received.is_empty(), Ordering::Relaxed);
    }

    /// Tries each node in turn, starting at `first`, until one serves an operation.
    pub fn call_any(&self, first: NodeId, mut call: impl FnMut(NodeId) -> Reply) -> Result<Reply, String> {
        let deadline = Instant::now() + RETRY_SPAN;
        let count = self.servers().count();
        loop {
            let mut errors = Vec::new();
            for node in (0..count).map(|step| NodeId(((first.index() + step) % count) as u16)) {
                match call(node) {
                    reply if reply.answer.is_ok() => return Ok(reply),
                    reply => errors.push(format!("{node}: {}", reply.describe())),
                }
            }
            if Instant::now() >= deadline || self.is_aborted() {
                return Err(format!("the plan's own client is not served ({})", errors.join("; ")));
            }
            std::thread::sleep(10 * POLL_INTERVAL);
        }
    }

    pub fn keys(&self, name: &str) -> Keys {
        Keys::new(self.site(), format!("{}{name}_", self.prefix))
    }

    /// Runs the setup for these keys, such as creating a table.
    pub fn create(&self, login: &Login, keys: &Keys) -> Result<(), String> {
        let setup = Invocation::new(proto::client::SETUP, Function::Write, 0, Datum::Nil);
        for invocation in
            self.system.driver_properties().needs_setup.then_some(setup).into_iter().chain(self.operations.first())
        {
            self.call_any(NodeId(0), |node| self.call(login, keys, node, &invocation))?;
        }
        Ok(())
    }

    /// Performs a new write, and returns the reply of the node that accepted it.
    pub fn write(&self, login: &Login, keys: &Keys) -> Result<(Invocation, Reply), String> {
        let write = self.operation(Action::Write, keys)?;
        let reply = self.call_any(NodeId(0), |node| self.call(login, keys, node, &write))?;
        Ok((write, reply))
    }

    pub fn operation(&self, action: Action, keys: &Keys) -> Result<Invocation, String> {
        self.operations.next(action, keys).ok_or_else(|| format!("the workload has no plain {}", action.name()))
    }

    /// The values of these keys, read from `node` or else from the next node.
    pub fn state(&self, login: &Login, keys: &Keys, node: NodeId) -> Result<Datum, String> {
        let read =
            |read: &Invocation| Ok(self.call_any(node, |node| self.call(login, keys, node, read))?.answer.value());
        let values = self.operations.state_reads(keys).iter().map(read).collect::<Result<Vec<_>, String>>()?;
        match &values[..] {
            [] => Err("the workload has no read that shows the effect of a write".into()),
            [value] => Ok(value.clone()),
            _ => Ok(Datum::list(values)),
        }
    }

    /// Whether writes to the audit's keys leave all other data alone.
    pub fn has_own_keys(&self, login: &Login) -> bool {
        let keys = self.keys("probe");
        let names_prefix = |write: Invocation| {
            let request = self.session(login, &keys, NodeId(0)).interrupt(&write, self.timeout, 0);
            request.is_some_and(|(request, _)| bytes::find(&request, keys.site.prefix.as_bytes()).is_some())
        };
        match self.plan.client_kind() {
            "http" => {
                self.operations.next(Action::Write, &keys).is_none_or(names_prefix)
                    && self.operations.first().is_empty()
            }
            "resp" => self.plan.texts_in("client.commands.").all(|command| command.contains("{key}")),
            "postgres" => self.plan.texts_in("client.sql.").all(|statement| statement.contains("{table")),
            "etcd" => true,
            _ => self.operations.is_of_registers,
        }
    }
}
