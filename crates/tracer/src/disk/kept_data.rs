//! Finds out whether a node keeps its data where a power cut cannot reach it.
//!
//! A file holds data if the node wrote it while it was accepting connections, and read it back after
//! a power cut. A log is never read back, and a pid file or a configuration is written at the start.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use super::model::InodeNumber;
use crate::ids::Pid;

/// What is known of the files of one node.
#[derive(Default)]
pub(crate) struct KeptData {
    /// The living processes that have called `accept`.
    servers: BTreeSet<Pid>,
    /// The files that it has written while it had such a process, and whether that was before a power cut.
    written: BTreeMap<InodeNumber, bool>,
    has_data_on_disk: bool,
    /// The first file with data that is not on its disk.
    elsewhere: Option<PathBuf>,
}

impl KeptData {
    pub fn note_server(&mut self, process: Pid) {
        self.servers.insert(process);
    }

    pub fn forget_process(&mut self, process: Pid) {
        self.servers.remove(&process);
    }

    pub fn note_write(&mut self, file: InodeNumber, offset: u64) {
        // What is written from the beginning again no longer holds anything from before the cut.
        if offset == 0 {
            self.written.remove(&file);
        }
        if !self.servers.is_empty() {
            self.written.entry(file).or_insert(false);
        }
    }

    pub fn note_power_cut(&mut self) {
        self.servers.clear();
        self.written.values_mut().for_each(|is_before_cut| *is_before_cut = true);
    }

    /// Whether this is the first read of a file that was written before a power cut.
    pub fn is_read_back(&mut self, file: InodeNumber) -> bool {
        self.written.get_mut(&file).is_some_and(std::mem::take)
    }

    pub fn note_data(&mut self, path: PathBuf, is_on_disk: bool) {
        self.has_data_on_disk |= is_on_disk;
        if !is_on_disk {
            self.elsewhere.get_or_insert(path);
        }
    }

    /// A file with data, if the node has none on its disk. Otherwise that file may be a cache.
    pub fn unreached_file(&self) -> Option<&PathBuf> {
        self.elsewhere.as_ref().filter(|_| !self.has_data_on_disk)
    }
}
