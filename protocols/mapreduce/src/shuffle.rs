//! The shuffle: a reduce attempt fetches its partition of every map output, chunk by chunk.

use base::{Bytes, NodeId};
use proto::{Address, Out};

use crate::message::{AttemptId, Chunk, JobId, Message, Position};
use crate::{PlantedBug, Settings};

/// How many map outputs are fetched at once.
const PARALLEL_FETCHES: usize = 5;

#[derive(Clone, Debug, Default)]
struct Download {
    origin: Option<AttemptId>,
    bytes: Vec<u8>,
    is_complete: bool,
    /// The worker from which the next chunk was requested.
    requested: Option<NodeId>,
}

#[derive(Clone, Debug)]
pub(crate) struct Shuffle {
    job: JobId,
    partition: u32,
    /// By map task.
    downloads: Vec<Download>,
}

impl Shuffle {
    pub fn new(job: JobId, partition: u32, maps: usize) -> Shuffle {
        Shuffle { job, partition, downloads: vec![Download::default(); maps] }
    }

    /// Requests the next chunks that are not in flight.
    pub fn fetch(&mut self, out: &mut Out<Message>, sources: &[Option<NodeId>]) {
        let incomplete = (0..).zip(&mut self.downloads).zip(sources).filter(|((_, download), _)| !download.is_complete);
        let available = incomplete.filter_map(|(download, source)| Some((download, (*source)?)));
        for ((map, download), source) in available.take(PARALLEL_FETCHES) {
            if download.requested.replace(source) != Some(source) {
                let at =
                    Position { job: self.job, map, partition: self.partition, offset: download.bytes.len() as u64 };
                out.send(Address::Node(source), Message::Fetch(at));
            }
        }
    }

    /// Counts all requests as lost.
    pub fn time_out(&mut self) {
        self.downloads.iter_mut().for_each(|download| download.requested = None);
    }

    pub fn receive(&mut self, settings: &Settings, Chunk { at, origin, bytes, last }: Chunk) {
        let is_mine = (at.job, at.partition) == (self.job, self.partition);
        let download = self.downloads.get_mut(at.map as usize);
        let Some(download) = download.filter(|download| is_mine && !download.is_complete) else { return };
        if download.origin != Some(origin) {
            *download = Download { origin: Some(origin), ..Download::default() };
        }
        if at.offset == download.bytes.len() as u64 || settings.has(PlantedBug::FetchesTwice) {
            download.bytes.extend_from_slice(&bytes);
            download.is_complete = last;
            download.requested = None;
        }
    }

    /// All map outputs, once they are complete.
    pub fn take_inputs(&mut self) -> Option<Vec<Bytes>> {
        let is_complete = self.downloads.iter().all(|download| download.is_complete);
        is_complete.then(|| self.downloads.drain(..).map(|download| download.bytes.into()).collect())
    }
}
