//! Writes the memory and the registers of a stopped process as an ELF core file, see core(5).

use std::fs::File;
use std::io;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use object::elf::{EM_X86_64, ET_CORE, NT_AUXV, NT_FILE, NT_PRSTATUS, PF_R, PF_W, PF_X, PT_LOAD, PT_NOTE};

use crate::inspect::stacks::{Mapping, mappings};
use crate::kernel::{self, Registers};
use crate::world::World;

const PAGE: u64 = 4096;
const HEADER_BYTES: u64 = 64;
const SEGMENT_HEADER_BYTES: u64 = 56;

impl World {
    /// Writes `core.PROGRAM.PID` into a folder for each process of a node, and returns their paths.
    ///
    /// # Errors
    /// If one cannot be written.
    pub fn write_core_files(&self, node: usize, folder: &Path) -> io::Result<Vec<PathBuf>> {
        let leaders = self.threads.iter().filter(|it| it.node == node && it.tid == it.process && it.is_live());
        let write = |leader: &crate::process::thread::Thread| {
            let name = std::fs::read_to_string(format!("/proc/{}/comm", leader.tid))?;
            let name = name.trim().replace(|c: char| !c.is_ascii_alphanumeric(), "-");
            let free = (0..).map(|more| folder.join(format!("core.{name}.{}{}", leader.own_tid, "+".repeat(more))));
            let path = free.into_iter().find(|path| !path.exists()).unwrap_or_default();
            self.write_core(leader.process, &File::options().write(true).create_new(true).mode(0o600).open(&path)?)
                .map(|()| path)
        };
        leaders.map(write).collect()
    }

    fn write_core(&self, process: i32, file: &File) -> io::Result<()> {
        let mut all = mappings(process);
        all.retain(|it| it.permissions.starts_with('r') && !it.path.starts_with("[vvar"));
        all.truncate(usize::from(u16::MAX) - 2);
        let notes = self.notes(process, &all)?;
        let notes_at = HEADER_BYTES + SEGMENT_HEADER_BYTES * (all.len() as u64 + 1);
        let segment = |kind: u32, flags: u32, fields: [u64; 6]| {
            [words([u64::from(kind) | u64::from(flags) << 32]), words(fields)].concat()
        };
        let sizes = HEADER_BYTES << 32 | SEGMENT_HEADER_BYTES << 48;
        let kind = u64::from(ET_CORE) | u64::from(EM_X86_64) << 16 | 1 << 32;
        let mut head =
            [&b"\x7fELF\x02\x01\x01\0"[..], &words([0, kind, 0, HEADER_BYTES, 0, sizes, all.len() as u64 + 1])]
                .concat();
        head.extend(segment(PT_NOTE, 0, [notes_at, 0, 0, notes.len() as u64, 0, 4]));
        let (memory, mut end) =
            (File::open(format!("/proc/{process}/mem"))?, (notes_at + notes.len() as u64).next_multiple_of(PAGE));
        for Mapping { addresses, permissions, path, .. } in &all {
            // A debugger reads code and shared files from the files.
            let is_in_file = permissions.contains(['x', 's']) && path.starts_with('/') && !path.ends_with("(deleted)");
            let size = addresses.end - addresses.start;
            let (stored, mut block) = (if is_in_file { 0 } else { size }, vec![0; 16 * PAGE as usize]);
            for at in (0..stored).step_by(block.len()) {
                let length = memory
                    .read_at(&mut block[..(stored - at).min(16 * PAGE) as usize], addresses.start + at)
                    .unwrap_or(0);
                if block[..length].iter().any(|byte| *byte != 0) {
                    file.write_all_at(&block[..length], end + at)?;
                }
            }
            let flags = [('r', PF_R), ('w', PF_W), ('x', PF_X)]
                .iter()
                .filter(|it| permissions.contains(it.0))
                .map(|it| it.1)
                .sum();
            head.extend(segment(PT_LOAD, flags, [end, addresses.start, 0, stored, size, PAGE]));
            end += stored;
        }
        file.write_all_at(&[head, notes].concat(), 0).and_then(|()| file.set_len(end))
    }

    fn notes(&self, process: i32, all: &[Mapping]) -> io::Result<Vec<u8>> {
        let note = |kind: u32, mut content: Vec<u8>| {
            let head = [5, content.len() as u32, kind].map(u32::to_le_bytes);
            content.resize(content.len().next_multiple_of(4), 0);
            [head.as_flattened(), b"CORE\0\0\0\0", &content].concat()
        };
        let mut notes = Vec::new();
        for thread in self.threads_of(process).into_iter().map(|index| &self.threads[index]) {
            let Some(registers) = kernel::registers(thread.tid) else { continue };
            // SAFETY: the registers are 27 numbers.
            let registers = unsafe { std::mem::transmute::<Registers, [u64; 27]>(registers) };
            // `struct elf_prstatus` has the id at byte 32, and the registers at byte 112.
            let status = [words([0, 0, 0, 0, thread.own_tid as u64]), words([0; 9]), words(registers), words([0])];
            notes.extend(note(NT_PRSTATUS, status.concat()));
        }
        let files = Vec::from_iter(all.iter().filter(|it| it.path.starts_with('/')));
        let ranges = files.iter().flat_map(|it| words([it.addresses.start, it.addresses.end, it.offset / PAGE]));
        let paths = files.iter().flat_map(|it| it.path.bytes().chain([0]));
        let files = words([files.len() as u64, PAGE]).into_iter().chain(ranges).chain(paths).collect();
        Ok([notes, note(NT_AUXV, std::fs::read(format!("/proc/{process}/auxv"))?), note(NT_FILE, files)].concat())
    }
}

fn words<const N: usize>(words: [u64; N]) -> Vec<u8> {
    words.map(u64::to_le_bytes).concat()
}
