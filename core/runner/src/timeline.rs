//! One timeline of a failure in virtual time: what clients did, what faults did, who led, and what
//! every node wrote to its log meanwhile.

use base::Time;
use check::explain::deed;
use history::Operation;
use report::{Moment, MomentKind};
use serde::{Deserialize, Serialize};

use crate::folder::Folder;
use crate::record::{FaultRecord, LeaderRecord};

/// A line that a program wrote, and when. Backends that know the time keep these for the timeline.
#[derive(Serialize, Deserialize)]
pub struct OutputLine {
    at_ns: u64,
    node: String,
    text: String,
}

impl OutputLine {
    /// The file of the run folder that has these lines.
    pub const FILE: &str = "said.jsonl";

    /// A line of this node, without secrets.
    pub fn new(at: Time, node: String, text: &str) -> OutputLine {
        OutputLine { at_ns: at.0, node, text: plan::secret::redact(text) }
    }
}

/// How much is shown before the first and after the last moment that matters.
const AROUND: u64 = 500_000_000;
/// Most lines of logs that are shown. Those nearest to an operation stay.
const LINES: usize = 200;
/// Longer lines are cut.
const WIDTH: usize = 400;

/// The timeline around these operations; empty if the run did not keep when programs wrote what.
pub fn around(
    folder: &Folder,
    operations: &[Operation],
    faults: &[FaultRecord],
    leaders: &[LeaderRecord],
) -> Vec<Moment> {
    let answered = |operation: &Operation| Some(operation.done.0).filter(|_| operation.done != Time::MAX);
    let mut marks: Vec<u64> =
        operations.iter().flat_map(|operation| [Some(operation.sent.0), answered(operation)]).flatten().collect();
    marks.sort_unstable();
    let (Some(first), Some(last)) = (marks.first(), marks.last()) else { return Vec::new() };
    let window = first.saturating_sub(AROUND)..=last + AROUND;
    let said: Vec<OutputLine> = folder.read_lines(OutputLine::FILE);
    if said.is_empty() {
        return Vec::new();
    }
    let moment = |at: u64, kind, who: String, text: String| Moment { at: Time(at).seconds(), kind, who, text };
    let mut moments: Vec<(u64, Moment)> = Vec::new();
    for operation in operations {
        let (who, sent) = (operation.process.to_string(), operation.sent.0);
        let asks = format!("asks {}: {}", operation.node, operation.request.function);
        moments.push((sent, moment(sent, MomentKind::Operation, who.clone(), asks)));
        if let Some(done) = answered(operation) {
            moments.push((done, moment(done, MomentKind::Operation, who, deed(operation))));
        }
    }
    for fault in faults {
        for (at, what) in [(fault.start_ns, "begins"), (fault.end_ns, "ends")] {
            moments.push((at, moment(at, MomentKind::Fault, fault.nodes.join(", "), format!("{} {what}", fault.text))));
        }
    }
    for leader in leaders {
        let text = format!("leads, epoch {}", leader.epoch);
        moments.push((leader.at_ns, moment(leader.at_ns, MomentKind::Leader, leader.node.clone(), text)));
    }
    moments.retain(|(at, _)| window.contains(at));
    let mut near: Vec<(u64, OutputLine)> = said
        .into_iter()
        .filter(|said| window.contains(&said.at_ns))
        .map(|said| (marks.iter().map(|mark| mark.abs_diff(said.at_ns)).min().unwrap_or(0), said))
        .collect();
    near.sort_by_key(|(distance, said)| (*distance, said.at_ns));
    near.truncate(LINES);
    for (_, said) in near {
        let text: String = said.text.chars().take(WIDTH).collect();
        moments.push((said.at_ns, moment(said.at_ns, MomentKind::Log, said.node, text)));
    }
    moments.sort_by_key(|(at, moment)| (*at, moment.kind));
    moments.into_iter().map(|(_, moment)| moment).collect()
}
