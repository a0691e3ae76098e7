//! Sends signals, and inspects those of stopped threads.

use super::structures::Plain;
use crate::ids::{Pid, Tid};

/// A set of signals, as the kernel stores it.
#[derive(Clone, Copy, Default)]
pub(crate) struct SignalSet(pub u64);

impl SignalSet {
    pub fn contains(self, signal: i32) -> bool {
        self.0 & 1 << (signal - 1) != 0
    }

    pub fn without(self, signal: i32) -> SignalSet {
        SignalSet(self.0 & !(1 << (signal - 1)))
    }
}

/// `siginfo_t`, with the fields that a timer's signal has.
#[derive(Clone, Copy)]
#[repr(C)]
pub(crate) struct SignalInfo {
    pub signal: i32,
    error: i32,
    code: i32,
    _padding: i32,
    /// The id of the timer, or of the process that the signal is from.
    pub source: i32,
    overruns: i32,
    value: u64,
    _rest: [u64; 12],
}

const _: () = assert!(size_of::<SignalInfo>() == size_of::<libc::siginfo_t>());

// SAFETY: integers without gaps.
unsafe impl Plain for SignalInfo {}

/// Sends a signal to a process, if that still exists.
pub(crate) fn send(process: Pid, signal: i32) {
    // SAFETY: takes numbers only.
    unsafe { libc::kill(process.into(), signal) };
}

/// The signal mask of a stopped thread; `None` if it has been killed.
pub(crate) fn mask(tid: Tid) -> Option<SignalSet> {
    let mut mask = 0u64;
    // SAFETY: the kernel writes eight bytes to `mask`, which lives on.
    let result = unsafe { libc::ptrace(libc::PTRACE_GETSIGMASK, i32::from(tid), size_of::<u64>(), &raw mut mask) };
    (result == 0).then_some(SignalSet(mask))
}

pub(crate) fn set_mask(tid: Tid, mask: SignalSet) {
    // SAFETY: the kernel reads eight bytes from `mask`, which lives on.
    unsafe { libc::ptrace(libc::PTRACE_SETSIGMASK, i32::from(tid), size_of::<u64>(), &raw const mask.0) };
}

/// Whether a thread has left its ptrace stop, which only `SIGKILL` can cause.
pub(crate) fn was_killed(tid: Tid) -> bool {
    mask(tid).is_none()
}

/// Whether a stopped thread blocks a signal.
pub(crate) fn blocks(tid: Tid, signal: i32) -> bool {
    mask(tid).is_none_or(|mask| mask.contains(signal))
}

/// The first signals that are pending for a stopped thread and for its process.
pub(crate) fn pending(tid: Tid) -> Vec<SignalInfo> {
    const PTRACE_PEEKSIGINFO_SHARED: u32 = 1;
    let peek = |flags: u32| {
        let mut infos = [SignalInfo::zeroed(); 32];
        let request = libc::ptrace_peeksiginfo_args { off: 0, flags, nr: infos.len() as i32 };
        let tid = i32::from(tid);
        // SAFETY: the kernel reads `request`, and writes at most `nr` structures to `infos`.
        let count = unsafe { libc::ptrace(libc::PTRACE_PEEKSIGINFO, tid, &raw const request, infos.as_mut_ptr()) };
        infos[..count.max(0) as usize].to_vec()
    };
    [peek(0), peek(PTRACE_PEEKSIGINFO_SHARED)].concat()
}

/// The signal of a POSIX timer.
#[derive(Clone, Copy)]
pub(crate) struct TimerSignal {
    pub process: Pid,
    /// Set if the signal is for one thread.
    pub tid: Option<Tid>,
    pub signal: i32,
    pub id: i32,
    pub value: u64,
}

impl TimerSignal {
    /// Queues the signal as the kernel's timer would.
    pub fn send(&self, overruns: u64) {
        let info = SignalInfo {
            signal: self.signal,
            code: libc::SI_TIMER,
            source: self.id,
            overruns: overruns as i32,
            value: self.value,
            ..SignalInfo::zeroed()
        };
        let process = i32::from(self.process);
        // SAFETY: the kernel reads `info`, which has the size of a `siginfo_t`.
        unsafe {
            match self.tid.map(i32::from) {
                Some(tid) => libc::syscall(libc::SYS_rt_tgsigqueueinfo, process, tid, self.signal, &raw const info),
                None => libc::syscall(libc::SYS_rt_sigqueueinfo, process, self.signal, &raw const info),
            };
        }
    }

    /// Whether an earlier signal of this timer is still pending for a thread.
    pub fn is_pending(&self, tid: Tid) -> bool {
        pending(tid).iter().any(|it| it.signal == self.signal && it.code == libc::SI_TIMER && it.source == self.id)
    }
}
