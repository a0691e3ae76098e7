//! Finds the line numbers of events in their file, so that a report can point to them.

use std::fs::File;
use std::io::Read;

use super::{Format, Import, compressed};

impl Import {
    /// The 1-based line numbers of these byte offsets, in the same order. The result is empty if
    /// the format is not line-based or the file cannot be read again.
    pub fn lines(&self, offsets: &[usize]) -> Vec<usize> {
        if matches!(self.format, Format::DbcopBincode | Format::Records) {
            return Vec::new();
        }
        let text = File::open(&self.path).and_then(compressed::decompress);
        let lines = text.and_then(|text| lines_in(text, offsets)).unwrap_or_default();
        let is_single_line = lines.windows(2).all(|pair| pair[0] == pair[1]);
        if is_single_line && lines.len() > 1 { Vec::new() } else { lines }
    }
}

fn lines_in(mut text: impl Read, offsets: &[usize]) -> std::io::Result<Vec<usize>> {
    let mut order: Vec<usize> = (0..offsets.len()).collect();
    order.sort_unstable_by_key(|i| offsets[*i]);
    let mut order = order.into_iter().peekable();
    let mut lines = vec![0; offsets.len()];
    let mut chunk = vec![0; 1 << 16];
    let mut begin = 0;
    let mut line = 1;
    while order.peek().is_some() {
        let length = text.read(&mut chunk)?;
        if length == 0 {
            return Ok(Vec::new());
        }
        let mut counted = 0;
        while let Some(i) = order.next_if(|i| offsets[*i] < begin + length) {
            let until = offsets[i] - begin;
            line += chunk[counted..until].iter().filter(|byte| **byte == b'\n').count();
            (lines[i], counted) = (line, until);
        }
        line += chunk[counted..length].iter().filter(|byte| **byte == b'\n').count();
        begin += length;
    }
    Ok(lines)
}

#[cfg(test)]
mod tests {
    use super::{Format, Import};

    #[test]
    fn records_have_no_lines() {
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/Cargo.toml").into();
        let mut import =
            Import { events: Default::default(), format: Format::JsonLines, skipped: 0, first_skipped: None, path };
        assert_eq!(import.lines(&[0]), [1]);
        import.format = Format::Records;
        assert!(import.lines(&[0]).is_empty());
    }

    #[test]
    fn bytes_are_found_in_their_lines() {
        let text = b"a\nbc\n\nd";
        assert_eq!(super::lines_in(&text[..], &[6, 0, 3, 2]).unwrap(), [4, 1, 2, 2]);
        let long = vec![b'\n'; 200_000];
        assert_eq!(super::lines_in(&long[..], &[199_999, 65_536, 65_535]).unwrap(), [200_000, 65_537, 65_536]);
        assert!(super::lines_in(&text[..], &[99]).unwrap().is_empty(), "the file is shorter than it was");
    }
}
