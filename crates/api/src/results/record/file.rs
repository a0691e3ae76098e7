//! Writes the record and the other files of the workload into the run folder.

use std::sync::{Arc, Mutex};

use runner::folder::Folder;

use super::ApiRecord;
use crate::engine::channel::RequestChannel;

#[derive(Clone)]
pub(crate) struct RecordFile {
    pub folder: Folder,
    /// A failure to write ends the run.
    channel: RequestChannel,
    saved: Arc<Mutex<ApiRecord>>,
}

impl RecordFile {
    pub fn new(folder: Folder, channel: RequestChannel) -> RecordFile {
        RecordFile { folder, channel, saved: Arc::default() }
    }

    /// Changes the record as it was last saved, and saves that.
    pub fn update(&self, change: impl FnOnce(&mut ApiRecord)) {
        let mut record = base::thread::lock(&self.saved);
        change(&mut record);
        self.write(ApiRecord::FILE, &serde_json::to_string(&*record).expect("plain data"));
    }

    pub fn write(&self, name: &str, text: &str) {
        if let Err(error) = self.folder.write(name, text.as_bytes()) {
            self.channel.fail(error.to_string());
        }
    }
}
