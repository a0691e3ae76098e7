//! The functions of a job, and the three built-in programs. Records are lines: a key, a tab and a
//! value.

use std::collections::HashMap;
use std::io::Write;

/// What a job computes. Each function takes lines and returns lines, or the reason why it failed.
pub trait Functions {
    /// Turns a split of the named file into records.
    fn map(&self, file: &str, split: &[u8]) -> Result<Vec<u8>, String>;

    /// Shortens a sorted partition of one map task. It must not change what `reduce` returns.
    fn combine(&self, sorted: Vec<u8>) -> Result<Vec<u8>, String> {
        Ok(sorted)
    }

    /// Turns the sorted records of a partition into output.
    fn reduce(&self, sorted: Vec<u8>) -> Result<Vec<u8>, String>;

    /// The key of a record.
    fn key<'a>(&self, record: &'a [u8]) -> &'a [u8] {
        key_and_value(record).0
    }

    /// The reduce task that gets a key.
    fn partition(&self, key: &[u8], reduces: usize) -> usize {
        hash_partition(key, reduces)
    }
}

/// A built-in program. Words are separated by ASCII white space.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Program {
    /// Each word, and how often it occurs.
    WordCount,
    /// Each word, and the files in which it occurs.
    InvertedIndex,
    /// All lines, ordered by their bytes across the parts of the output.
    Sort,
}

impl Program {
    pub(crate) const ALL: [(&str, Program); 3] =
        [("word-count", Program::WordCount), ("inverted-index", Program::InvertedIndex), ("sort", Program::Sort)];

    pub(crate) fn parse(text: &str) -> Result<Program, String> {
        let known = Program::ALL.iter().find(|(name, _)| *name == text).map(|(_, program)| *program);
        known.ok_or_else(|| format!("there is no program `{text}`; write `word-count`, `inverted-index` or `sort`"))
    }
}

impl Functions for Program {
    /// Combines words in a hash table as it goes, which is much cheaper than sorting them all.
    fn map(&self, file: &str, split: &[u8]) -> Result<Vec<u8>, String> {
        if *self == Program::Sort {
            return Ok(split.to_vec());
        }
        // The order of the table does not matter: the records are sorted next.
        let mut counts: HashMap<&[u8], u64> = HashMap::new();
        for word in split.split(u8::is_ascii_whitespace).filter(|word| !word.is_empty()) {
            *counts.entry(word).or_default() += 1;
        }
        let mut records = Vec::new();
        for (word, count) in counts {
            match self {
                Program::WordCount => emit(&mut records, word, count),
                _ => emit(&mut records, word, file.escape_debug()),
            }
        }
        Ok(records)
    }

    fn reduce(&self, sorted: Vec<u8>) -> Result<Vec<u8>, String> {
        if *self == Program::Sort {
            return Ok(sorted);
        }
        let records: Vec<_> = lines(&sorted).map(key_and_value).collect();
        let mut output = Vec::new();
        for group in records.chunk_by(|one, next| one.0 == next.0) {
            let values = group.iter().map(|(_, value)| String::from_utf8_lossy(value));
            if *self == Program::WordCount {
                let sum: Result<u64, _> = values.map(|count| count.parse::<u64>()).sum();
                // A record that a planted bug has torn must show in the output.
                emit(&mut output, group[0].0, sum.map_or("?".into(), |sum| sum.to_string()));
            } else {
                let mut files: Vec<_> = values.collect();
                files.dedup();
                emit(&mut output, group[0].0, files.join(","));
            }
        }
        Ok(output)
    }

    fn key<'a>(&self, record: &'a [u8]) -> &'a [u8] {
        if *self == Program::Sort { record } else { key_and_value(record).0 }
    }

    /// A sort needs ranges of keys. The ranges are balanced for lowercase first letters.
    fn partition(&self, key: &[u8], reduces: usize) -> usize {
        if *self != Program::Sort {
            return hash_partition(key, reduces);
        }
        let letter = key.first().map_or(0, |byte| byte.clamp(&b'a', &b'z') - b'a');
        usize::from(letter) * reduces / 26
    }
}

/// The lines of a text, without their line feeds. The last may lack one.
pub(crate) fn lines(text: &[u8]) -> impl Iterator<Item = &[u8]> {
    text.split_inclusive(|byte| *byte == b'\n').map(|line| line.strip_suffix(b"\n").unwrap_or(line))
}

fn key_and_value(record: &[u8]) -> (&[u8], &[u8]) {
    record.iter().position(|byte| *byte == b'\t').map_or((record, &[]), |tab| (&record[..tab], &record[tab + 1..]))
}

fn hash_partition(key: &[u8], reduces: usize) -> usize {
    (key.iter().fold(0, |hash, byte| base::mix(hash, u64::from(*byte))) % reduces as u64) as usize
}

fn emit(records: &mut Vec<u8>, key: &[u8], value: impl std::fmt::Display) {
    records.extend_from_slice(key);
    writeln!(records, "\t{value}").expect("a vector takes every write");
}
