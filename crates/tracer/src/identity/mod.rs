//! The users, groups and capabilities of threads in containers.
//!
//! Without root, a user namespace has one user. So every thread really is that user, and the calls
//! that read and change ids work on a record of [`Credentials`] instead.

mod credentials;
#[cfg(test)]
mod tests;

use std::rc::Rc;

pub(crate) use self::credentials::{
    CAP_CHOWN, CAP_DAC_OVERRIDE, CAP_FOWNER, CAP_MKNOD, CAP_NET_BIND_SERVICE, CAP_SETFCAP, CAP_SETGID, CAP_SYS_CHROOT,
    Capabilities, Credentials, IdChange, IdKind, UNCHANGED,
};
use crate::data::ContainerUser;
use crate::ids::{PerThread, ThreadId};

/// The user id that programs outside containers see, whichever user runs assize.
pub(crate) const USER: u32 = 1000;

/// The credentials of all threads. Those outside containers have none.
#[derive(Default)]
pub(crate) struct Identities(PerThread<Option<Rc<Credentials>>>);

impl Identities {
    /// Registers the first thread of a program.
    pub fn start(&mut self, thread: ThreadId, user: Option<&ContainerUser>) {
        self.0.insert(thread, user.map(|user| Rc::new(Credentials::new(user))));
    }

    pub fn inherit(&mut self, child: ThreadId, creator: ThreadId) {
        self.0.insert(child, self.0[creator].clone());
    }

    pub fn of(&self, thread: ThreadId) -> Option<&Rc<Credentials>> {
        self.0[thread].as_ref()
    }

    /// As in the kernel, a change affects only this thread.
    pub fn of_mut(&mut self, thread: ThreadId) -> Option<&mut Credentials> {
        self.0[thread].as_mut().map(Rc::make_mut)
    }
}
