//! Writes the record and the other files of the workload into the run folder.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::{Arc, Mutex};

use runner::folder::Folder;
use serde_json::value::RawValue;

use super::ApiRecord;
use crate::engine::channel::RequestChannel;

#[derive(Clone)]
pub(crate) struct RecordFile {
    pub folder: Folder,
    /// A failure to write ends the run.
    channel: RequestChannel,
    saved: Arc<Mutex<RecordFields>>,
}

/// The JSON of each field of a record, without secrets.
type RecordFields = BTreeMap<String, Box<RawValue>>;

impl RecordFile {
    pub fn new(folder: Folder, channel: RequestChannel) -> RecordFile {
        RecordFile { folder, channel, saved: Arc::default() }
    }

    pub fn save(&self, record: &ApiRecord) {
        let json = redacted_json(record);
        *base::thread::lock(&self.saved) = serde_json::from_slice(&json).expect("an object");
        self.write_record(&json);
    }

    /// Replaces one field of the saved record. This happens for each new object, so the other fields are not encoded
    /// and redacted again.
    pub fn save_left_behind(&self, objects: &BTreeSet<String>) {
        let fields = &mut *base::thread::lock(&self.saved);
        fields.insert("left_behind".into(), serde_json::from_slice(&redacted_json(objects)).expect("a list"));
        self.write_record(&serde_json::to_vec(fields).expect("plain data"));
    }

    fn write_record(&self, redacted: &[u8]) {
        if let Err(error) = self.folder.write_already_redacted(ApiRecord::FILE, redacted) {
            self.channel.fail(error.to_string());
        }
    }

    pub fn write(&self, name: &str, text: &str) {
        if let Err(error) = self.folder.write(name, text.as_bytes()) {
            self.channel.fail(error.to_string());
        }
    }
}

fn redacted_json(value: &impl serde::Serialize) -> Vec<u8> {
    let bytes = serde_json::to_vec(value).expect("plain data");
    plan::secret::redact_file(Path::new(ApiRecord::FILE), &bytes).into_owned()
}
