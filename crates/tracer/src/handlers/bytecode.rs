//! With `PYTHONPYCACHEPREFIX`, Python looks for compiled modules only in that folder, and would compile its whole
//! library again. So if our folder lacks a module, the call opens the usual file in `__pycache__` instead.

use rustix::fs::OFlags;

use crate::arch::nr;
use crate::data::BYTECODE_FOLDER;
use crate::kernel::ThreadPath;
use crate::syscall::Syscall;

const USUAL_FOLDER: &str = "__pycache__";

// The usual path is written over the other, which Python has encoded for this one call.
const _: () = assert!(USUAL_FOLDER.len() <= BYTECODE_FOLDER.len());

pub(crate) fn fall_back_to_installed(call: &Syscall) {
    let (address, flags) = match (call.number, call.args) {
        (nr::SYS_open, [address, flags, ..]) | (nr::SYS_openat, [_, address, flags, ..]) => (address, flags),
        _ => return,
    };
    if flags as i32 & libc::O_ACCMODE != libc::O_RDONLY {
        return;
    }
    let Ok(Ok(path)) = call.memory().read_text(address).map(String::from_utf8) else { return };
    let Some(usual) = usual_path(&path) else { return };
    let cached = ThreadPath { tid: call.tid, path: path.into() };
    if cached.stat(OFlags::empty()).is_none() {
        let _ = call.memory().write_bytes(address, format!("{usual}\0").as_bytes());
    }
}

/// `/lib/__pycache__/os.pyc` for `CACHE/lib/os.pyc`.
fn usual_path(cached: &str) -> Option<String> {
    let (_, below) = cached.strip_suffix(".pyc")?.split_once(&format!("/{BYTECODE_FOLDER}"))?;
    let (folder, module) = below.rsplit_once('/')?;
    Some(format!("{folder}/{USUAL_FOLDER}/{module}.pyc"))
}
