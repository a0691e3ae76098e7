//! Condenses a transcript for reading: repeated timer lines are folded into one, and the middle of
//! a very long transcript is cut.

use std::fmt::Write;

use crate::trace::{LineKind, TranscriptLine};

/// The maximum length of a condensed transcript.
pub const MAX_CONDENSED_LINES: usize = 300;

/// Folds repeated timer lines, such as those of libraries that count ticks, and then cuts out the
/// middle so that at most [`MAX_CONDENSED_LINES`] lines remain.
pub fn condense(lines: Vec<TranscriptLine>) -> Vec<TranscriptLine> {
    let mut condensed: Vec<TranscriptLine> = Vec::new();
    let mut lines = lines.into_iter().peekable();
    while let Some(line) = lines.next() {
        let mut ticks = vec![line];
        while fired_timer(&ticks[0]).is_some()
            && let Some(next) = lines.next_if(|next| fired_timer(next).is_some())
        {
            ticks.push(next);
        }
        condensed.extend(fold(ticks));
    }
    shorten(condensed)
}

/// The participant and its timer.
fn fired_timer(line: &TranscriptLine) -> Option<(&str, &str)> {
    let LineKind::Timer { participant, timer } = &line.kind else { return None };
    Some((participant, timer))
}

/// Folds consecutive timer lines into one if any timer repeats.
fn fold(ticks: Vec<TranscriptLine>) -> Vec<TranscriptLine> {
    let mut counts: Vec<(&str, &str, u32)> = Vec::new();
    for (who, timer) in ticks.iter().filter_map(fired_timer) {
        match counts.iter_mut().find(|(name, label, _)| (*name, *label) == (who, timer)) {
            Some((.., count)) => *count += 1,
            None => counts.push((who, timer, 1)),
        }
    }
    let ([first, .., last], true) = (&ticks[..], counts.len() < ticks.len()) else { return ticks };
    let mut text = String::new();
    for (who, timer, times) in counts {
        let separator = if text.is_empty() { "" } else { ", " };
        let times = if times == 1 { String::new() } else { format!(" {times} times") };
        let _ = write!(text, "{separator}{who}: timer {timer} fires{times}");
    }
    let _ = write!(text, "; the last at {:.3}", last.at.0 as f64 / 1e6);
    vec![TranscriptLine::new(first.at, text)]
}

/// Keeps the beginning (the setup) and the end (the failure).
fn shorten(mut lines: Vec<TranscriptLine>) -> Vec<TranscriptLine> {
    if lines.len() <= MAX_CONDENSED_LINES {
        return lines;
    }
    let hidden = lines.len() - MAX_CONDENSED_LINES + 1;
    let first = MAX_CONDENSED_LINES / 4;
    let at = lines[first].at;
    let gap = TranscriptLine::new(at, format!("... {hidden} lines more ..."));
    lines.splice(first..first + hidden, [gap]);
    lines
}

#[cfg(test)]
mod tests {
    use base::Time;
    use expect_test::expect;

    use super::*;

    fn lines(texts: &[&str]) -> Vec<TranscriptLine> {
        let line = |(ms, text): (u64, &&str)| match text.strip_prefix("timer of ") {
            Some(node) => TranscriptLine::from_timer(Time(ms * 1_000_000), node.into(), "0".into()),
            None => TranscriptLine::new(Time(ms * 1_000_000), text.to_string()),
        };
        (1..).zip(texts).map(line).collect()
    }

    #[test]
    fn repeated_timers_are_folded_into_one_line() {
        let tick = |node| format!("timer of n{node}");
        let n1 = tick(1);
        let n2 = tick(2);
        let condensed =
            condense(lines(&[&n1, &n2, &n1, &n1, "n1 → n2  vote", &n2, &n1, "n1: follower → leader, epoch 1"]));
        let condensed: Vec<String> = condensed.iter().map(|line| line.to_string().trim_start().to_owned()).collect();
        expect![[r#"
                 1.000  n1: timer 0 fires 3 times, n2: timer 0 fires; the last at 4.000
                 5.000  n1 → n2  vote
                 6.000  n2: timer 0 fires
                 7.000  n1: timer 0 fires
                 8.000  n1: follower → leader, epoch 1"#]]
        .assert_eq(&condensed.join("\n"));
    }

    #[test]
    fn a_long_transcript_loses_its_middle() {
        let texts: Vec<String> = (0..1000).map(|number| format!("line {number}")).collect();
        let texts: Vec<&str> = texts.iter().map(String::as_str).collect();
        let condensed = condense(lines(&texts));
        assert_eq!((condensed.len(), condensed[75].text.as_str()), (MAX_CONDENSED_LINES, "... 701 lines more ..."));
        assert_eq!((condensed[74].text.as_str(), condensed[76].text.as_str()), ("line 74", "line 776"));
        assert_eq!(condense(lines(&texts[..MAX_CONDENSED_LINES])).len(), MAX_CONDENSED_LINES);
    }
}
