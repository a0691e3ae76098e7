//! The controller's end of the connection to one host. Several threads send requests at once, and a
//! reader thread hands out the replies and writes the logs that arrive.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{self, Sender};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use std::time::Duration;

use base::thread::lock;
use load::remote::{MessageSender, SshHost, Worker};
use serde::de::DeserializeOwned;

use crate::ssh::protocol::{FILE, REPLY, REQUEST, Reply, Request};
use crate::ssh::transfer;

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
    /// Starts assize on the host. The files that it sends go to `nodes_folder`.
    pub fn open(host: &SshHost, max_silence: Duration, nodes_folder: PathBuf) -> Result<HostConnection, String> {
        log::debug!(target: "ssh_backend", "connecting to {host}");
        let worker = Worker::start(host, &["host", &max_silence.as_millis().to_string()], max_silence)?;
        let sender = Some(worker.channel.sender().clone());
        let state = Arc::new(Mutex::new(ConnectionState { sender, ..ConnectionState::default() }));
        let shared = Arc::clone(&state);
        let reader = base::thread::spawn(move || read_until_closed(worker, &shared, &nodes_folder));
        Ok(HostConnection { name: host.to_string(), state, reader: Mutex::new(Some(reader)) })
    }

    /// Sends a request and waits for its reply. An error names the host.
    pub fn call<T: DeserializeOwned>(&self, request: &Request) -> Result<T, String> {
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

    /// Copies a file, or creates a folder, below the host's `files`.
    pub fn upload(&self, path: &Path) -> Result<(), String> {
        log::debug!(target: "ssh_backend", "uploading `{}`", path.display());
        let sender = lock(&self.state).sender.clone().ok_or_else(|| self.lost().unwrap_or_default())?;
        let sent = transfer::send(&sender, path, path.strip_prefix("/").unwrap_or(path), 0);
        sent.map(drop).map_err(|error| format!("cannot copy `{}` to `{}`: {error}", path.display(), self.name))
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

fn read_until_closed(worker: Worker, state: &Mutex<ConnectionState>, nodes_folder: &Path) -> Result<(), String> {
    let mut written = Ok(());
    while lock(state).sender.is_some() {
        match worker.channel.receive_within(POLL_INTERVAL) {
            Ok(Some(message)) if message.kind == FILE => {
                written = written.and(transfer::receive(nodes_folder, &message.payload));
            }
            Ok(Some(message)) if message.kind == REPLY => {
                if let Ok((id, reply)) = serde_json::from_slice::<(u64, Reply)>(&message.payload) {
                    lock(state).pending.remove(&id).map(|waiter| waiter.send(reply));
                }
            }
            Ok(_) => {}
            Err(disconnect) => {
                // The last output of ssh may still be in transit.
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
