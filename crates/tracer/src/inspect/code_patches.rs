//! Writes breakpoints into the code of a process, and takes them out. Code that the program itself
//! has changed is left alone.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;

use crate::arch::PAGE_BYTES;
use crate::arch::breakpoint::{Code, INSTRUCTION};
use crate::ids::Tid;
use crate::kernel::{Memory, ptrace};

const WORD_BYTES: usize = size_of::<usize>();

/// An instruction that can have a breakpoint.
#[derive(Clone, Copy)]
pub(crate) struct BreakpointSite {
    pub address: u64,
    pub original: Code,
}

impl BreakpointSite {
    pub fn insert(self, tid: Tid) {
        self.patch_word(tid, self.original, INSTRUCTION);
    }

    pub fn remove(self, tid: Tid) {
        self.patch_word(tid, INSTRUCTION, self.original);
    }

    fn patch_word(self, tid: Tid, old: Code, new: Code) {
        let offset = self.address as usize % WORD_BYTES;
        let start = self.address - offset as u64;
        let Ok(mut word) = Memory::of(tid).read::<[u8; WORD_BYTES]>(start) else { return };
        if replace(&mut word[offset..], old, new) {
            ptrace::poke(tid, start, &word);
        }
    }

    fn page(self) -> u64 {
        self.address - self.address % PAGE_BYTES
    }
}

/// The memory of a process, with its read-only pages writable too.
pub(crate) struct WritableCode(File);

impl WritableCode {
    pub fn open(tid: Tid) -> io::Result<WritableCode> {
        File::options().read(true).write(true).open(format!("/proc/{tid}/mem")).map(WritableCode)
    }

    /// Writes breakpoints a page at a time, since a program may have tens of thousands.
    pub fn insert_all(&self, sites: &[BreakpointSite]) {
        let mut page = [0; PAGE_BYTES as usize];
        for in_page in sites.chunk_by(|a, b| a.page() == b.page()) {
            let start = in_page[0].page();
            if self.0.read_exact_at(&mut page, start).is_err() {
                continue;
            }
            for site in in_page {
                replace(&mut page[(site.address - start) as usize..], site.original, INSTRUCTION);
            }
            let _ = self.0.write_all_at(&page, start);
        }
    }
}

/// Returns whether `code` began with `old`.
fn replace(code: &mut [u8], old: Code, new: Code) -> bool {
    let matches = code.starts_with(&old);
    if matches {
        code[..new.len()].copy_from_slice(&new);
    }
    matches
}
