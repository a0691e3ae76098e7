//! The recording that all connections share.

use std::collections::BTreeSet;
use std::io;
use std::path::Path;
use std::sync::{Arc, Mutex};

use base::thread::lock;
use serde_json::Value;

use crate::recorder::entry::{har_entry, unread_entry};
use crate::recorder::har_file::HarFile;
use crate::recorder::tap::{MAX_BODY_BYTES, TappedExchange};

/// A HAR file that is being written. Clones share it.
#[derive(Clone)]
pub struct Recording(Arc<Mutex<RecordingState>>);

/// What a recording holds.
#[derive(Clone, Copy, Debug, Default)]
pub struct RecordingCounts {
    /// All its entries.
    pub requests: usize,
    /// Those with another method than `GET`, `HEAD` or `OPTIONS`.
    pub writes: usize,
}

#[derive(Default)]
struct RecordingState {
    /// `None` once the recording has ended.
    file: Option<HarFile>,
    max_bytes: usize,
    is_cut_short: bool,
    counts: RecordingCounts,
    warnings: Vec<String>,
    /// The protocols that were passed on unread, each with its service.
    unread: BTreeSet<(&'static str, String)>,
    /// Their entries wait for the first request, so that they alone make no file.
    waiting: Vec<Value>,
}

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

    pub(crate) fn add(&self, exchange: &TappedExchange, service: &str, client_port: u16) {
        // Held while encoding too, so that only one body at a time is decompressed in memory.
        let mut state = lock(&self.0);
        let mut entry = har_entry(exchange);
        entry["_service"] = service.into();
        entry["connection"] = client_port.to_string().into();
        if state.append(&entry) {
            state.count(exchange);
        }
        state.append_waiting();
    }

    /// Notes a connection that is not HTTP/1.x, for the user and for the search.
    pub(crate) fn add_unread(&self, protocol: &'static str, service: &str, now_ms: i64) {
        let mut state = lock(&self.0);
        if state.unread.insert((protocol, service.into())) {
            state.warnings.push(format!("{protocol} to `{service}` is passed on, but neither recorded nor tested"));
            state.waiting.push(unread_entry(protocol, service, now_ms));
            state.append_waiting();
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
