//! Cuts the user's files into splits. A line belongs to the split in which it begins.

use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Read, Seek, SeekFrom};
use std::ops::Range;
use std::path::{Path, PathBuf};

use mapreduce::task::Split;

/// Heartbeats and orders list the map tasks, which limits their number.
const MAX_SPLITS: usize = 10_000;

/// A range of bytes in a file.
#[derive(Clone, Debug)]
pub(crate) struct FileSplit {
    file: PathBuf,
    range: Range<u64>,
}

/// The splits of a file, or of the files in a folder. As in Hadoop, names that begin with `.` or
/// `_` are left out.
pub(crate) fn splits(input: &str, size: usize) -> Result<Vec<FileSplit>, String> {
    let unreadable = |error| format!("`input`: cannot read `{input}`: {error}; name a text file or a folder of them");
    let mut splits = Vec::new();
    for file in files(Path::new(input)).map_err(unreadable)? {
        let starts = (0..fs::metadata(&file).map_err(unreadable)?.len()).step_by(size).take(MAX_SPLITS + 1);
        splits.extend(starts.map(|start| FileSplit { file: file.clone(), range: start..start + size as u64 }));
    }
    match splits.len() {
        0 => Err(format!("`input`: `{input}` has no text; subfolders are not read")),
        1..=MAX_SPLITS => Ok(splits),
        _ => Err(format!("`input`: `{input}` has more than {MAX_SPLITS} splits; raise `split`, or join small files")),
    }
}

fn files(input: &Path) -> io::Result<Vec<PathBuf>> {
    if !input.is_dir() {
        return Ok(vec![input.into()]);
    }
    let mut files = Vec::new();
    for entry in fs::read_dir(input)? {
        let entry = entry?;
        if entry.path().is_file() && !entry.file_name().to_string_lossy().starts_with(['.', '_']) {
            files.push(entry.path());
        }
    }
    files.sort();
    Ok(files)
}

impl FileSplit {
    pub fn read(&self) -> Result<Split, String> {
        let text = self.lines().map_err(|error| format!("cannot read `{}`: {error}", self.file.display()))?;
        Ok((self.file.file_name().unwrap_or_default().to_string_lossy().into_owned(), text))
    }

    fn lines(&self) -> io::Result<Vec<u8>> {
        let mut file = BufReader::new(File::open(&self.file)?);
        let mut start = self.range.start;
        if start > 0 {
            start = file.seek(SeekFrom::Start(start - 1))? + file.skip_until(b'\n')? as u64;
        }
        let mut text = Vec::new();
        file.by_ref().take(self.range.end.saturating_sub(start)).read_to_end(&mut text)?;
        if text.last().is_some_and(|last| *last != b'\n') {
            file.read_until(b'\n', &mut text)?;
        }
        Ok(text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_line_is_in_one_split_whatever_their_size() {
        let folder = tempfile::tempdir().unwrap();
        let text = "one\n\na much longer line\nx\nno line feed";
        fs::write(folder.path().join("a"), text).unwrap();
        fs::write(folder.path().join("_SUCCESS"), "left out").unwrap();
        for size in 1..=text.len() + 1 {
            let splits = splits(folder.path().to_str().unwrap(), size).unwrap();
            let texts: Vec<Vec<u8>> = splits.iter().map(|split| split.read().unwrap().1).collect();
            assert_eq!(texts.concat(), text.as_bytes(), "{size}");
            assert!(texts.iter().all(|it| it.is_empty() || it.ends_with(b"\n") || it.ends_with(b"feed")), "{size}");
        }
    }
}
