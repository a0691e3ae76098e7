//! Finds where two runs in virtual time first diverge. Each run stores checkpoints in the file
//! `trail`: at regular times, a hash of everything that each node has done so far.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use base::Time;
use runner::folder::Folder;
use runner::record::RunRecord;
use serde::Serialize;
use sut::RunError;

/// The name of the file in the run folder.
pub const FILE: &str = "trail";

/// The checkpoints of one run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Checkpoints {
    /// The interval between checkpoints, in nanoseconds.
    pub step: u64,
    /// The names of the nodes, the clients' last.
    pub nodes: Vec<String>,
    /// A hash for each node, at each checkpoint before which anything happened.
    pub marks: BTreeMap<Time, Vec<u32>>,
}

/// The result of comparing the checkpoints of two runs.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct RunDifference {
    /// Whether they are the same.
    pub same: bool,
    /// The time in seconds until which they are the same.
    pub same_until_s: f64,
    /// The time by which they differ, if they do.
    pub differ_by_s: Option<f64>,
    /// The nodes that differ first.
    pub nodes: Vec<String>,
    /// Whether their plans or seeds differ.
    pub other_plan: bool,
}

impl Checkpoints {
    /// Writes it into a run folder.
    pub(crate) fn write(&self, folder: &Folder) -> Result<(), RunError> {
        let mut text = format!("{} {}\n", self.step, self.nodes.join(" "));
        for (at, hashes) in &self.marks {
            text.push_str(&(at.0 / self.step).to_string());
            hashes.iter().for_each(|hash| text.push_str(&format!(" {hash:08x}")));
            text.push('\n');
        }
        Ok(folder.write(FILE, text.as_bytes())?)
    }

    /// Reads the checkpoints of a run.
    ///
    /// # Errors
    /// If the run has none, or it is damaged.
    pub fn read(folder: &Folder) -> Result<Checkpoints, RunError> {
        let file = folder.file(FILE);
        let text = std::fs::read_to_string(&file).map_err(|_| {
            RunError::NotFound(format!(
                "`{}` has no checkpoints (`trail`): only runs in virtual time can be the same (`--set testbed=virtual`)",
                folder.path().display()
            ))
        })?;
        Checkpoints::parse(&text).ok_or_else(|| RunError::History(format!("`{}` is damaged", file.display())))
    }

    fn parse(text: &str) -> Option<Checkpoints> {
        let mut lines = text.lines();
        let mut first = lines.next()?.split(' ');
        let step: u64 = first.next()?.parse().ok().filter(|step| *step > 0)?;
        let nodes: Vec<String> = first.map(String::from).collect();
        let mark = |line: &str| {
            let mut words = line.split(' ');
            let at = words.next()?.parse::<u64>().ok()?.checked_mul(step)?;
            let hashes: Vec<u32> = words.map(|word| u32::from_str_radix(word, 16).ok()).collect::<Option<_>>()?;
            (hashes.len() == nodes.len()).then_some((Time(at), hashes))
        };
        let marks = lines.map(mark).collect::<Option<_>>()?;
        Some(Checkpoints { step, nodes, marks })
    }

    /// The checkpoints at a coarser interval: the first of each step.
    fn thinned(&self, step: u64) -> BTreeMap<Time, &Vec<u32>> {
        let mut marks = BTreeMap::new();
        for (at, hashes) in &self.marks {
            marks.entry(Time(at.0 - at.0 % step)).or_insert(hashes);
        }
        marks
    }

