//! Measures I/O on a client's own files, and checks what it reads back. It does what fio does with
//! `ioengine=psync invalidate=1 end_fsync=1`: one call at a time, a dropped page cache before each
//! batch, and a sync after the writes.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::hash::{BuildHasher as _, RandomState};
use std::io;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use base::mix;
use rustix::fs::{Advice, fadvise};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::files::shared::fill;
use crate::files::timing::Timings;

/// The alignment of buffers, for `O_DIRECT`.
const PAGE: usize = 4096;

#[derive(Deserialize)]
pub(crate) struct IoRequest {
    io: String,
    seed: u64,
    size: u64,
    seq_block: u64,
    rand_block: u64,
    batch: u64,
    direct: bool,
}

pub(crate) struct IoClient<'a> {
    folder: &'a Path,
    /// Absent at first, and after an error that leaves its contents unknown.
    data: Option<DataFile>,
    names_used: u32,
}

struct DataFile {
    path: PathBuf,
    /// For each random block, the seed of its last write.
    seeds: Vec<u32>,
}

impl<'a> IoClient<'a> {
    pub(crate) fn new(folder: &'a Path) -> IoClient<'a> {
        IoClient { folder, data: None, names_used: 0 }
    }

    /// Runs one batch. The result has its `timings`, and `corrupt` describes any corruption.
    pub(crate) fn run(&mut self, request: &IoRequest) -> io::Result<Value> {
        let mut timings = Timings::default();
        let corrupt = if request.io == "metadata" {
            metadata(&self.fresh_path(), request.batch.div_ceil(10), &mut timings)?
        } else {
            let mut data = self.data.take().map_or_else(|| self.lay_out(request), Ok)?;
            let corrupt = data.transfer(&request.io, request, &mut timings).inspect_err(|_| data.remove())?;
            self.data = Some(data);
            corrupt
        };
        Ok(json!({ "io": request.io, "timings": timings, "corrupt": corrupt }))
    }

    fn lay_out(&mut self, request: &IoRequest) -> io::Result<DataFile> {
        let mut data =
            DataFile { path: self.fresh_path(), seeds: vec![0; (request.size / request.rand_block) as usize] };
        File::create_new(&data.path)?;
        data.transfer("seq-write", request, &mut Timings::default()).inspect_err(|_| data.remove())?;
        Ok(data)
    }

    /// The name is random, because clients on several hosts may have the same process id.
    fn fresh_path(&mut self) -> PathBuf {
        self.names_used += 1;
        self.folder.join(format!("own-{:016x}", RandomState::new().hash_one(self.names_used)))
    }
}

impl DataFile {
    /// Reads or writes one batch, and returns a description of any corruption.
    fn transfer(&mut self, pattern: &str, request: &IoRequest, timings: &mut Timings) -> io::Result<Option<String>> {
        let is_write = pattern.ends_with("write");
        let is_sequential = pattern.starts_with("seq");
        let flags = if request.direct { libc::O_DIRECT } else { 0 };
        let file = File::options().read(true).write(is_write).custom_flags(flags).open(&self.path)?;
        for advice in [Advice::DontNeed, if is_sequential { Advice::Sequential } else { Advice::Random }] {
            let _ = fadvise(&file, 0, None, advice);
        }
        let block = if is_sequential { request.seq_block } else { request.rand_block };
        let unit = request.rand_block as usize;
        let mut memory = vec![0; block as usize + PAGE];
        let mut expected = vec![0; unit];
        let start = memory.as_ptr().align_offset(PAGE);
        let buffer = &mut memory[start..start + block as usize];
        let offsets = || blocks(request, block, is_sequential).map(|index| index * block);
        if is_write {
            for offset in offsets() {
                for (index, part) in (offset as usize / unit..).zip(buffer.chunks_mut(unit)) {
                    self.seeds[index] = request.seed as u32;
                    self.fill(part, index);
                }
                timings.time(pattern, block, || file.write_all_at(buffer, offset))?;
            }
            return timings.add_wait(pattern, || file.sync_all()).map(|()| None);
        }
        // The kernel would read ahead while a block is checked, which is not timed. So a first pass
        // is timed, and a second one checks what the first has left in the page cache.
        let mut unused = Timings::default();
        let timings = if is_sequential && !request.direct {
            offsets()
                .try_for_each(|offset| timings.time(pattern, block, || read_block(&file, buffer, offset)).map(drop))?;
            &mut unused
        } else {
            timings
        };
        for offset in offsets() {
            if !timings.time(pattern, block, || read_block(&file, buffer, offset))? {
                return Ok(Some(format!("the file ends before byte {} of {}", offset + block, request.size)));
            }
            for (index, part) in (offset as usize / unit..).zip(buffer.chunks(unit)) {
                self.fill(&mut expected, index);
                if part != expected {
                    return Ok(Some(format!("the block at byte {} is not what it last wrote", index * unit)));
                }
            }
        }
        Ok(None)
    }

