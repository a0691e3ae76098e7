//! Writes and reads `NNN.responses`, which quotes what servers answered to the operations of one
//! recorder. A line has the process, the time of sending in nanoseconds and the text, between tabs.
//! Only explanations use it, so errors are ignored.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{BufWriter, Write};
use std::path::{Path, PathBuf};

use base::Time;

const EXTENSION: &str = "responses";
/// Later responses are not kept.
const MAX_BYTES: usize = 8 << 20;

/// The file is created on the first write.
#[derive(Debug)]
pub(crate) struct ResponseWriter {
    path: PathBuf,
    file: Option<BufWriter<File>>,
    bytes: usize,
}

impl ResponseWriter {
    pub(crate) fn new(dir: &Path, writer: u16) -> ResponseWriter {
        ResponseWriter { path: dir.join(format!("{writer:03}.{EXTENSION}")), file: None, bytes: 0 }
    }

    pub(crate) fn put(&mut self, process: u32, sent: Time, text: &str) {
        if self.bytes == 0 {
            self.file = File::create(&self.path).ok().map(BufWriter::new);
        }
        let line = format!("{process}\t{}\t{text}\n", sent.nanos());
        self.bytes += line.len();
        if let Some(file) = self.file.as_mut().filter(|_| self.bytes <= MAX_BYTES) {
            let _ = file.write_all(line.as_bytes());
        }
    }
}

/// The responses to the operations that were sent at these times, by time and process. `dir` is a
/// run's `history` folder.
pub fn read(dir: &Path, times: &[Time]) -> BTreeMap<(Time, String), String> {
    let paths = std::fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.path());
    let mut found = BTreeMap::new();
    for path in paths.filter(|path| path.extension().is_some_and(|it| it == EXTENSION)) {
        let parse = |line: &str| {
            let (process, rest) = line.split_once('\t')?;
            let (sent, text) = rest.split_once('\t')?;
            let sent = Some(Time(sent.parse().ok()?)).filter(|sent| times.contains(sent))?;
            Some(((sent, process.to_string()), text.to_string()))
        };
        found.extend(String::from_utf8_lossy(&std::fs::read(path).unwrap_or_default()).lines().filter_map(parse));
    }
    found
}
