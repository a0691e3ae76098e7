//! What stands around a counterexample: which nodes were asked, and what faults did meanwhile. Often
//! that is why.

use base::Time;
use history::event::Event;

use crate::record::FaultRecord;

/// More faults than this explain nothing.
const MOST: usize = 3;
/// What a node lost shows for a while after it is back (ns).
const AFTER: u64 = 2_000_000_000;

/// A sentence about the faults that were in force between the first and the last of these moments
/// (ns of the run), or shortly before, if there were any, and not too many.
pub fn told(faults: &[FaultRecord], moments: impl IntoIterator<Item = u64> + Clone) -> Option<String> {
    let (first, last) = (moments.clone().into_iter().min()?, moments.into_iter().max()?);
    let struck = faults.iter().filter(|fault| fault.start_ns <= last && fault.end_ns + AFTER >= first);
    let told: Vec<String> = struck
        .map(|fault| {
            let [start, end] = [fault.start_ns, fault.end_ns].map(|at| Time(at).seconds());
            // `kill leader` does not say who that was.
            let hit = fault.nodes.join(", ");
            let hit = if hit.is_empty() || fault.text.contains(&hit) { String::new() } else { hit + ", " };
            format!("{} ({hit}{start:.1} s to {end:.1} s)", fault.text)
        })
        .collect();
    (1..=MOST).contains(&told.len()).then(|| format!("Around that time: {}.", told.join("; ")))
}

/// More nodes than this explain nothing.
const ASKED: usize = 4;

/// `p21 asked n3, p59 asked n1`: which nodes got these invocations, if they are few.
pub fn nodes<'a>(invocations: impl Iterator<Item = Event<'a>>) -> Option<String> {
    let asked = |invoke: Event<'a>| {
        let node = invoke.extra().get("node")?.word()?.to_string();
        Some(format!("p{} asked {node}", invoke.process()?))
    };
    let mut told: Vec<String> = invocations.filter_map(asked).collect();
    told.dedup();
    (1..=ASKED).contains(&told.len()).then(|| format!("{}.", told.join(", ")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fault_between_write_and_read_is_told() {
        let fault = |text: &str, start: u64, end: u64| FaultRecord {
            text: text.into(),
            nodes: vec!["n1".into()],
            start_ns: start * 1_000_000_000,
            end_ns: end * 1_000_000_000,
            ..FaultRecord::default()
        };
        let faults = [fault("kill n1", 3, 4), fault("pause leader", 8, 9)];
        let told = |first: u64, last: u64| told(&faults, [last * 1_000_000_000, first * 1_000_000_000]);
        assert_eq!(told(1, 5).as_deref(), Some("Around that time: kill n1 (3.0 s to 4.0 s)."));
        assert_eq!(told(5, 7), told(1, 5), "it is just over");
        assert_eq!(told(7, 7), None);
        assert_eq!(told(8, 8).as_deref(), Some("Around that time: pause leader (n1, 8.0 s to 9.0 s)."));
    }
}
