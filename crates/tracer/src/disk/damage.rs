//! Damages a file of a stopped node: flips a bit in it, or truncates it.

use std::collections::BTreeSet;
use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::fd::OwnedFd;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use base::Rng;
use fault::{DamageKind, FileDamage};
use log::debug;
use rustix::fs::inotify;

use super::model::pages::{PAGE, Page, WHOLE_FILE, for_each_page, open_for_update, pages_of};
use super::{Caller, Storage};
use crate::data::DamageScope;
use crate::ids::NodeIndex;
use crate::time::Clock;

/// How often the damage is in a client's value, if any is found. The rest is for headers and indexes.
const VALUE_SHARE: f64 = 0.75;
/// The letters with which clients pad a value, as in `42.kTzRbqW`.
const PADDING_LETTERS: &[u8] = b"bcdfghjklmnpqrstvwxz";
/// Fewer letters after a number and a dot may be the extension of a file name.
const MIN_PADDING_BYTES: usize = 8;
/// Fewer of the clients' numbers in a file may be chance.
const MIN_BARE_VALUES: usize = 3;

/// A file that can be damaged.
struct DataFile {
    path: PathBuf,
    /// The bytes of each page, without the zeros of preallocated space.
    used: Vec<Range<u64>>,
    values: Vec<Range<u64>>,
}

/// Notices when a damaged file is opened or removed. `None` if that cannot be seen, or says nothing.
pub(super) struct DamageWatch(Option<OwnedFd>);

impl DamageWatch {
    fn from_path(path: &Path) -> DamageWatch {
        let events = inotify::init(inotify::CreateFlags::CLOEXEC).ok();
        DamageWatch(events.filter(|events| inotify::add_watch(events, path, inotify::WatchFlags::OPEN).is_ok()))
    }

    fn is_untouched(&self) -> bool {
        self.0.as_ref().is_some_and(|events| rustix::io::ioctl_fionread(events) == Ok(0))
    }
}

impl Storage {
    pub fn may_have_met_damage(&self, node: NodeIndex) -> bool {
        self.damages.get(&node).is_some_and(|watches| !watches.iter().all(DamageWatch::is_untouched))
    }

    pub fn forget_damage(&mut self, node: NodeIndex) {
        self.damages.remove(&node);
    }

    /// Writes back a node's files, and damages one. Returns what was done, or `None` if no file
    /// matches and holds data.
    pub fn damage_file(
        &mut self,
        node: NodeIndex,
        damage: &FileDamage,
        scope: &DamageScope,
        clock: &Clock,
        rng: &mut Rng,
    ) -> io::Result<Option<String>> {
        let mut files = self.matching_files(node, damage, clock)?;
        if damage.file.is_none() {
            files.retain(|file| !scope.excluded.iter().any(|path| *path == self.disks[node].relative(&file.path)));
            let load_ns = clock.elapsed().since(scope.load_start).as_nanos() as i128;
            let load_start = i128::from(clock.realtime(node, clock.now())) - load_ns;
            let (data, others): (Vec<_>, Vec<_>) =
                files.into_iter().partition(|it| !it.values.is_empty() || self.is_written_since(&it.path, load_start));
            files = if data.is_empty() { others } else { data };
        }
        if files.iter().all(|file| file.values.is_empty()) {
            find_bare_values(&mut files, &scope.numbers)?;
        }
        let Some((chosen, offset)) = draw_offset(&files, rng) else { return Ok(None) };
        let file = open_for_update(&chosen.path)?;
        let change = match damage.kind {
            DamageKind::Truncate => truncate(&file, offset)?,
            _ => flip_bit(&file, offset, rng.below(8))?,
        };
        // A new size shows without an open, and inotify misses opens through an overlay.
        let needs_open = damage.kind == DamageKind::FlipBit && !self.disks[node].has_containers;
        let watch = if needs_open { DamageWatch::from_path(&chosen.path) } else { DamageWatch(None) };
        self.damages.entry(node).or_default().push(watch);
        let place =
            if chosen.values.iter().any(|value| value.contains(&offset)) { ", in a client's value" } else { "" };
        let sentence = format!("`{}` {change}{place}", self.disks[node].relative(&chosen.path).display());
        debug!("{node}: {sentence}");
        Ok(Some(sentence))
    }

    fn matching_files(&mut self, node: NodeIndex, damage: &FileDamage, clock: &Clock) -> io::Result<Vec<DataFile>> {
        let files = self.settle(Caller::tracer(node, clock), node);
        let disk = &self.disks[node];
        let mut paths: Vec<PathBuf> = files.into_iter().map(|(path, _)| path).collect();
        paths.retain(|path| damage.matches(&disk.relative(path).to_string_lossy()));
        if disk.has_containers {
            paths.retain(|path| rustix::fs::stat(path).is_ok_and(|stat| !self.is_of_image(&stat)));
        }
        let mut files = paths.into_iter().map(DataFile::read).collect::<io::Result<Vec<_>>>()?;
        files.retain(|file| !file.used.is_empty());
        Ok(files)
    }

