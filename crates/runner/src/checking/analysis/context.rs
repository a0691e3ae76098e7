//! Describes the context of a counterexample: which nodes got its operations, what they answered,
//! and which faults were in force. That often explains the anomaly.

use base::Time;
use history::event::Event;

use crate::run_folder::folder::Folder;
use crate::run_folder::record::FaultRecord;

/// A longer list of faults explains nothing.
const MAX_FAULTS: usize = 3;
/// A fault still counts for this long after its end, because data loss shows after the restart.
const AFTERMATH_NS: u64 = 2_000_000_000;

/// A sentence about the faults that were in force between the first and the last of these times (in
/// nanoseconds of the run) or shortly before. `None` if there were none, or too many.
pub(crate) fn faults(faults: &[FaultRecord], times: impl IntoIterator<Item = u64> + Clone) -> Option<String> {
    let first = times.clone().into_iter().min()?;
    let last = times.into_iter().max()?;
    let active = faults.iter().filter(|fault| fault.start_ns <= last && fault.end_ns + AFTERMATH_NS >= first);
    let mut active = Vec::from_iter(active);
    // They are recorded in the order of their heals.
    active.sort_by_key(|fault| fault.start_ns);
    let described: Vec<String> = active
        .into_iter()
        .map(|fault| {
            let [start, end] = [fault.start_ns, fault.end_ns].map(|at| Time(at).seconds());
            // `kill leader` does not say which node that was.
            let hit = fault.nodes.join(", ");
            let hit = if hit.is_empty() || fault.target == hit { String::new() } else { hit + ", " };
            format!("{} ({hit}{start:.1} s to {end:.1} s)", fault.text)
        })
        .collect();
    (1..=MAX_FAULTS).contains(&described.len()).then(|| format!("Around that time: {}.", described.join("; ")))
}

/// A longer list of nodes explains nothing.
const MAX_NODES: usize = 4;

/// Names the nodes that got these invocations, if they are few: `p21 sent to n3, p59 sent to n1`.
pub(crate) fn nodes<'a>(invocations: impl Iterator<Item = Event<'a>>) -> Option<String> {
    let describe = |invoke: Event<'a>| {
        let node = invoke.extra().get("node")?.word()?.to_string();
        Some(format!("p{} sent to {node}", invoke.process()?))
    };
    let mut described: Vec<String> = invocations.filter_map(describe).collect();
    described.dedup();
    (1..=MAX_NODES).contains(&described.len()).then(|| format!("{}.", described.join(", ")))
}

/// A longer list of responses explains nothing.
const MAX_RESPONSES: usize = 8;

/// Quotes what the servers answered to these operations, given by their time of sending and process.
pub(crate) fn responses(folder: &Folder, operations: impl Iterator<Item = (Time, String)>) -> Option<String> {
    let operations = Vec::from_iter(operations.take(MAX_RESPONSES));
    let kept = history::responses::read(&folder.file("history"), &Vec::from_iter(operations.iter().map(|it| it.0)));
    let describe = |key @ (sent, process): &(Time, String)| Some(format!("p{process} at {sent}: {}", kept.get(key)?));
    let described: Vec<String> = operations.iter().filter_map(describe).collect();
    (!described.is_empty()).then(|| format!("The responses: {}.", described.join("; ")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fault_between_write_and_read_is_described() {
        let fault = |text: &str, start: u64, end: u64| FaultRecord {
            text: text.into(),
            target: text.rsplit(' ').next().unwrap().into(),
            nodes: vec!["n1".into()],
            start_ns: start * 1_000_000_000,
            end_ns: end * 1_000_000_000,
            ..FaultRecord::default()
        };
        let faults = [fault("kill n1", 3, 4), fault("pause leader", 8, 9)];
        let described = |first: u64, last: u64| super::faults(&faults, [last * 1_000_000_000, first * 1_000_000_000]);
        assert_eq!(described(1, 5).as_deref(), Some("Around that time: kill n1 (3.0 s to 4.0 s)."));
        assert_eq!(described(5, 7), described(1, 5), "it is just over");
        assert_eq!(described(7, 7), None);
        assert_eq!(described(8, 8).as_deref(), Some("Around that time: pause leader (n1, 8.0 s to 9.0 s)."));
        let by_heal = [fault("kill n1", 3, 4), fault("loss n1", 1, 5)];
        let expected = "Around that time: loss n1 (1.0 s to 5.0 s); kill n1 (3.0 s to 4.0 s).";
        assert_eq!(super::faults(&by_heal, [3_500_000_000]).as_deref(), Some(expected));
    }
}
