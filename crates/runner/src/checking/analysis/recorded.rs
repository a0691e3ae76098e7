//! The parts of the results that only restate what the run has recorded. They need no check and no
//! measurement, so every analysis begins with them.

use base::Time;
use base::escape::shell_word;
use report::{
    Command, Fact, Fault, Leader, NoteKind, Reproduction, RunDescription, RunResults, RunScope, UntestedList,
};

use super::StoredRun;
use crate::run_folder::folder::{rfc3339, short_path};
use crate::run_folder::record::{FaultRecord, LeaderOverlap, LeaderRecord};

impl StoredRun {
    /// The results before anything is checked or measured.
    pub(super) fn base_results(&self) -> RunResults {
        let mut results = RunResults::default();
        results.seed = self.record.seed;
        results.info = self.description();
        results.scope = self.scope();
        results.add_notes(self.record.notes.iter().cloned().chain(NoteKind::Event.notes(self.events_in_words())));
        results.reproduction = self.reproduction(&results.info.folder);
        results.load.elections = self.elections();
        results.performance.leaders = self.leaders().map(leader).collect();
        results.extras.tests = self.review.tests.clone();
        results.trace.cause = self.folder.read_json(report::FailureCause::FILE);
        results
    }

    fn description(&self) -> RunDescription {
        let record = &self.record;
        RunDescription {
            run: record.run.clone(),
            name: record.plan.clone(),
            folder: short_path(self.folder.path()),
            system: record.system.clone(),
            testbed: record.testbed.clone(),
            nodes: base::NodeId::all(record.nodes).map(|node| node.to_string()).collect(),
            started: rfc3339(record.started_unix),
            seconds: record.seconds,
        }
    }

    fn scope(&self) -> RunScope {
        let mut untested = UntestedList::default();
        untested.extend(report::skipped::untested(&self.record.left_out).chain(self.review.untested.clone()));
        RunScope {
            faults: self.faults.iter().map(fault).collect(),
            left_out: self.record.left_out.clone(),
            untested,
            dropped_faults: self.dropped_faults.clone(),
            cut_short: !self.record.complete,
        }
    }

    fn reproduction(&self, folder: &str) -> Reproduction {
        let may_differ = self.metrics.as_ref().and_then(|metrics| metrics.may_differ.as_ref());
        let repeats = match may_differ {
            _ if !self.repeats_exactly => "repeat the schedule (not the interleaving)".to_string(),
            Some(why) => format!("repeat it (may differ: {why})"),
            None => "repeat it exactly".to_string(),
        };
        let folder = shell_word(folder);
        let fact = |(name, value): &(String, String)| Fact::new(name, value);
        Reproduction {
            repeat: vec![
                Command::new(repeats, format!("assize run {folder}/plan.toml")),
                Command::new("check it again", format!("assize check {folder}")),
                Command::new("look at the history", format!("assize export {folder} --format edn")),
            ],
            versions: self.record.versions.iter().map(fact).collect(),
            machine: self.record.machine.iter().map(fact).collect(),
            plan: self.plan_text.clone(),
        }
    }

    fn events_in_words(&self) -> Vec<String> {
        let mut notes = Vec::from_iter(self.admin.iter().map(|done| format!("admin operation {}", done.describe())));
        let overlaps = self.leader_overlaps();
        notes.extend(overlaps.iter().max_by_key(|it| it.end_ns - it.start_ns).map(|longest| match overlaps.len() {
            1 => longest.describe(),
            count => format!("{}; this is the longest of {count} times with several leaders", longest.describe()),
        }));
        if !self.dropped_faults.is_empty() {
            let which = match self.early_stop {
                Some(_) => "faults that had not come or had no effect when the load was stopped",
                None => "optional faults that were skipped or had no effect",
            };
            notes.push(format!("{which}: {}", self.dropped_faults.len()));
        }
        let missed = self.faults.iter().filter(|fault| !fault.has_begun());
        notes.extend(missed.map(|fault| format!("fault #{}: {}", fault.id, fault.evidence.join("; "))));
        let (sent, answered) = self.metrics.as_ref().map(|metrics| metrics.final_reads).unwrap_or_default();
        if answered < sent && self.end.is_none() {
            notes.push(format!("{} of {sent} final reads got no answer", sent - answered));
        }
        notes
    }

    pub(super) fn leader_overlaps(&self) -> &[LeaderOverlap] {
        self.metrics.as_ref().map_or(&[], |metrics| &metrics.leader_overlaps)
    }

    fn leaders(&self) -> impl Iterator<Item = &LeaderRecord> {
        self.metrics.iter().flat_map(|metrics| &metrics.leaders)
    }

    /// Counts the changes of leader in the load phase, without the first leader that was seen.
    fn elections(&self) -> u64 {
        self.leaders().skip(1).filter(|leader| leader.at_ns >= self.load_start().nanos()).count() as u64
    }
}

fn leader(leader: &LeaderRecord) -> Leader {
    Leader { at: Time(leader.at_ns).seconds(), node: leader.node.clone(), term: leader.epoch }
}

fn fault(fault: &FaultRecord) -> Fault {
    Fault {
        id: fault.id,
        kind: fault.kind.clone(),
        target: fault.target.clone(),
        nodes: fault.nodes.clone(),
        start: Time(fault.start_ns).seconds(),
        end: Time(fault.end_ns).seconds(),
        evidence: fault.evidence.clone(),
        proven: fault.proven,
        ..Fault::default()
    }
}