    fn fill(&self, block: &mut [u8], index: usize) {
        fill(block, mix(self.seeds[index].into(), index as u64));
    }

    fn remove(&self) {
        let _ = fs::remove_file(&self.path);
    }
}

/// Reads a block. Returns `false` if the file is too short.
fn read_block(file: &File, buffer: &mut [u8], offset: u64) -> io::Result<bool> {
    match file.read_exact_at(buffer, offset) {
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Ok(false),
        result => result.map(|()| true),
    }
}

/// The indexes of the blocks of one batch. None occurs twice, or the second read would hit the cache.
fn blocks(request: &IoRequest, block: u64, is_sequential: bool) -> impl Iterator<Item = u64> {
    let block_count = request.size / block;
    let seed = request.seed;
    let mut seen = BTreeSet::new();
    let count = if is_sequential { block_count } else { request.batch.min(block_count) };
    let indexes = (0..).map(move |draw| if is_sequential { draw } else { mix(seed, draw) % block_count });
    indexes.filter(move |index| is_sequential || seen.insert(*index)).take(count as usize)
}

/// Creates, inspects, renames, lists and removes empty files in a new folder. Returns a description
/// of any error in the listing.
fn metadata(folder: &Path, count: u64, timings: &mut Timings) -> io::Result<Option<String>> {
    fs::create_dir(folder)?;
    let paths = |prefix: &str| Vec::from_iter((0..count).map(|index| folder.join(format!("{prefix}{index}"))));
    let old = paths("old-");
    let new = paths("new-");
    old.iter().try_for_each(|path| timings.time("create", 0, || File::create_new(path).map(drop)))?;
    old.iter().try_for_each(|path| timings.time("stat", 0, || fs::metadata(path).map(drop)))?;
    old.iter().zip(&new).try_for_each(|(old, new)| timings.time("rename", 0, || fs::rename(old, new)))?;
    let list = || fs::read_dir(folder)?.map(|entry| Ok(entry?.path())).collect::<io::Result<BTreeSet<PathBuf>>>();
    let listed = timings.time("readdir", 0, list)?;
    if let Some(path) = listed.symmetric_difference(&new.iter().cloned().collect()).next() {
        let verb = if listed.contains(path) { "has" } else { "lacks" };
        return Ok(Some(format!(
            "the listing of a folder {verb} `{}`",
            path.file_name().unwrap_or_default().display()
        )));
    }
    new.iter().try_for_each(|path| timings.time("unlink", 0, || fs::remove_file(path)))?;
    fs::remove_dir(folder).map(|()| None)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_changed_block_is_found_and_nothing_else() {
        let folder = tempfile::tempdir().unwrap();
        let mut client = IoClient::new(folder.path());
        let mut run = |io: &str, seed| {
            let request = IoRequest {
                io: io.into(),
                seed,
                size: 16 << 10,
                seq_block: 4096,
                rand_block: 512,
                batch: 8,
                direct: false,
            };
            client.run(&request).unwrap()["corrupt"].clone()
        };
        for (seed, io) in (1..).zip(["rand-read", "rand-write", "seq-read", "seq-write", "rand-read", "metadata"]) {
            assert_eq!(run(io, seed), Value::Null, "{io}");
        }
        let data = fs::read_dir(folder.path()).unwrap().next().unwrap().unwrap().path();
        let file = File::options().write(true).open(data).unwrap();
        file.write_all_at(b"damage", 5_200).unwrap();
        assert_eq!(run("seq-read", 9), "the block at byte 5120 is not what it last wrote");
        file.set_len(1).unwrap();
        assert_eq!(run("seq-read", 9), "the file ends before byte 4096 of 16384");
    }
}
