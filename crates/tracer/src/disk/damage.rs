//! Damages a file of a stopped node: flips a bit in it, or truncates it.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::PathBuf;

use base::Rng;
use fault::{DamageKind, FileDamage};
use log::debug;

use super::model::pages::{PAGE, Page, WHOLE_FILE, for_each_page, open_for_update, pages_of};
use super::{Caller, Storage};
use crate::ids::NodeIndex;
use crate::time::Clock;

impl Storage {
    /// Writes back a node's files, and damages one. Returns what was done, or `None` if no file
    /// matches and holds data.
    pub fn damage_file(
        &mut self,
        node: NodeIndex,
        damage: &FileDamage,
        clock: &Clock,
        rng: &mut Rng,
    ) -> io::Result<Option<String>> {
        let files = self.settle(Caller::tracer(node, clock), node);
        let disk = &self.disks[node];
        let mut paths: Vec<PathBuf> = files.into_iter().map(|(path, _)| path).collect();
        paths.retain(|path| damage.matches(&disk.relative(path).to_string_lossy()));
        if disk.has_containers {
            paths.retain(|path| rustix::fs::stat(path).is_ok_and(|stat| !self.is_of_image(&stat)));
        }
        rng.shuffle(&mut paths);
        for path in paths {
            let file = open_for_update(&path)?;
            let Some(offset) = draw_used_offset(&file, rng) else { continue };
            let change = match damage.kind {
                DamageKind::Truncate => truncate(&file, offset)?,
                _ => flip_bit(&file, offset, rng.below(8))?,
            };
            let sentence = format!("`{}` {change}", disk.relative(&path).display());
            debug!("{node}: {sentence}");
            return Ok(Some(sentence));
        }
        Ok(None)
    }
}

/// An offset inside a file's data. The zeros of preallocated space are left out.
fn draw_used_offset(file: &File, rng: &mut Rng) -> Option<u64> {
    let mut used = Vec::new();
    for_each_page(file, pages_of(&WHOLE_FILE), |index, bytes| {
        if bytes != Page::default().bytes() {
            used.push(index);
        }
    });
    let drawn = rng.below(used.len().max(1) as u64);
    let index = *used.get(drawn as usize)?;
    let last = Page::read(file, index).bytes().iter().rposition(|byte| *byte != 0)?;
    Some(index * PAGE + rng.within(0..=last as u64))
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
