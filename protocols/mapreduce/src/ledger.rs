//! The master's durable state: jobs, their files, and the output folders. It changes only by
//! records of the log, so a restart replays them.

use std::collections::BTreeMap;

use base::Bytes;
use history::{NIL, Request};
use proto::codec::{Codec, Reader};
use proto::{Barrier, DecodeError, Out, RecoveredState};

use crate::bugs::Mark;
use crate::message::{Attempt, AttemptId, JobId, Message, Reply, Task};

#[derive(Clone, Debug)]
pub(crate) enum Record {
    Submitted {
        id: JobId,
        request: Request,
    },
    /// Appends to the temporary file of a reduce attempt.
    Wrote {
        attempt: Attempt,
        bytes: Bytes,
    },
    /// Renames that file to a part of the job's output.
    Committed {
        attempt: Attempt,
    },
    Ended {
        id: JobId,
        reply: Reply,
    },
    /// The state that finished jobs leave behind.
    Checkpoint {
        folders: Vec<(u32, u64)>,
        replies: Vec<(JobId, Reply)>,
    },
}

proto::impl_codec!(enum Record by byte {
    0 => Submitted { id, request },
    1 => Wrote { attempt, bytes },
    2 => Committed { attempt },
    3 => Ended { id, reply },
    4 => Checkpoint { folders, replies },
});

/// A job that has not ended.
#[derive(Clone, Debug)]
pub(crate) struct Job {
    pub id: JobId,
    pub request: Request,
    /// The files of all reduce attempts that have written something.
    pub files: BTreeMap<AttemptId, (Attempt, Vec<u8>)>,
    /// Invariant: at most one attempt of each task.
    pub committed: Vec<Attempt>,
    /// The index of its first record.
    since: u64,
}

/// The output of a job whose reduce tasks have all committed.
#[derive(Clone, Debug)]
pub struct JobOutput {
    /// The job's number: the value of the client's write.
    pub number: u64,
    /// The committed files, by reduce task.
    pub parts: Vec<Bytes>,
    pub(crate) attempts: Vec<Attempt>,
}

impl Job {
    pub fn is_committed(&self, task: Task) -> bool {
        self.committed.iter().any(|attempt| attempt.task == task)
    }

    pub fn file(&self, attempt: AttemptId) -> &[u8] {
        self.files.get(&attempt).map_or(&[], |(_, bytes)| bytes)
    }

    pub fn output(&self) -> JobOutput {
        let mut attempts = self.committed.clone();
        attempts.sort_by_key(|attempt| attempt.task);
        let parts = attempts.iter().map(|attempt| Bytes::copy_from_slice(self.file(attempt.id))).collect();
        JobOutput { number: self.request.argument, parts, attempts }
    }
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Ledger {
    /// In the order of submission.
    pub jobs: Vec<Job>,
    /// How each job ended, for a client that sends its request again.
    pub replies: BTreeMap<JobId, Reply>,
    /// The number of the job whose output each folder holds.
    folders: BTreeMap<u32, u64>,
    next_index: u64,
    checkpoint_index: u64,
    /// Once this barrier is durable, the records before this index are discarded.
    discard: Option<(Barrier, u64)>,
}

impl Ledger {
    pub fn recover(disk: &RecoveredState) -> Result<Ledger, DecodeError> {
        let mut ledger = Ledger { next_index: disk.first_index, ..Ledger::default() };
        for record in &disk.log {
            ledger.apply(Reader::new(record).read()?);
        }
        Ok(ledger)
    }

    pub fn job(&self, id: JobId) -> Option<&Job> {
        self.jobs.iter().find(|job| job.id == id)
    }

    pub fn folder(&self, key: u32) -> u64 {
        self.folders.get(&key).copied().unwrap_or(NIL)
    }

    /// Logs and applies a record. Messages that are sent afterwards wait until it is durable.
    pub fn record(&mut self, out: &mut Out<Message>, record: Record) {
        let mut bytes = Vec::new();
        record.write_to(&mut bytes);
        out.append(bytes.into());
        self.apply(record);
    }

    /// Writes a checkpoint if the last is at least `interval` records old.
    pub fn checkpoint(&mut self, out: &mut Out<Message>, interval: usize) {
        if self.next_index - self.checkpoint_index >= interval as u64 {
            let first_needed = self.jobs.first().map_or(self.next_index, |job| job.since);
            let folders = Vec::from_iter(self.folders.clone());
            let replies = Vec::from_iter(self.replies.clone());
            self.record(out, Record::Checkpoint { folders, replies });
            self.discard = Some((out.barrier(), first_needed));
        }
    }

    pub fn on_durable(&mut self, out: &mut Out<Message>, durable: Barrier) {
        if let Some((_, before)) = self.discard.take_if(|(barrier, _)| *barrier <= durable) {
            out.mark(Mark::Compacted);
            out.discard(before);
        }
    }

    /// Skips records of unknown jobs: those have ended, and a checkpoint follows.
    fn apply(&mut self, record: Record) {
        match record {
            Record::Submitted { id, request } => {
                self.jobs.push(Job { id, request, files: [].into(), committed: Vec::new(), since: self.next_index });
            }
            Record::Wrote { attempt, bytes } => {
                if let Some(job) = self.jobs.iter_mut().find(|job| job.id == attempt.job) {
                    job.files.entry(attempt.id).or_insert((attempt, Vec::new())).1.extend_from_slice(&bytes);
                }
            }
            Record::Committed { attempt } => {
                if let Some(job) = self.jobs.iter_mut().find(|job| job.id == attempt.job) {
                    job.committed.push(attempt);
                }
            }
            Record::Ended { id, reply } => {
                if let (Some(job), Reply::Holds(number)) = (self.job(id), reply) {
                    self.folders.insert(job.request.key, number);
                }
                self.jobs.retain(|job| job.id != id);
                self.replies.insert(id, reply);
            }
            Record::Checkpoint { folders, replies } => {
                self.folders = BTreeMap::from_iter(folders);
                self.replies = BTreeMap::from_iter(replies);
                self.checkpoint_index = self.next_index;
            }
        }
        self.next_index += 1;
    }
}
