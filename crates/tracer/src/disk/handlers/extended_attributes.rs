//! Checks who may set and remove the extended attributes of a file in a container. See xattr(7).

use rustix::io::Errno;

use super::attributes::changed_file;
use crate::arch::nr;
use crate::disk::Storage;
use crate::identity::CAP_SETFCAP;
use crate::syscall::{CallResult, Outcome, Syscall};

/// `setxattr`, `removexattr` and their variants.
pub(crate) fn change_extended_attribute(call: &mut Syscall, storage: &mut Storage) -> CallResult {
    let Some(credentials) = call.credentials() else { return Ok(Outcome::Run) };
    let Some(stat) = changed_file(call) else { return Ok(Outcome::Run) };
    let is_at = matches!(call.number, nr::SYS_setxattrat | nr::SYS_removexattrat);
    let name = call.memory().read_text(if is_at { call.args[3] } else { call.args[1] })?;
    if name.starts_with(b"user.") && !storage.may_write(credentials, &stat) {
        return Err(Errno::ACCESS);
    }
    if name.starts_with(b"system.posix_acl_") && !storage.acts_as_owner(credentials, &stat) {
        return Err(Errno::PERM);
    }
    // Entrypoints call `setcap` so that a server may bind a low port, which every user may here.
    if name == b"security.capability" && credentials.has(CAP_SETFCAP) {
        call.note_unmodelled("`setcap`, which has no effect");
        return Ok(Outcome::Return(0));
    }
    Ok(Outcome::Run)
}
