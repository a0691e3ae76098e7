//! Condenses a transcript for reading: repeated timer lines are folded into one, and the middle of
//! a very long transcript is cut.

use std::fmt::Write;

use crate::trace::TranscriptLine;

/// The maximum length of a condensed transcript.
pub const MAX_CONDENSED_LINES: usize = 300;

/// Folds repeated timer lines, such as those of libraries that count ticks, and then cuts out the
/// middle so that at most [`MAX_CONDENSED_LINES`] lines remain.
pub fn condense(lines: Vec<TranscriptLine>) -> Vec<TranscriptLine> {
    let mut condensed: Vec<TranscriptLine> = Vec::new();
    let mut lines = lines.into_iter().peekable();
    while let Some(line) = lines.next() {
        let mut ticks = vec![line];
        while parse_timer_line(&ticks[0].text).is_some()
            && let Some(next) = lines.next_if(|next| parse_timer_line(&next.text).is_some())
        {
            ticks.push(next);
        }
        condensed.extend(fold(ticks));
    }
    shorten(condensed)
}

/// Parses a "timer fires" line into the participant and the timer.
fn parse_timer_line(text: &str) -> Option<(&str, &str)> {
    let (who, timer) = text.strip_suffix(" fires")?.split_once(": timer ")?;
    (!who.contains(' ') && !timer.contains(' ')).then_some((who, timer))
}

/// Folds consecutive timer lines into one if any timer repeats.
fn fold(ticks: Vec<TranscriptLine>) -> Vec<TranscriptLine> {
    let mut counts: Vec<(&str, &str, u32)> = Vec::new();
    for (who, timer) in ticks.iter().filter_map(|line| parse_timer_line(&line.text)) {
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
    vec![TranscriptLine { at: first.at, text }]
}

/// Keeps the beginning (the setup) and the end (the failure).
fn shorten(mut lines: Vec<TranscriptLine>) -> Vec<TranscriptLine> {
    if lines.len() <= MAX_CONDENSED_LINES {
        return lines;
    }
    let hidden = lines.len() - MAX_CONDENSED_LINES + 1;
    let first = MAX_CONDENSED_LINES / 4;
    let at = lines[first].at;
    let gap = TranscriptLine { at, text: format!("... {hidden} lines more ...") };
    lines.splice(first..first + hidden, [gap]);
    lines
}

#[cfg(test)]
mod tests {
    use base::Time;
    use expect_test::expect;

    use super::*;

    fn lines(texts: &[&str]) -> Vec<TranscriptLine> {
        (1..).zip(texts).map(|(ms, text)| TranscriptLine { at: Time(ms * 1_000_000), text: text.to_string() }).collect()
    }

    #[test]
    fn repeated_timers_are_folded_into_one_line() {
        let tick = |node| format!("n{node}: timer 0 fires");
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
