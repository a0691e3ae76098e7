//! Finds the log lines that name what a counterexample has lost or repeated: a job, an order or a key.

use base::Time;
use report::EvidenceLine;

use super::StoredRun;
use crate::run_folder::node_text::excerpt;
use crate::run_folder::output_line::OutputLine;

const MAX_LINES: usize = 4;
/// A number in more lines than this also means something else there.
const MAX_MENTIONS: usize = 12;
/// Of a long counterexample, only the first writes are looked for.
const MAX_WRITES: usize = 4;

/// A number that a write has sent, as its key or its value.
struct WrittenNumber {
    text: String,
    sent: Time,
}

impl StoredRun {
    pub(super) fn log_mentions(&self, anomaly: &check::Anomaly) -> Vec<EvidenceLine> {
        if !self.plan.checks.shows_logs {
            return Vec::new();
        }
        let mut lines: Vec<OutputLine> = self.folder.read_lines(OutputLine::FILE);
        OutputLine::remove_logs_with_keys(&mut lines);
        let mut found = Vec::new();
        for number in self.written_numbers(&anomaly.indices).into_iter().take(2 * MAX_WRITES) {
            let mentions =
                Vec::from_iter(lines.iter().filter(|line| !line.is_restart && has_number(&line.text, &number.text)));
            if mentions.len() <= MAX_MENTIONS && mentions.iter().all(|line| Time(line.at_ns) >= number.sent) {
                found.extend(mentions);
            }
        }
        found.sort_by_key(|line| line.at_ns);
        found.dedup_by_key(|line| &line.text);
        let last = &found[found.len().saturating_sub(MAX_LINES)..];
        last.iter().map(|line| EvidenceLine::log(&line.node, excerpt(&line.text))).collect()
    }

    fn written_numbers(&self, indices: &[u32]) -> Vec<WrittenNumber> {
        let indices = indices.iter().map(|index| *index as usize);
        if self.uses_registers() {
            let operations =
                indices.filter(|index| *index < self.history.len()).map(|index| self.history.operations.get(index));
            let numbers = |write: history::Operation| {
                let texts = [write.request.argument.to_string(), self.history.key_name(write.request.key).to_string()];
                texts.map(|text| WrittenNumber { text, sent: write.sent })
            };
            return operations.filter(|it| it.request.function.is_mutation()).flat_map(numbers).collect();
        }
        let Some(operations) = self.events().ok().and_then(|events| events.operations().ok()) else {
            return Vec::new();
        };
        let invocations = indices.filter(|index| *index < operations.len()).map(|index| operations.get(index).invoke);
        let writes = invocations.filter(|invoke| !invoke.value().is_nil());
        writes.map(|it| WrittenNumber { text: it.value().to_string(), sent: Time(it.time().unwrap_or(0)) }).collect()
    }
}

/// Whether the number stands by itself, and is no part of a time, an address or a word.
fn has_number(line: &str, number: &str) -> bool {
    fn continues(mut next: impl Iterator<Item = char>) -> bool {
        match next.next() {
            Some('.' | ':' | '-' | '/' | ',') => next.next().is_some_and(|c| c.is_ascii_digit()),
            neighbour => neighbour.is_some_and(char::is_alphanumeric),
        }
    }
    line.match_indices(number).any(|(at, _)| {
        let before = &line[..at];
        !before.ends_with("line ") && !continues(before.chars().rev()) && !continues(line[at + number.len()..].chars())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_number_counts_only_if_it_stands_by_itself() {
        assert!(["job 17 failed", "charge(17)", "order-17.", "id=17"].iter().all(|line| has_number(line, "17")));
        assert!(!["12:17:03", "10.0.0.17", "170", "17ms", "a.py, line 17"].iter().any(|line| has_number(line, "17")));
    }
}
