//! Reads and quotes the text that nodes and commands write, which may be of any size and content.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Read};
use std::path::Path;

const MAX_CHARACTERS: usize = 600;
/// How much of a line is quoted in a sentence.
const MAX_SHOWN_CHARACTERS: usize = 160;
/// The words by which programs mark a problem in their logs, the gravest first.
const ERROR_WORDS: [&str; 4] = ["error", "fail", "exception", "warn"];
/// How far back a repeated line is looked for.
pub(crate) const RECENT_LINES: usize = 200;

/// The start of a text from a node, without secrets and control characters.
pub(crate) fn excerpt(text: &str) -> String {
    plan::secret::redact(text).replace('\t', "  ").chars().take(MAX_CHARACTERS).map(base::escape::printable).collect()
}

/// Like [`excerpt`], but leaves out the middle: the error of a command has its variables and its
/// script first, and the reason last.
pub(crate) fn error_excerpt(error: &str) -> String {
    const HEAD_CHARACTERS: usize = MAX_CHARACTERS / 4;
    const GAP: &str = " ... ";
    let mut characters = Vec::from_iter(plan::secret::redact(error).trim().replace('\n', ": ").chars());
    if characters.len() > MAX_CHARACTERS {
        let excess = characters.len() + GAP.len() - MAX_CHARACTERS;
        characters.splice(HEAD_CHARACTERS..HEAD_CHARACTERS + excess, GAP.chars());
    }
    characters.into_iter().map(base::escape::printable).collect()
}

/// The lines of a file, in constant memory: one that is too long comes in pieces.
pub(crate) fn lines(file: &Path) -> io::Result<impl Iterator<Item = String> + use<>> {
    const MAX_LINE_BYTES: u64 = 16 << 20;
    let mut reader = BufReader::new(File::open(file)?);
    let mut line = Vec::new();
    Ok(std::iter::from_fn(move || {
        line.clear();
        let length = reader.by_ref().take(MAX_LINE_BYTES).read_until(b'\n', &mut line).ok()?;
        (length > 0).then(|| String::from_utf8_lossy(&line).trim_end_matches(['\r', '\n']).to_string())
    }))
}

/// The line that the end of a log keeps repeating, apart from its numbers. Of several that come in turn, one that
/// tells of an error is preferred.
pub(crate) fn repeated_line(lines: &[String]) -> Option<String> {
    const MIN_REPEATS: usize = 10;
    /// It must be among so many last lines.
    const MAX_PERIOD: usize = 12;
    let recent = lines.iter().rev().take(RECENT_LINES).filter(|line| !line.trim().is_empty());
    let mut counts = BTreeMap::<String, usize>::new();
    recent.clone().for_each(|line| *counts.entry(report::signature::without_numbers(line)).or_default() += 1);
    let is_repeated = |line: &&String| counts[&report::signature::without_numbers(line)] >= MIN_REPEATS;
    let rank = |line: &&String| ERROR_WORDS.iter().take_while(|word| !line.to_lowercase().contains(*word)).count();
    let line = recent.take(MAX_PERIOD).filter(is_repeated).min_by_key(rank)?;
    Some(base::text::shortened(&excerpt(line.trim()), MAX_SHOWN_CHARACTERS))
}

/// The last line that tells of an error, unless it is a frame of a stack.
pub(crate) fn last_error(lines: &[String]) -> Option<String> {
    let is_error = |line: &&String| ERROR_WORDS.iter().any(|word| line.to_lowercase().contains(word));
    let line = lines.iter().filter(|line| !line.starts_with(char::is_whitespace)).rfind(is_error)?;
    Some(base::text::shortened(&excerpt(line), MAX_SHOWN_CHARACTERS))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_line_that_still_comes_is_repeated() {
        let round = |index: u32| [format!("failed to find entry {index}"), format!("snapshot {index} is installed")];
        let mut lines = Vec::from_iter((0..30).flat_map(round));
        assert_eq!(repeated_line(&lines).unwrap(), "failed to find entry 29");
        assert_eq!(repeated_line(&lines[..10]), None);
        lines.extend(('a'..='z').map(|letter| format!("step {letter}")));
        assert_eq!(repeated_line(&lines), None);
    }
}
