//! The recording that all connections share.

use std::io;
use std::path::Path;
use std::sync::{Arc, Mutex};

use base::thread::lock;

use crate::entry::har_entry;
use crate::har_file::HarFile;
use crate::tap::{MAX_BODY_BYTES, TappedExchange};

/// A HAR file that is being written. Clones share it.
#[derive(Clone)]
pub struct Recording(Arc<Mutex<RecordingState>>);

/// What a recording holds.
#[derive(Clone, Copy, Debug, Default)]
#[non_exhaustive]
pub struct RecordingCounts {
    /// All its entries.
    pub requests: usize,
    /// Those with another method than `GET`, `HEAD` or `OPTIONS`.
    pub writes: usize,
}

struct RecordingState {
    /// `None` once the recording has ended.
    file: Option<HarFile>,
    max_bytes: usize,
    counts: RecordingCounts,
    warnings: Vec<String>,
}

impl Recording {
    /// A recording that stops before it exceeds `max_bytes`. Its first entry replaces an existing file.
    ///
    /// # Errors
    /// If the file cannot be written, or must not be replaced.
    pub fn create(path: &Path, max_bytes: usize) -> io::Result<Recording> {
        let file = Some(HarFile::create(path)?);
        let state = RecordingState { file, max_bytes, counts: RecordingCounts::default(), warnings: Vec::new() };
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
        lock(&self.0).file = None;
    }

    pub(crate) fn add(&self, exchange: &TappedExchange, service: &str) {
        // Held while encoding too, so that only one body at a time is decompressed in memory.
        let mut state = lock(&self.0);
        if let Err(reason) = state.append(exchange, service) {
            state.file = None;
            state.warnings.push(format!("the recording has stopped, and lacks all later requests: {reason}"));
        }
    }
}

impl RecordingState {
    fn append(&mut self, exchange: &TappedExchange, service: &str) -> Result<(), String> {
        let Some(file) = &mut self.file else { return Ok(()) };
        let mut entry = har_entry(exchange);
        entry["_service"] = service.into();
        let entry = entry.to_string();
        if file.size_with(&entry) > self.max_bytes {
            return Err(format!("it has reached its limit of {} MiB", self.max_bytes >> 20));
        }
        file.append(&entry).map_err(|error| base::io_error::explain(&error).to_string())?;
        self.count(exchange);
        Ok(())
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
