//! The files that hold records. They are named `NNN-SEGM.rec`, by writer and segment number.
//!
//! A segment is a one-page header followed by 64-byte records. Its length is fixed when it is
//! created. Unwritten records are zero, and the first of them marks the end.
//!
//! | offset | width | field of the header, little-endian |
//! | ---: | ---: | --- |
//! | 0 | 8 | magic, `ASSIZE\0\x01` |
//! | 8 | 4 | format version |
//! | 12 | 4 | bytes per record |
//! | 16 | 4 | writer |
//! | 20 | 4 | segment, from 0 |
//! | 24 | 8 | start of the run, ns since 1970 (UTC) |
//! | 32 | 8 | bound of the clock's offset from the run's own, ns |
//! | 40 | 4 | length of the clock domain's name |
//! | 44 | ... | the clock domain's name, UTF-8 |

use std::fs::{File, OpenOptions};
use std::io::{self, Read};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use memmap2::{MmapOptions, MmapRaw};
use rustix::fs::FallocateFlags;

use crate::error::OpenError;
use crate::operation::Operation;
use crate::record::{self, BodyOffsets};

/// Bytes before the first record: a page, so that records are aligned in memory as in the file.
pub const HEADER_SIZE: usize = 4096;

/// The newest format that this code reads and the one it writes.
pub const FORMAT: u32 = 1;

const MAGIC: &[u8; 8] = b"ASSIZE\0\x01";
const MAX_CLOCK_NAME_BYTES: usize = 256;

/// The clock that a segment's times come from, so that histories of several machines can be merged.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClockDomain {
    /// Segments of one name share a clock: their times compare exactly.
    pub name: String,
    /// How far this clock may be from the run's own; zero for the machine that leads the run.
    pub offset_bound: Duration,
    /// Start of the run: nanoseconds since 1970 (UTC). Times in records count from here.
    pub epoch_unix_ns: u64,
}

impl Default for ClockDomain {
    fn default() -> Self {
        ClockDomain { name: "local".to_string(), offset_bound: Duration::ZERO, epoch_unix_ns: 0 }
    }
}

/// The header of a segment file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Header {
    /// The writer's number.
    pub writer: u16,
    /// Its index among the writer's segments, from 0.
    pub segment: u32,
    /// The clock that its times come from.
    pub clock: ClockDomain,
}

impl Header {
    /// The name of the file.
    pub fn file_name(&self) -> String {
        format!("{:03}-{:04}.rec", self.writer, self.segment)
    }

    fn encode(&self) -> Vec<u8> {
        let mut name = self.clock.name.clone();
        while name.len() > MAX_CLOCK_NAME_BYTES {
            name.pop();
        }
        let mut bytes = Vec::with_capacity(HEADER_SIZE);
        bytes.extend_from_slice(MAGIC);
        for word in [FORMAT, record::SIZE as u32, u32::from(self.writer), self.segment] {
            bytes.extend_from_slice(&word.to_le_bytes());
        }
        bytes.extend_from_slice(&self.clock.epoch_unix_ns.to_le_bytes());
        let bound = u64::try_from(self.clock.offset_bound.as_nanos()).unwrap_or(u64::MAX);
        bytes.extend_from_slice(&bound.to_le_bytes());
        bytes.extend_from_slice(&(name.len() as u32).to_le_bytes());
        bytes.extend_from_slice(name.as_bytes());
        bytes.resize(HEADER_SIZE, 0);
        bytes
    }

