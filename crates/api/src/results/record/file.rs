//! Writes the record and the other files of the workload into the run folder.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};

use runner::folder::Folder;
use serde_json::value::{RawValue, to_raw_value};

use super::ApiRecord;
use crate::engine::channel::RequestChannel;

#[derive(Clone)]
pub(crate) struct RecordFile {
    pub folder: Folder,
    /// A failure to write ends the run.
    channel: RequestChannel,
    /// The JSON of each field of the record, as it was last saved.
    saved: Arc<Mutex<BTreeMap<String, Box<RawValue>>>>,
}

impl RecordFile {
    pub fn new(folder: Folder, channel: RequestChannel) -> RecordFile {
        RecordFile { folder, channel, saved: Arc::default() }
    }

    pub fn save(&self, record: &ApiRecord) {
        let text = serde_json::to_string(record).expect("plain data");
        *base::thread::lock(&self.saved) = serde_json::from_str(&text).expect("an object");
        self.write(ApiRecord::FILE, &text);
    }

    /// Replaces one field of the saved record. This happens for each new object, so the others are not encoded again.
    pub fn save_left_behind(&self, objects: &BTreeSet<String>) {
        let mut fields = base::thread::lock(&self.saved);
        fields.insert("left_behind".into(), to_raw_value(objects).expect("plain data"));
        self.write(ApiRecord::FILE, &serde_json::to_string(&*fields).expect("plain data"));
    }

    pub fn write(&self, name: &str, text: &str) {
        if let Err(error) = self.folder.write(name, text.as_bytes()) {
            self.channel.fail(error.to_string());
        }
    }
}