    /// Compares two runs, checkpoint by checkpoint.
    pub fn compare(&self, other: &Checkpoints) -> RunDifference {
        // The checkpoints of a longer run are further apart.
        let step = self.step.max(other.step);
        let ours = self.thinned(step);
        let others = other.thinned(step);
        let times: BTreeSet<Time> = ours.keys().chain(others.keys()).copied().collect();
        let mut same_until = Time::ZERO;
        let mut differ_by = None;
        for at in times {
            // A checkpoint is taken at the first opportunity after its time.
            let latest = Time(at.0.saturating_add(step));
            match (ours.get(&at), others.get(&at)) {
                (Some(a), Some(b)) if a == b && differ_by.is_none() => same_until = at,
                (Some(a), Some(b)) if a != b => {
                    let nodes = self.nodes.iter().zip(a.iter().zip(b.iter())).filter(|(_, (a, b))| a != b);
                    let nodes = nodes.map(|(node, _)| node.clone()).collect();
                    return RunDifference::differ(same_until, differ_by.unwrap_or(latest), nodes);
                }
                // One run was active while the other waited. The next common checkpoint names the
                // node.
                _ => _ = differ_by.get_or_insert(latest),
            }
        }
        match differ_by {
            Some(at) => RunDifference::differ(same_until, at, Vec::new()),
            None => RunDifference {
                same: true,
                same_until_s: same_until.seconds(),
                differ_by_s: None,
                nodes: Vec::new(),
                other_plan: false,
            },
        }
    }
}

impl RunDifference {
    fn differ(same_until: Time, by: Time, nodes: Vec<String>) -> RunDifference {
        let same_until_s = same_until.seconds();
        let differ_by_s = Some(by.seconds());
        RunDifference { same: false, same_until_s, differ_by_s, nodes, other_plan: false }
    }

    /// Compares two run folders.
    ///
    /// # Errors
    /// If one of them has no checkpoints.
    pub fn between(a: &Folder, b: &Folder) -> Result<RunDifference, RunError> {
        let difference = Checkpoints::read(a)?.compare(&Checkpoints::read(b)?);
        let inputs = |folder: &Folder| {
            let record: Option<RunRecord> = folder.read_json("run.json");
            (record.map(|record| record.seed), std::fs::read(folder.file("plan.toml")).ok())
        };
        Ok(RunDifference { other_plan: inputs(a) != inputs(b), ..difference })
    }
}

impl fmt::Display for RunDifference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let until = self.same_until_s;
        let Some(by) = self.differ_by_s else {
            return write!(f, "the same: every node did the same at the same times, for {until:.3} s");
        };
        let who = if self.nodes.is_empty() {
            "one run went on".to_string()
        } else {
            format!("first {}", self.nodes.join(", "))
        };
        write!(f, "they differ: {who}, between {until:.3} s and {by:.3} s")?;
        if self.other_plan { f.write_str(" (their plans or seeds are not the same)") } else { Ok(()) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> Checkpoints {
        Checkpoints::parse(text).expect("a trail")
    }

    #[test]
    fn the_first_difference_is_found_at_its_node() {
        let a = parse("1000000 n1 n2 clients\n1 0a 0b 0c\n2 1a 1b 0c\n4 2a 2b 0c\n");
        assert!(a.compare(&a).same);
        let b = parse("1000000 n1 n2 clients\n1 0a 0b 0c\n2 1a 1f 0c\n4 2f 2f 0c\n");
        assert_eq!(a.compare(&b).to_string(), "they differ: first n2, between 0.001 s and 0.003 s");
        let busy = parse("1000000 n1 n2 clients\n1 0a 0b 0c\n2 1a 1b 0c\n3 2f 1b 0c\n4 3f 2b 0c\n");
        assert_eq!(a.compare(&busy).to_string(), "they differ: first n1, between 0.002 s and 0.004 s");
        let long = parse("2000000 n1 n2 clients\n0 0a 0b 0c\n1 1a 1b 0c\n2 2a 2b 0c\n3 3a 3b 0c\n");
        assert_eq!(a.compare(&long).to_string(), "they differ: one run went on, between 0.004 s and 0.008 s");
    }

    #[test]
    fn a_damaged_file_is_rejected() {
        for text in ["", "0 n1\n", "x n1\n", "5 n1\n1 zz\n", "5 n1\n1 0a 0b\n", "5 n1\n99999999999999999999 0a\n"] {
            assert_eq!(Checkpoints::parse(text), None, "{text:?}");
        }
    }

    #[test]
    fn the_longest_interval_does_not_overflow() {
        let longest = parse(&format!("{} n1\n1 0a\n", u64::MAX));
        assert!(longest.compare(&longest).same);
    }
}