    fn decode(bytes: &[u8]) -> Result<Header, (usize, String)> {
        let u32_at = |at: usize| u32::from_le_bytes(bytes[at..at + 4].try_into().expect("four bytes"));
        let u64_at = |at: usize| u64::from_le_bytes(bytes[at..at + 8].try_into().expect("eight bytes"));
        if &bytes[..8] != MAGIC {
            return Err((0, "expected the magic of a record segment".to_string()));
        }
        if u32_at(8) == 0 || u32_at(8) > FORMAT {
            return Err((8, format!("format version {}; this assize reads up to {FORMAT}", u32_at(8))));
        }
        if u32_at(12) as usize != record::SIZE {
            return Err((12, format!("expected records of {} bytes, not {}", record::SIZE, u32_at(12))));
        }
        let length = u32_at(40) as usize;
        if length > MAX_CLOCK_NAME_BYTES {
            return Err((40, format!("expected a name of at most {MAX_CLOCK_NAME_BYTES} bytes, not {length}")));
        }
        let clock = ClockDomain {
            name: String::from_utf8_lossy(&bytes[44..44 + length]).into_owned(),
            offset_bound: Duration::from_nanos(u64_at(32)),
            epoch_unix_ns: u64_at(24),
        };
        Ok(Header { writer: u32_at(16) as u16, segment: u32_at(20), clock })
    }
}

/// A segment that is being written.
#[derive(Debug)]
pub struct Segment {
    /// The file.
    pub path: PathBuf,
    /// Its capacity in records.
    pub capacity: usize,
    map: Arc<MmapRaw>,
}

impl Segment {
    /// Creates the file for `capacity` records. Its blocks are reserved, so that a full disk is an
    /// error here and not a signal at the first store.
    pub fn create(dir: &Path, header: &Header, capacity: usize) -> io::Result<Segment> {
        let path = dir.join(header.file_name());
        let length = HEADER_SIZE + capacity * record::SIZE;
        let file = OpenOptions::new().read(true).write(true).create_new(true).open(&path)?;
        match rustix::fs::fallocate(&file, FallocateFlags::empty(), 0, length as u64) {
            Ok(()) => {}
            Err(rustix::io::Errno::OPNOTSUPP) => file.set_len(length as u64)?,
            Err(error) => return Err(error.into()),
        }
        file.write_all_at(&header.encode(), 0)?;
        let map = MmapOptions::new().len(length).map_raw(&file)?;
        Ok(Segment { path, capacity, map: Arc::new(map) })
    }

    /// The mapping, which is shared with the thread that touches pages in advance.
    pub fn map(&self) -> Arc<MmapRaw> {
        Arc::clone(&self.map)
    }

    /// The address of a record. `index` must be below `capacity`.
    #[inline]
    pub fn record_address(&self, index: usize) -> *mut u8 {
        debug_assert!(index < self.capacity);
        self.map.as_mut_ptr().wrapping_add(HEADER_SIZE + index * record::SIZE)
    }

    /// Truncates the file to its first `used` records.
    pub fn close(self, used: usize) -> io::Result<()> {
        let Segment { path, map, .. } = self;
        drop(map);
        OpenOptions::new().write(true).open(path)?.set_len((HEADER_SIZE + used * record::SIZE) as u64)
    }
}

/// Reads one segment, calling `each` for every record in the order of claims. `None`: the writer
/// died before the header was there, so nothing was claimed.
pub fn read(path: &Path, mut each: impl FnMut(Operation)) -> Result<Option<Header>, OpenError> {
    read_with_bodies(path, |operation, _| each(operation))
}

/// Like [`read`], with each record's body offsets.
pub(crate) fn read_with_bodies(
    path: &Path,
    mut each: impl FnMut(Operation, BodyOffsets),
) -> Result<Option<Header>, OpenError> {
    let Some(mut reader) = SegmentReader::open(path)? else { return Ok(None) };
    while let Some((operation, offsets)) = reader.next_record()? {
        each(operation, offsets);
    }
    Ok(Some(reader.header))
}

/// Reads the records of one segment, in the order of claims.
pub(crate) struct SegmentReader {
    pub(crate) header: Header,
    path: PathBuf,
    file: File,
    /// The offsets of the next record, and of the end of the last whole one.
    at: usize,
    end: usize,
    chunk: Vec<u8>,
    /// How many bytes of `chunk` have been read.
    used: usize,
}

impl SegmentReader {
    const CHUNK_BYTES: usize = 64 << 10;

