//! The users, groups and capabilities of threads in containers.
//!
//! Without root, a user namespace has one user. So every thread really is that user, and the calls
//! that read and change ids work on a record of [`Credentials`] instead.

mod credentials;
pub(crate) mod ipc;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::rc::Rc;

pub(crate) use self::credentials::{
    CAP_CHOWN, CAP_DAC_OVERRIDE, CAP_FOWNER, CAP_MKNOD, CAP_NET_BIND_SERVICE, CAP_SETFCAP, CAP_SETGID, CAP_SYS_CHROOT,
    Capabilities, Credentials, IdChange, IdKind, UNCHANGED,
};
use self::ipc::IpcNamespace;
use crate::data::{ContainerUser, ProgramId};
use crate::ids::{PerThread, ThreadId};

/// The user id that programs outside containers see, whichever user runs assize.
pub(crate) const USER: u32 = 1000;

/// The credentials of all threads. Those outside containers have none.
#[derive(Default)]
pub(crate) struct Identities {
    threads: PerThread<Option<Rc<Credentials>>>,
    /// By the program that each container was started with.
    pub ipc: BTreeMap<ProgramId, IpcNamespace>,
}

impl Identities {
    /// Registers the first thread of a program.
    pub fn start(&mut self, thread: ThreadId, user: Option<&ContainerUser>) {
        self.threads.insert(thread, user.map(|user| Rc::new(Credentials::new(user))));
    }

    pub fn inherit(&mut self, child: ThreadId, creator: ThreadId) {
        self.threads.insert(child, self.threads[creator].clone());
    }

    pub fn of(&self, thread: ThreadId) -> Option<&Rc<Credentials>> {
        self.threads[thread].as_ref()
    }

    /// As in the kernel, a change affects only this thread.
    pub fn of_mut(&mut self, thread: ThreadId) -> Option<&mut Credentials> {
        self.threads[thread].as_mut().map(Rc::make_mut)
    }
}