    fn is_written_since(&mut self, path: &Path, unix_ns: i128) -> bool {
        rustix::fs::stat(path).is_ok_and(|stat| self.known_inode(&stat).is_some_and(|inode| inode.modified > unix_ns))
    }
}

impl DataFile {
    fn read(path: PathBuf) -> io::Result<DataFile> {
        let mut used = Vec::new();
        let mut values = Vec::new();
        for_each_page(&open_for_update(&path)?, pages_of(&WHOLE_FILE), |index, bytes| {
            if bytes != Page::default().bytes() {
                let in_file = |range: Range<usize>| index * PAGE + range.start as u64..index * PAGE + range.end as u64;
                used.extend(bytes.iter().rposition(|byte| *byte != 0).map(|last| in_file(0..last + 1)));
                values.extend(padded_values(bytes).map(in_file));
            }
        });
        Ok(DataFile { path, used, values })
    }
}

/// The padded values that begin in a page.
fn padded_values(page: &[u8]) -> impl Iterator<Item = Range<usize>> {
    let is_padding = |byte: &&u8| **byte == b'.' || PADDING_LETTERS.contains(&byte.to_ascii_lowercase());
    let dots = (1..page.len()).filter(move |at| page[*at] == b'.' && page[at - 1].is_ascii_digit());
    dots.filter_map(move |dot| {
        let digits = page[..dot].iter().rev().take_while(|byte| byte.is_ascii_digit()).count();
        let padding = page[dot..].iter().take_while(is_padding).count();
        (padding > MIN_PADDING_BYTES).then_some(dot - digits..dot + padding)
    })
}

/// Takes these numbers, in decimal, for the values. Any file has a few by chance, so only those count that
/// have at least half as many different ones as the file with the most.
fn find_bare_values(files: &mut [DataFile], numbers: &[u64]) -> io::Result<()> {
    let texts =
        BTreeSet::from_iter(numbers.iter().filter(|number| **number >= 10).map(|it| it.to_string().into_bytes()));
    let mut counts = Vec::new();
    for file in files.iter_mut() {
        let mut found = BTreeSet::new();
        for_each_page(&open_for_update(&file.path)?, pages_of(&WHOLE_FILE), |index, bytes| {
            if bytes == Page::default().bytes() {
                return;
            }
            for range in bare_values(bytes, &texts) {
                file.values.push(index * PAGE + range.start as u64..index * PAGE + range.end as u64);
                found.insert(bytes[range].to_vec());
            }
        });
        counts.push(found.len());
    }
    let needed = counts.iter().max().map_or(0, |most| most.div_ceil(2)).max(MIN_BARE_VALUES);
    files.iter_mut().zip(counts).filter(|(_, count)| *count < needed).for_each(|(file, _)| file.values.clear());
    Ok(())
}

/// Where a run of digits ends with one of these texts. The digits before may belong to a key.
fn bare_values(page: &[u8], texts: &BTreeSet<Vec<u8>>) -> Vec<Range<usize>> {
    let mut values = Vec::new();
    let mut start = 0;
    for digits in page.split(|byte| !byte.is_ascii_digit()) {
        let end = start + digits.len();
        values.extend((start..end).map(|from| from..end).find(|range| texts.contains(&page[range.clone()])));
        start = end + 1;
    }
    values
}

fn draw_offset<'a>(files: &'a [DataFile], rng: &mut Rng) -> Option<(&'a DataFile, u64)> {
    if files.is_empty() {
        return None;
    }
    let with_values = Vec::from_iter(files.iter().filter(|file| !file.values.is_empty()));
    let hits_value = !with_values.is_empty() && rng.chance(VALUE_SHARE);
    let file = if hits_value { *rng.pick(&with_values) } else { rng.pick(files) };
    let ranges = if hits_value { &file.values } else { &file.used };
    let range = rng.pick(ranges);
    Some((file, range.start + rng.below(range.end - range.start)))
}

fn truncate(file: &File, size: u64) -> io::Result<String> {
    let old_size = file.metadata()?.len();
    file.set_len(size)?;
    Ok(format!("was truncated from {old_size} to {size} bytes"))
}

fn flip_bit(file: &File, offset: u64, bit: u64) -> io::Result<String> {
    let mut byte = [0];
    file.read_exact_at(&mut byte, offset)?;
    byte[0] ^= 1 << bit;
    file.write_all_at(&byte, offset)?;
    Ok(format!("has bit {bit} of byte {offset} flipped"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bare_value_ends_a_run_of_digits() {
        let texts = ["17", "205"].map(|text| text.as_bytes().to_vec()).into();
        assert_eq!(bare_values(b"sets.017\xff 170 205", &texts), [6..8, 14..17]);
    }
}