    /// `None` if the segment has no header yet.
    pub(crate) fn open(path: &Path) -> Result<Option<SegmentReader>, OpenError> {
        let io = |source| OpenError::Io { path: path.to_owned(), source };
        let file = File::open(path).map_err(io)?;
        let length = file.metadata().map_err(io)?.len() as usize;
        if length < HEADER_SIZE {
            return Ok(None);
        }
        let mut header = vec![0; HEADER_SIZE];
        file.read_exact_at(&mut header, 0).map_err(io)?;
        if header[..8] == [0; 8] {
            return Ok(None);
        }
        let header = Header::decode(&header).map_err(|(at, message)| malformed(path, at, message))?;
        let end = length - length % record::SIZE;
        Ok(Some(SegmentReader {
            header,
            path: path.to_owned(),
            file,
            at: HEADER_SIZE,
            end,
            chunk: Vec::new(),
            used: 0,
        }))
    }

    /// The next record; `None` at the end.
    #[inline]
    pub(crate) fn next_record(&mut self) -> Result<Option<(Operation, BodyOffsets)>, OpenError> {
        if self.used == self.chunk.len() {
            self.read_chunk()?;
        }
        let Some(bytes) = self.chunk[self.used..].first_chunk() else { return Ok(None) };
        let operation = record::read(bytes).map_err(|message| malformed(&self.path, self.at, message))?;
        let Some(operation) = operation else { return Ok(None) };
        self.at += record::SIZE;
        self.used += record::SIZE;
        Ok(Some((operation, record::bodies(bytes))))
    }

    fn read_chunk(&mut self) -> Result<(), OpenError> {
        self.chunk.resize(Self::CHUNK_BYTES.min(self.end - self.at), 0);
        self.used = 0;
        let read = self.file.read_exact_at(&mut self.chunk, self.at as u64);
        read.map_err(|source| OpenError::Io { path: self.path.clone(), source })
    }
}

fn malformed(path: &Path, at: usize, message: String) -> OpenError {
    OpenError::Malformed { path: path.to_owned(), line: 0, column: at, message }
}

/// Visits the first records of a segment, until `visit` returns false.
pub(crate) fn read_first(path: &Path, mut visit: impl FnMut(&Operation) -> bool) -> Result<(), OpenError> {
    let io = |source| OpenError::Io { path: path.to_owned(), source };
    let mut bytes = Vec::new();
    let length = (HEADER_SIZE + 4096 * record::SIZE) as u64;
    File::open(path).and_then(|file| file.take(length).read_to_end(&mut bytes)).map_err(io)?;
    for bytes in bytes.get(HEADER_SIZE..).unwrap_or(&[]).chunks_exact(record::SIZE) {
        // An unreadable record is reported later, when the whole segment is read.
        let Ok(Some(operation)) = record::read(bytes.try_into().expect("a whole record")) else { break };
        if !visit(&operation) {
            break;
        }
    }
    Ok(())
}

/// The segments in a folder, in order.
pub(crate) fn paths(dir: &Path) -> Result<Vec<PathBuf>, OpenError> {
    let io = |source| OpenError::Io { path: dir.to_owned(), source };
    let mut paths = Vec::new();
    for entry in std::fs::read_dir(dir).map_err(io)? {
        let path = entry.map_err(io)?.path();
        if path.extension().is_some_and(|extension| extension == "rec") {
            paths.push(path);
        }
    }
    if paths.is_empty() {
        let message = "the folder holds no segment of records (`NNN-NNNN.rec`)".to_string();
        return Err(OpenError::Unrecognised { path: dir.to_owned(), message });
    }
    // The number of a segment may outgrow its four digits.
    paths.sort_by_cached_key(|path| {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        (name.split('-').next().map(String::from), name.len(), name.to_string())
    });
    Ok(paths)
}

/// Whether the bytes start with a segment's magic.
pub fn has_magic(start: &[u8]) -> bool {
    start.starts_with(MAGIC)
}
