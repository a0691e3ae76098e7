//! Reads files page by page, and finds the pages that a program has changed through a mapping.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::fd::{AsFd, AsRawFd};
use std::os::unix::fs::FileExt;
use std::path::Path;

use rustix::fs::{FallocateFlags, SeekFrom};

/// The unit in which Linux tracks and writes back dirty data. The model keeps this size on every
/// machine.
pub(crate) const PAGE: u64 = 4096;
/// Every byte that a file can have.
pub(crate) const WHOLE_FILE: Range<u64> = 0..i64::MAX as u64;

const ZEROS: [u8; PAGE as usize] = [0; PAGE as usize];
const CHUNK_BYTES: u64 = 64 * PAGE;
/// Shorter runs of zero pages are cheaper to read than to punch out.
const MIN_HOLE_PAGES: u64 = 16;

/// The content of a page. Zeros take no memory.
#[derive(Clone, Default)]
pub(crate) struct Page(Option<Box<[u8]>>);

impl Page {
    fn from_bytes(bytes: &[u8]) -> Page {
        debug_assert_eq!(bytes.len(), ZEROS.len());
        Page((bytes != ZEROS).then(|| bytes.into()))
    }

    /// Whatever lies beyond the end of the file reads as zeros.
    pub fn read(file: &File, index: u64) -> Page {
        let mut bytes = ZEROS;
        read_padded(file, &mut bytes, index * PAGE);
        Page::from_bytes(&bytes)
    }

    pub fn bytes(&self) -> &[u8] {
        self.0.as_deref().unwrap_or(&ZEROS)
    }

    /// Writes the page without extending the file beyond `size`.
    pub fn write(bytes: &[u8], file: &File, index: u64, size: u64) -> io::Result<()> {
        let offset = index * PAGE;
        let length = size.saturating_sub(offset).min(PAGE);
        file.write_all_at(&bytes[..length as usize], offset)
    }
}

/// The indices of the pages that hold these bytes.
pub(crate) fn pages_of(bytes: &Range<u64>) -> Range<u64> {
    if bytes.is_empty() { 0..0 } else { bytes.start / PAGE..bytes.end.div_ceil(PAGE) }
}

/// Opens a file again for reading, with an offset and flags of its own.
pub(crate) fn reopen(file: impl AsFd) -> Option<File> {
    File::open(descriptor_path(file)).ok()
}

pub(crate) fn open_for_update(path: &Path) -> io::Result<File> {
    File::options().read(true).write(true).open(path)
}

/// A path that leads to the file behind one of our descriptors.
pub(crate) fn descriptor_path(file: impl AsFd) -> String {
    format!("/proc/self/fd/{}", file.as_fd().as_raw_fd())
}

/// The pages that are not all zeros.
pub(crate) fn nonzero_pages(file: &File, pages: Range<u64>) -> BTreeMap<u64, Page> {
    let mut found = BTreeMap::new();
    for_each_page(file, pages, |index, bytes| {
        if bytes != ZEROS {
            found.insert(index, Page::from_bytes(bytes));
        }
    });
    found
}

/// Visits pages in order. Holes are skipped, so that a large sparse file costs nothing.
pub(crate) fn for_each_page(file: &File, pages: Range<u64>, mut visit: impl FnMut(u64, &[u8])) {
    let mut offset = pages.start * PAGE;
    let end = pages.end * PAGE;
    // Read-ahead would make preallocated space look like data.
    let _ = rustix::fs::fadvise(file, 0, None, rustix::fs::Advice::Random);
    while let Ok(data) = rustix::fs::seek(file, SeekFrom::Data(offset))
        && data < end
    {
        let Ok(hole) = rustix::fs::seek(file, SeekFrom::Hole(data)) else { return };
        let extent = data / PAGE * PAGE..hole.next_multiple_of(PAGE).min(end);
        let mut buffer = vec![0; CHUNK_BYTES.min(extent.end - extent.start) as usize];
        for start in extent.clone().step_by(CHUNK_BYTES as usize) {
            let chunk = &mut buffer[..CHUNK_BYTES.min(extent.end - start) as usize];
            read_padded(file, chunk, start);
            for (index, bytes) in (start / PAGE..).zip(chunk.chunks(PAGE as usize)) {
                visit(index, bytes);
            }
        }
        offset = extent.end;
    }
}

fn read_padded(file: &File, buffer: &mut [u8], offset: u64) {
    let length = file.read_at(buffer, offset).unwrap_or(0);
    buffer[length..].fill(0);
}

/// A copy of a file that is mapped for writing. Stores to memory make no system call, so they are
/// found by comparing the file with this copy.
pub(crate) struct Shadow {
    file: File,
    /// The nonzero pages only, so that the result does not depend on the real file's holes.
    pages: BTreeMap<u64, Page>,
}

impl Shadow {
    pub fn new(file: File) -> Shadow {
        Shadow { pages: nonzero_pages(&file, pages_of(&WHOLE_FILE)), file }
    }

    /// Updates the copy, and returns the previous content of each page that differed.
    pub fn update(&mut self, pages: Range<u64>) -> Vec<(u64, Page)> {
        let mut changed = Vec::new();
        let mut holes = Vec::new();
        let mut next = pages.start;
        let mut zero_runs: Vec<Range<u64>> = Vec::new();
        for_each_page(&self.file, pages.clone(), |index, bytes| {
            match zero_runs.last_mut() {
                _ if bytes != ZEROS => {}
                Some(run) if run.end == index => run.end += 1,
                _ => zero_runs.push(index..index + 1),
            }
            if next < index {
                holes.push(next..index);
            }
            next = index + 1;
            if self.pages.get(&index).map_or(&ZEROS[..], Page::bytes) != bytes {
                changed.push((index, self.pages.remove(&index).unwrap_or_default()));
                if bytes != ZEROS {
                    self.pages.insert(index, Page::from_bytes(bytes));
                }
            }
        });
        holes.push(next..pages.end);
        for hole in holes {
            let punched: Vec<u64> = self.pages.range(hole).map(|(index, _)| *index).collect();
            changed.extend(punched.iter().filter_map(|index| self.pages.remove_entry(index)));
        }
        for run in zero_runs.iter().filter(|run| run.end - run.start >= MIN_HOLE_PAGES) {
            self.punch_hole(run);
        }
        changed
    }

    /// Turns preallocated zeros into a hole, which reads the same and is skipped from now on.
    fn punch_hole(&self, pages: &Range<u64>) {
        if let Ok(file) = File::options().write(true).open(descriptor_path(&self.file)) {
            let mode = FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE;
            let _ = rustix::fs::fallocate(file, mode, pages.start * PAGE, (pages.end - pages.start) * PAGE);
        }
    }

    pub fn is_deleted(&self) -> bool {
        rustix::fs::fstat(&self.file).is_ok_and(|stat| stat.st_nlink == 0)
    }
}
