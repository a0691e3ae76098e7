//! Adds `python_hook.py` to the module `threading` while Python imports that, and reads the hook's reports.
//!
//! A variable or a `sitecustomize` would be lost with `-I`, `-S`, tox or the user's own `PYTHONPATH`.
//! No file changes: Python can neither read nor write the compiled module, and gets a longer source.

use std::collections::BTreeSet;

use rustix::io::Errno;

use super::open::OpenCall;
use crate::arch::{Request, nr};
use crate::ids::Tid;
use crate::process::Thread;
use crate::syscall::Syscall;

const SOURCE: &str = include_str!("python_hook.py");
const GLOBALS: &str = "dict(threading=globals(), __builtins__=dict(vars(__import__('builtins'))))";
/// The hook writes to this descriptor, which is above any limit of Linux.
const REPORT_FD: i32 = i32::MAX;
const MAX_REPORT_BYTES: u64 = 1024;
/// Other packages have a `threading.py` too.
const STANDARD_MODULE_TEXT: &str = "def _bootstrap_inner(self):";

#[derive(Default)]
pub(crate) struct PythonHook {
    /// The threads whose latest `open` was for the compiled module. Other readers get the real source.
    importing: BTreeSet<Tid>,
}

impl PythonHook {
    /// The text that replaces the opened file, if any.
    pub fn source_for(&mut self, call: &Syscall, open: &OpenCall, limit: u64) -> Result<Option<String>, Errno> {
        let name = open.path.file_name().unwrap_or_default().to_string_lossy();
        if name.starts_with("threading.cpython-") && name.contains(".pyc") {
            self.importing.insert(call.tid);
            return Err(Errno::NOENT);
        }
        if !self.importing.remove(&call.tid) || name != "threading.py" {
            return Ok(None);
        }
        let real = std::fs::read_to_string(format!("/proc/{}/root{}", call.tid, open.path.display()));
        let hook = format!("{SOURCE}\nLineHook(threading, {REPORT_FD}, {limit}).install()");
        let with_hook = |real| format!("{real}\nexec(compile({hook:?}, '<assize>', 'exec'), {GLOBALS})\n");
        Ok(real.ok().filter(|text| text.contains(STANDARD_MODULE_TEXT)).map(with_hook))
    }
}

/// The line that a thread is about to run, if its latest call is a report of the hook.
pub(crate) fn reported_line(thread: &Thread) -> Option<String> {
    let Request { number, args: [fd, address, length, ..] } = thread.request();
    if number != nr::SYS_write || fd as i32 != REPORT_FD {
        return None;
    }
    let bytes = thread.memory().read_bytes(address, length.min(MAX_REPORT_BYTES) as usize).ok()?;
    Some(String::from_utf8_lossy(&bytes).into())
}
