//! The recording that all connections share.

use std::collections::BTreeSet;
use std::io;
use std::path::Path;
use std::sync::{Arc, Mutex};

use base::thread::lock;
use serde_json::Value;

use crate::OUTGOING_KEY;
use crate::recorder::credentials::{OutgoingCleaner, has_credentials};
use crate::recorder::entry::{har_entry, unread_entry};
use crate::recorder::har_file::HarFile;
use crate::recorder::tap::{MAX_BODY_BYTES, TappedExchange};

/// A HAR file that is being written. Clones share it.
#[derive(Clone)]
pub struct Recording(Arc<Mutex<RecordingState>>);

/// What a recording holds.
#[derive(Clone, Copy, Debug, Default)]
pub struct RecordingCounts {
    /// Those of the clients.
    pub requests: usize,
    /// Those with another method than `GET`, `HEAD` or `OPTIONS`.
    pub writes: usize,
    /// The calls of the services to outside hosts. They are no requests.
    pub outgoing_calls: usize,
}

/// Where the requests of a connection went.
#[derive(Clone, Default)]
pub(crate) struct EntryRoute {
    /// Like `app:8000`, or the outside host.
    pub service: String,
    pub client_port: u16,
    pub has_tls: bool,
    pub is_outgoing: bool,
}

#[derive(Default)]
struct RecordingState {
    /// `None` once the recording has ended.
    file: Option<HarFile>,
    max_bytes: usize,
    is_cut_short: bool,
    counts: RecordingCounts,
    warnings: Vec<String>,
    /// Those that are given only once.
    earlier_warnings: BTreeSet<String>,
    /// The protocols that were passed on unread, each with its service.
    unread: BTreeSet<(&'static str, String)>,
    /// Their entries, and those of outgoing calls, wait for the first request, so that they alone make no file.
    waiting: Vec<Value>,
    cleaner: OutgoingCleaner,
    /// `None` once it has been called.
    before_credentials: Option<CredentialsHook>,
}

/// Returns a warning, if it has one.
type CredentialsHook = Box<dyn FnOnce() -> Option<String> + Send>;

impl Recording {
    /// A recording that stops before it exceeds `max_bytes`. Its first entry creates the file.
    ///
    /// # Errors
    /// If the file exists, or cannot be written.
    pub fn create(path: &Path, max_bytes: usize) -> io::Result<Recording> {
        let file = Some(HarFile::create(path)?);
        let state = RecordingState { file, max_bytes, ..RecordingState::default() };
        Ok(Recording(Arc::new(Mutex::new(state))))
    }

    /// Calls `protect` before the first password, cookie or token is written. It may return a warning.
    pub fn before_credentials(&self, protect: impl FnOnce() -> Option<String> + Send + 'static) {
        lock(&self.0).before_credentials = Some(Box::new(protect));
    }

    /// What it holds so far.
    pub fn counts(&self) -> RecordingCounts {
        lock(&self.0).counts
    }

    /// What could not be recorded since the last call.
    pub fn take_warnings(&self) -> Vec<String> {
        std::mem::take(&mut lock(&self.0).warnings)
    }

    /// Closes the file. Later requests still pass.
    pub fn finish(&self) {
        let mut state = lock(&self.0);
        if let Some(file) = state.file.take() {
            state.is_cut_short = file.finish().is_err();
        }
    }

    /// Whether it has stopped before [`finish`](Self::finish). Its file then says so too.
    pub fn is_cut_short(&self) -> bool {
        lock(&self.0).is_cut_short
    }

    pub(crate) fn add(&self, exchange: &TappedExchange, route: &EntryRoute) {
        // Held while encoding too, so that only one body at a time is decompressed in memory.
        let mut state = lock(&self.0);
        let mut entry = har_entry(exchange, if route.has_tls { "https" } else { "http" });
        if route.is_outgoing {
            state.cleaner.clean(&mut entry);
            entry[OUTGOING_KEY] = true.into();
            state.counts.outgoing_calls += usize::from(state.file.is_some());
            state.waiting.push(entry);
        } else {
            entry["_service"] = route.service.as_str().into();
            entry["connection"] = route.client_port.to_string().into();
            if let Some(protect) = state.before_credentials.take_if(|_| has_credentials(&entry)) {
                state.warnings.extend(protect());
            }
            if state.append(&entry) {
                state.count(exchange);
            }
        }
        state.append_waiting();
    }

    /// Notes a connection that is not HTTP/1.x, for the user and for the search.
    pub(crate) fn add_unread(&self, protocol: &'static str, service: &str) {
        let mut state = lock(&self.0);
        if state.unread.insert((protocol, service.into())) {
            state.warnings.push(format!("{protocol} to `{service}` is passed on, but neither recorded nor tested"));
            state.waiting.push(unread_entry(protocol, service, jiff::Timestamp::now().as_millisecond()));
            state.append_waiting();
        }
    }

    pub(crate) fn warn(&self, warning: String) {
        let mut state = lock(&self.0);
        if state.earlier_warnings.insert(warning.clone()) {
            state.warnings.push(warning);
        }
    }
}

impl RecordingState {
    fn append_waiting(&mut self) {
        if self.counts.requests > 0 {
            std::mem::take(&mut self.waiting).iter().for_each(|entry| _ = self.append(entry));
        }
    }

    /// Returns false if the recording has ended, or ends now.
    fn append(&mut self, entry: &Value) -> bool {
        if let Err(reason) = self.try_append(&entry.to_string()) {
            self.file = None;
            self.is_cut_short = true;
            self.warnings.push(format!("the recording has stopped, and lacks all later requests: {reason}"));
        }
        self.file.is_some()
    }

    fn try_append(&mut self, entry: &str) -> Result<(), String> {
        let Some(file) = &mut self.file else { return Ok(()) };
        if file.size_with(entry) > self.max_bytes {
            return Err(format!("it has reached its limit of {} MiB", self.max_bytes >> 20));
        }
        file.append(entry).map_err(|error| base::io_error::explain(&error).to_string())
    }

    fn count(&mut self, exchange: &TappedExchange) {
        let [method, ..] = exchange.request.start_line();
        self.counts.requests += 1;
        self.counts.writes += usize::from(!matches!(method, "GET" | "HEAD" | "OPTIONS"));
        if exchange.request.is_too_large() {
            let number = self.counts.requests;
            let limit_mib = MAX_BODY_BYTES >> 20;
            self.warnings.push(format!("request {number} is recorded without its body of more than {limit_mib} MiB"));
        }
    }
}
