//! The owners of a container's semaphores, shared memory and message queues, by the rules of sysvipc(7).

use std::collections::BTreeMap;
use std::os::fd::OwnedFd;

use rustix::io::Errno;

use super::credentials::Credentials;
use crate::data::FileOwner;

const CAP_IPC_OWNER: u32 = 15;
const CAP_SYS_ADMIN: u32 = 21;

#[derive(Default)]
pub(crate) struct IpcNamespace {
    /// The System V objects, by their ids.
    pub objects: BTreeMap<(IpcKind, i32), IpcObject>,
    /// The POSIX queues, by their names. They are files, so the disk knows their owners.
    pub queues: BTreeMap<Vec<u8>, OwnedFd>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum IpcKind {
    Semaphores,
    SharedMemory,
    MessageQueue,
}

pub(crate) struct IpcObject {
    pub owner: FileOwner,
    pub creator: FileOwner,
    pub mode: u32,
}

impl IpcObject {
    /// Fails unless the caller may remove it, or change its owner and mode.
    pub fn check_control(&self, caller: &Credentials) -> Result<(), Errno> {
        if self.belongs_to(caller) || caller.has(CAP_SYS_ADMIN) { Ok(()) } else { Err(Errno::PERM) }
    }

    /// Fails unless its mode grants these of `R_OK`, `W_OK` and `X_OK`.
    pub fn check_access(&self, caller: &Credentials, wanted: i32) -> Result<(), Errno> {
        let class = if self.belongs_to(caller) {
            libc::S_IRWXU
        } else if [self.owner, self.creator].iter().any(|[_, group]| caller.is_in_group(*group)) {
            libc::S_IRWXG
        } else {
            libc::S_IRWXO
        };
        let granted = ((self.mode & class) >> class.trailing_zeros()) as i32;
        if granted & wanted == wanted || caller.has(CAP_IPC_OWNER) { Ok(()) } else { Err(Errno::ACCESS) }
    }

    fn belongs_to(&self, caller: &Credentials) -> bool {
        let [own_user, _] = caller.owner();
        [self.owner, self.creator].iter().any(|[user, _]| *user == own_user)
    }
}
