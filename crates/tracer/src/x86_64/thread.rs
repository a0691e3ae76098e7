//! The tracer's record of one traced thread and of what it is blocked on.

use std::os::fd::OwnedFd;
use std::rc::Rc;

use super::kernel::{self, Registers};

/// Never: a wait without a limit.
pub const NEVER: i64 = i64::MAX;

/// The scheduling state of a thread.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ThreadState {
    /// It is runnable.
    Ready,
    /// It waits on a word of memory.
    Futex { address: u64, value: u32, bits: u32, private: bool },
    /// It sleeps, until it is time or a signal comes.
    Sleep,
    /// It waits for a disk. Its call returns this when it is time.
    Served(i64),
    /// It computes without any call, and has been interrupted: others run until then.
    Computes,
    /// Its call was made once without a limit and found nothing. It is made again when something
    /// may have changed.
    Poll,
    /// It is stopped before a system call, which is made once it would not block.
    Held,
    /// It waits for a connection.
    Connect,
    /// It sleeps in the kernel, which will wake it.
    Native,
    /// It is process 1 above a program, and is never resumed.
    Parked,
    /// It is gone.
    Dead,
}

/// A thread.
pub struct Thread {
    /// As we number it, and as its own namespace does.
    pub tid: i32,
    pub own_tid: i32,
    /// The process that it belongs to, and the process that started that.
    pub process: i32,
    pub parent: i32,
    /// A pidfd of its process, for inspecting its open files.
    pub opened: Option<Rc<OwnedFd>>,
    /// The thread that waits in vfork() until this one execs or exits, or 0.
    pub lender: i32,
    pub node: usize,
    /// Which program of the world it came from.
    pub root: usize,
    pub state: ThreadState,
    /// When its wait ends.
    pub due: i64,
    /// The registers at the call in which it waits.
    pub registers: Registers,
    /// How often in a row it was interrupted because it made no call.
    pub forced: u32,
    /// How many signals in a row it got without a call between them.
    pub struck: u32,
    /// A signal that it gets when it goes on.
    pub signal: i32,
    /// It makes its call again, after having waited.
    pub again: bool,
    /// How many calls it may make until others have their turn.
    pub left: u32,
    /// The number of consecutive non-blocking polls that found nothing.
    pub looks: u32,
    /// Its place among those that can go on: the lowest is next.
    pub turn: u64,
    /// Until when it lets others go on.
    pub rests: i64,
    /// Its node's activity counter at its last poll.
    pub seen: u64,
    /// Its node's signal count when it last checked for signals and found none.
    pub signals: u64,
    /// The time that its calls have taken.
    pub used: i64,
    /// The arguments of select(), which overwrites them.
    pub sets: [[u8; 128]; 3],
}

impl Thread {
    /// Whether it waits for something of ours, so that a signal or a moment can end that.
    pub fn is_waiting(&self) -> bool {
        !matches!(self.state, ThreadState::Ready | ThreadState::Native | ThreadState::Parked | ThreadState::Dead)
    }

    /// A descriptor of ours for one of its process.
    pub fn grab(&self, fd: i32) -> Option<OwnedFd> {
        kernel::grab_from(self.opened.as_deref()?, fd)
    }
}
