//! Requests to a copy of assize on another host. Several threads of the controller send them at once,
//! and a reader thread hands out the replies.

use std::collections::BTreeMap;
use std::io;
use std::sync::mpsc::{self, Sender};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use std::time::Duration;

use base::thread::lock;
use load::remote::{Message, MessageSender, Worker};
use local_backend::LocalNodes;
use runner::{Journal, RunPlan, Stop};
use serde::Serialize;
use serde::de::DeserializeOwned;
use sut::RunError;

/// The kind of a message with a number and a request, as JSON.
pub(crate) const REQUEST: u8 = 1;
/// The kind of a message with that number and a [`Reply`]. Backends have further kinds of their own.
const REPLY: u8 = 2;

pub(crate) type Reply = Result<serde_json::Value, String>;

/// Takes the messages of a backend's own kinds.
type MessageHandler = Box<dyn FnMut(Message) -> io::Result<()> + Send>;

const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// How long a host may take to remove the run's processes and files.
const CLEANUP_TIMEOUT: Duration = Duration::from_secs(60);

/// Dropping it makes the host clean up, and waits for that.
pub(crate) struct HostConnection {
    /// The host as the plan names it.
    pub name: String,
    state: Arc<Mutex<ConnectionState>>,
    reader: Mutex<Option<JoinHandle<Result<(), String>>>>,
}

#[derive(Default)]
struct ConnectionState {
    /// `None` once the connection is closed or lost.
    sender: Option<MessageSender>,
    last_id: u64,
    pending: BTreeMap<u64, Sender<Reply>>,
    /// Why the connection was lost.
    lost: Option<String>,
}

impl HostConnection {
    /// Begins to read the messages of a worker.
    pub fn new(name: String, worker: Worker, on_message: MessageHandler) -> HostConnection {
        let sender = Some(worker.channel.sender().clone());
        let state = Arc::new(Mutex::new(ConnectionState { sender, ..ConnectionState::default() }));
        let shared = Arc::clone(&state);
        let reader = base::thread::spawn(move || read_until_closed(worker, &shared, on_message));
        HostConnection { name, state, reader: Mutex::new(Some(reader)) }
    }

    /// Sends a request and waits for its reply. An error names the host.
    pub fn call<T: DeserializeOwned>(&self, request: &impl Serialize) -> Result<T, String> {
        let (waiter, reply) = mpsc::channel();
        let (sender, id) = {
            let mut state = lock(&self.state);
            let sender = state.sender.clone();
            let id = state.last_id + 1;
            state.last_id = id;
            state.pending.extend(sender.as_ref().map(|_| (id, waiter)));
            (sender, id)
        };
        let payload = serde_json::to_vec(&(id, request)).map_err(|error| self.failure(error))?;
        if let Some(Err(error)) = sender.map(|sender| sender.send(REQUEST, &payload)) {
            return Err(self.lost().unwrap_or_else(|| self.failure(error)));
        }
        let reply = reply.recv().map_err(|_| self.lost().unwrap_or_else(|| self.failure("the connection closed")))?;
        serde_json::from_value(reply.map_err(|error| self.failure(error))?).map_err(|error| self.failure(error))
    }

    /// The way to send other messages. The connection cannot close while somebody keeps it.
    pub fn sender(&self) -> Result<MessageSender, String> {
        let sender = lock(&self.state).sender.clone();
        sender.ok_or_else(|| self.lost().unwrap_or_else(|| self.failure("the connection closed")))
    }

    /// An error message with the cause, if the connection to the host was lost.
    pub fn lost(&self) -> Option<String> {
        lock(&self.state).lost.as_ref().map(|why| format!("the host `{}` was lost: {why}", self.name))
    }

    /// Closes the connection, and waits until the host has cleaned up.
    pub fn close(&self) -> Result<(), String> {
        lock(&self.state).sender = None;
        let result = lock(&self.reader).take().and_then(|reader| reader.join().ok());
        result.unwrap_or(Ok(())).map_err(|error| self.failure(error))
    }

    fn failure(&self, error: impl std::fmt::Display) -> String {
        format!("on `{}`: {error}", self.name)
    }
}

impl Drop for HostConnection {
    fn drop(&mut self) {
        let _ = self.close();
    }
}

fn read_until_closed(
    worker: Worker,
    state: &Mutex<ConnectionState>,
    mut on_message: MessageHandler,
) -> Result<(), String> {
    let mut written = Ok(());
    while lock(state).sender.is_some() {
        match worker.channel.receive_within(POLL_INTERVAL) {
            Ok(Some(message)) if message.kind == REPLY => {
                if let Ok((id, reply)) = serde_json::from_slice::<(u64, Reply)>(&message.payload) {
                    lock(state).pending.remove(&id).map(|waiter| waiter.send(reply));
                }
            }
            Ok(Some(message)) => written = written.and(on_message(message)),
            Ok(None) => {}
            Err(disconnect) => {
                // The last output of `ssh` or `kubectl` may still be in transit.
                std::thread::sleep(POLL_INTERVAL);
                let printed = worker.stderr().lines().last().map(|line| format!(" ({line})")).unwrap_or_default();
                let lost = Some(format!("{disconnect}{printed}"));
                *lock(state) = ConnectionState { lost, ..ConnectionState::default() };
                return Ok(());
            }
        }
    }
    lock(state).pending.clear();
    if !worker.finish(CLEANUP_TIMEOUT) {
        return Err("the clean-up was not confirmed".into());
    }
    written.map_err(|error| format!("a file was not fetched: {error}"))
}

/// The worker's side: handles a request on a new thread, which also sends the reply.
pub(crate) fn answer<R: DeserializeOwned + Send + 'static>(
    request: &Message,
    sender: &MessageSender,
    handle: impl FnOnce(R, &MessageSender) -> Reply + Send + 'static,
) -> io::Result<()> {
    let (id, request): (u64, R) = serde_json::from_slice(&request.payload)?;
    let sender = sender.clone();
    base::thread::spawn(move || {
        let handled = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| handle(request, &sender)));
        let reply = handled.unwrap_or_else(|_| Err("assize has panicked; please report this".into()));
        sender.send(REPLY, &serde_json::to_vec(&(id, reply))?)
    });
    Ok(())
}

/// Runs the nodes until `must_stop` returns true, as it should when a host is lost: the state of its nodes
/// and faults is then unknown. `stop` is set at that moment, and at the latest when this returns.
pub(crate) fn run_until(
    nodes: &dyn LocalNodes,
    must_stop: &(dyn Fn() -> bool + Sync),
    stop: &Stop,
    plan: &mut RunPlan,
    journal: &mut Journal<'_>,
) -> Result<(), RunError> {
    base::thread::scope(|scope| {
        scope.spawn(|| {
            while !stop.is_set() && !must_stop() {
                std::thread::sleep(POLL_INTERVAL);
            }
            stop.set();
        });
        let _ends_watch = StopOnDrop(stop);
        local_backend::run_nodes(nodes, plan, stop, journal)
    })
}

/// Sets the flag also if the run panics.
struct StopOnDrop<'a>(&'a Stop);

impl Drop for StopOnDrop<'_> {
    fn drop(&mut self) {
        self.0.set();
    }
}
