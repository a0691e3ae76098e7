//! Creates the first process of a program: as an unprivileged user, in its own namespaces, and with
//! the seccomp filter installed.
//!
//! - [`host`]: what the tracer's own process needs first.
//! - [`Sandbox`]: what a program sees, by [`mounts`] or in a [`container`].
//! - [`SpawnPlan`]: forks and attaches. [`child`], [`mount_calls`] and [`terminal`] run before `exec`.
//! - [`filter`]: which calls stop the program.

mod child;
pub(crate) mod container;
pub(crate) mod filter;
pub(crate) mod host;
mod mount_calls;
mod mounts;
mod plan;
mod sandbox;
mod terminal;

use std::ffi::{CString, OsStr};
use std::io;
use std::os::unix::ffi::OsStrExt;

pub(crate) use self::plan::{SpawnPlan, Streams};
pub(crate) use self::sandbox::{Environment, Sandbox, inherited_environment};

fn c_string(value: impl AsRef<OsStr>) -> io::Result<CString> {
    let invalid =
        |_| io::Error::new(io::ErrorKind::InvalidInput, "an argument of the command contains a null character");
    CString::new(value.as_ref().as_bytes()).map_err(invalid)
}
