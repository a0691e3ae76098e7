//! Compares two outputs as multisets of lines. It keeps a hash of each distinct line in memory, not
//! the line.

use std::collections::HashMap;
use std::fs::{self, File};
use std::hash::{DefaultHasher, Hasher};
use std::io::{self, BufRead, BufReader, Read};
use std::path::Path;

use base::io_error::at;
use serde::Serialize;

const MAX_RECORD_BYTES: u64 = 64 << 20;
const MAX_EXAMPLES: usize = 3;

/// How an output differs from the baseline's.
#[derive(Debug, Default, PartialEq, Eq, Serialize)]
pub struct Difference {
    /// All records of the output.
    records: u64,
    lost: u64,
    duplicated: u64,
    /// Records that are missing while a new one has their key.
    changed: u64,
    unexpected: u64,
    /// Descriptions of a few differences of each kind.
    pub examples: Vec<String>,
}

/// How often a record occurs in the baseline and in the other output.
#[derive(Default)]
struct Occurrences {
    expected: u64,
    found: u64,
}

/// Compares two files, or two folders of files.
pub fn compare(baseline: &Path, output: &Path) -> io::Result<Difference> {
    let mut counts = HashMap::<u64, Occurrences>::new();
    let mut difference = Difference::default();
    for_each(baseline, &mut |record| counts.entry(hash(record)).or_default().expected += 1)?;
    // A job that reports success and leaves no output has lost all of it.
    let read_output = |visit: &mut dyn FnMut(&[u8])| if output.exists() { for_each(output, visit) } else { Ok(()) };
    read_output(&mut |record| counts.entry(hash(record)).or_default().found += 1)?;
    difference.records = counts.values().map(|count| count.found).sum();
    counts.retain(|_, count| count.expected != count.found);
    if counts.is_empty() {
        return Ok(difference);
    }
    let mut missing: HashMap<u64, Vec<String>> = HashMap::new();
    for_each(baseline, &mut |record| {
        if let Some(count) = counts.get_mut(&hash(record)).filter(|count| count.found < count.expected) {
            count.found += 1;
            missing.entry(hash(key(record))).or_default().push(excerpt(record));
        }
    })?;
    read_output(&mut |record| {
        let Some(count) = counts.get_mut(&hash(record)).filter(|count| count.found > count.expected) else { return };
        count.found -= 1;
        let Difference { duplicated, changed, unexpected, examples, .. } = &mut difference;
        if count.expected > 0 {
            note(duplicated, examples, || format!("`{}` is duplicated.", excerpt(record)));
        } else if let Some(old) = missing.get_mut(&hash(key(record))).and_then(Vec::pop) {
            note(changed, examples, || format!("`{old}` has become `{}`.", excerpt(record)));
        } else {
            note(unexpected, examples, || format!("`{}` is not in the baseline.", excerpt(record)));
        }
    })?;
    let mut lost: Vec<String> = missing.into_values().flatten().collect();
    lost.sort_unstable();
    lost.iter()
        .for_each(|record| note(&mut difference.lost, &mut difference.examples, || format!("`{record}` is lost.")));
    Ok(difference)
}

fn note(count: &mut u64, examples: &mut Vec<String>, describe: impl FnOnce() -> String) {
    *count += 1;
    examples.extend((*count <= MAX_EXAMPLES as u64).then(describe));
}

/// Visits each line of a file, or of the files below a folder. As in Hadoop, names that begin with `_`
/// or `.` are not output.
fn for_each(path: &Path, visit: &mut dyn FnMut(&[u8])) -> io::Result<()> {
    if path.is_dir() {
        let entries = fs::read_dir(path).and_then(Iterator::collect::<io::Result<Vec<_>>>);
        let mut names: Vec<_> = entries.map_err(|error| at(path, error))?.iter().map(fs::DirEntry::file_name).collect();
        names.retain(|name| !name.to_string_lossy().starts_with(['_', '.']));
        names.sort();
        return names.iter().try_for_each(|name| for_each(&path.join(name), visit));
    }
    let mut file = BufReader::new(File::open(path).map_err(|error| at(path, error))?);
    let mut line = Vec::new();
    while file.by_ref().take(MAX_RECORD_BYTES).read_until(b'\n', &mut line)? > 0 {
        if line.contains(&0) || line.len() as u64 == MAX_RECORD_BYTES {
            let message = "it is not text in lines below 64 MiB; let `client.records` print its records";
            return Err(at(path.file_name().map_or(path, Path::new), io::Error::other(message)));
        }
        visit(line.strip_suffix(b"\n").unwrap_or(&line));
        line.clear();
    }
    Ok(())
}

/// The first field of a record: up to a tab, or else a comma, or else a space.
fn key(record: &[u8]) -> &[u8] {
    let end = b"\t, ".iter().find_map(|separator| record.iter().position(|byte| byte == separator));
    &record[..end.unwrap_or(record.len())]
}

fn hash(bytes: &[u8]) -> u64 {
    let mut hasher = DefaultHasher::new();
    hasher.write(bytes);
    hasher.finish()
}

/// The beginning of a line, as text.
pub(crate) fn excerpt(line: &[u8]) -> String {
    const MAX_BYTES: usize = 200;
    let text = String::from_utf8_lossy(&line[..line.len().min(MAX_BYTES)]).replace('\t', " ");
    if line.len() > MAX_BYTES { text + "..." } else { text }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn difference(baseline: &str, files: &[(&str, &str)]) -> io::Result<Difference> {
        let root = tempfile::tempdir()?;
        fs::write(root.path().join("baseline"), baseline)?;
        for (name, text) in files {
            fs::create_dir_all(root.path().join("output"))?;
            fs::write(root.path().join("output").join(name), text)?;
        }
        compare(&root.path().join("baseline"), &root.path().join("output"))
    }

    #[test]
    fn order_parts_and_markers_do_not_matter() {
        let files = [("part-1", "b\na"), ("part-0", "a\n"), ("_SUCCESS", "x"), (".part-0.crc", "\0")];
        assert_eq!(difference("a\na\nb\n", &files).unwrap(), Difference { records: 3, ..Difference::default() });
    }

    #[test]
    fn each_kind_of_difference_is_counted_once() {
        let found = difference("a,1\nb,2\nc,3\nd,4\nd,4\n", &[("part", "a,1\na,1\nb,7\nd,4\ne,5\n")]).unwrap();
        let examples = [
            "`a,1` is duplicated.",
            "`b,2` has become `b,7`.",
            "`e,5` is not in the baseline.",
            "`c,3` is lost.",
            "`d,4` is lost.",
        ];
        let examples = examples.map(String::from).to_vec();
        assert_eq!(found, Difference { records: 5, lost: 2, duplicated: 1, changed: 1, unexpected: 1, examples });
    }

    #[test]
    fn a_missing_output_is_lost_and_a_binary_one_is_refused() {
        assert_eq!(difference("a\nb\n", &[]).unwrap().lost, 2);
        let error = difference("a\n", &[("part.parquet", "PAR1\0")]).unwrap_err();
        assert!(error.to_string().contains("`client.records`"), "{error}");
    }
}
