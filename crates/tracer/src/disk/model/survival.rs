//! Chooses which unsynced changes had reached the disk when its power was cut.

use std::collections::{BTreeMap, VecDeque};
use std::fmt;

use base::Rng;

use super::pages::PAGE;
use crate::data::{DiskModel, PowerCutStats};

/// The random choices of one power cut.
pub(crate) struct Survival<'a> {
    rng: &'a mut Rng,
    model: DiskModel,
    /// The probability that a change survives.
    probability: f64,
    /// Whether the sectors of a page survive independently.
    tears_pages: bool,
    last_sector_survived: bool,
    /// The sequence number of the first journal record that is lost.
    first_lost: u64,
}

/// An unsynced write that extended its file.
pub(crate) struct Append {
    pub sequence: u64,
    /// The size of the file after it.
    pub end: u64,
}

impl<'a> Survival<'a> {
    /// A third of all cuts lose everything, which finds a missing sync soonest. Cuts that lose
    /// little find recovery code that trusts a log with a hole.
    pub fn new(rng: &'a mut Rng, model: DiskModel) -> Survival<'a> {
        let probability = *rng.pick(&[0.0, 0.5, 0.9]);
        let tears_pages = rng.chance(0.5);
        Survival { rng, model, probability, tears_pages, last_sector_survived: false, first_lost: u64::MAX }
    }

    pub fn orders_appends(&self) -> bool {
        self.model == DiskModel::Ext4
    }

    /// Which of the journal records with these sequence numbers survive. On ext4 it is a prefix.
    pub fn journal(&mut self, records: &[u64]) -> Vec<bool> {
        debug_assert!(records.is_sorted());
        if self.model != DiskModel::Ext4 {
            return records.iter().map(|_| self.rng.chance(self.probability)).collect();
        }
        let survivors = self.prefix(records.len());
        self.first_lost = records.get(survivors).copied().unwrap_or(u64::MAX);
        records.iter().map(|sequence| *sequence < self.first_lost).collect()
    }

    /// The size of a file after these appends: the end of one of them, or a page boundary inside it.
    pub fn size(&mut self, durable: u64, appends: &VecDeque<Append>) -> u64 {
        // A new size is a journal record too, so it cannot overtake a lost one.
        let possible = appends.partition_point(|append| append.sequence < self.first_lost);
        let Some(last) = self.prefix(possible).checked_sub(1) else { return durable };
        let start = last.checked_sub(1).map_or(durable, |previous| appends[previous].end);
        let end = appends[last].end;
        let first_boundary = start / PAGE + 1;
        let is_torn = first_boundary * PAGE < end && self.rng.chance(0.5);
        if !is_torn {
            return durable.max(end);
        }
        let last_boundary = (end - 1) / PAGE;
        let boundary = self.rng.within(first_boundary..=last_boundary);
        durable.max(boundary * PAGE)
    }

    /// Whether a changed sector survives.
    pub fn sector(&mut self, is_first_of_page: bool) -> bool {
        if is_first_of_page || self.tears_pages {
            self.last_sector_survived = self.rng.chance(self.probability);
        }
        self.last_sector_survived
    }

    fn prefix(&mut self, length: usize) -> usize {
        if self.probability == 0.0 { 0 } else { self.rng.below(length as u64 + 1) as usize }
    }
}

/// What a power cut did to one file.
#[derive(Default)]
pub(crate) struct FileLoss {
    pub old_size: u64,
    pub size: u64,
    pub resizes: u64,
    /// The sectors that have their old content again.
    pub sectors: u64,
    pub bytes: u64,
    /// Whether each unsynced write survived entirely, by its sequence number.
    pub writes: BTreeMap<u64, bool>,
}

impl FileLoss {
    /// Records the fate of a part of a write.
    pub fn record(&mut self, write: u64, survives: bool) {
        *self.writes.entry(write).or_insert(true) &= survives;
    }

    pub fn add_to(&self, stats: &mut PowerCutStats) {
        let survived = self.writes.values().filter(|survived| **survived).count() as u64;
        stats.writes += self.writes.len() as u64 - survived;
        stats.bytes += self.bytes;
        stats.others += self.resizes;
        stats.survived += survived;
    }

    pub fn is_any(&self) -> bool {
        self.size != self.old_size || self.sectors > 0 || self.resizes > 0
    }
}

impl fmt::Display for FileLoss {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let size = format!("has {} bytes instead of {}", self.size, self.old_size);
        let sectors = format!("has {}", base::text::counted(self.sectors, "old sector"));
        match (self.size != self.old_size, self.sectors > 0) {
            (true, true) => write!(f, "{size} and {sectors}"),
            (true, false) => f.write_str(&size),
            (false, true) => f.write_str(&sectors),
            (false, false) => f.write_str("has its content from before a truncation"),
        }
    }
}
