//! The calls that change nothing for other threads, and get nothing from them. A loop of them spins.

use base::Fingerprint;

use super::call::Syscall;
use super::outcome::Outcome;
use crate::arch::nr::*;
use crate::scheduler::CallProgress;

/// These only look, or change a setting of their own process.
#[rustfmt::skip]
const HARMLESS: &[i64] = &[
    SYS_fstat, SYS_fstatfs, SYS_getdents64, SYS_fcntl, SYS_flock, SYS_ioctl, SYS_mprotect,
    SYS_epoll_wait, SYS_epoll_pwait, SYS_epoll_pwait2, SYS_poll, SYS_ppoll, SYS_select, SYS_pselect6,
    SYS_getsockopt, SYS_setsockopt, SYS_getpeername,
    SYS_getrusage, SYS_adjtimex, SYS_clock_adjtime,
    SYS_timerfd_gettime, SYS_timerfd_settime, SYS_timer_gettime, SYS_timer_settime, SYS_timer_getoverrun,
    SYS_getitimer, SYS_setitimer, SYS_alarm,
    SYS_getrandom, SYS_sysinfo, SYS_getcpu, SYS_sched_getaffinity, SYS_sched_setaffinity,
    SYS_getrlimit, SYS_prlimit64, SYS_getgroups, SYS_capget,
    SYS_getuid, SYS_geteuid, SYS_getresuid, SYS_getgid, SYS_getegid, SYS_getresgid,
];

/// So do these, whose first or second argument is a path.
const LOOKUPS: &[i64] = &[SYS_open, SYS_stat, SYS_lstat, SYS_statfs, SYS_access, SYS_chdir];
const LOOKUPS_AT: &[i64] = &[SYS_openat, SYS_newfstatat, SYS_statx, SYS_faccessat, SYS_faccessat2];

impl Syscall {
    /// The call reads a file or a device that never waits.
    pub fn note_file_read(&mut self) {
        self.reads_file = true;
    }

    /// Notes whether the call was harmless, once its handler has decided its outcome.
    pub fn classify(&mut self, outcome: &Outcome) {
        let returns_at_once = outcome.returns() && !self.has_waited();
        if matches!(self.effects.progress, CallProgress::Made) && returns_at_once && self.is_harmless(outcome) {
            self.effects.progress = CallProgress::Harmless(self.needs_fingerprint.then(|| self.fingerprint()));
        }
    }

    fn is_harmless(&self, outcome: &Outcome) -> bool {
        let has_failed = matches!(outcome, Outcome::Return(..0));
        let wakes_nobody = self.number == SYS_futex && matches!(outcome, Outcome::Return(0));
        let sends_no_signal = self.number == SYS_kill && self.args[1] as i32 == 0;
        let is_listed = [HARMLESS, LOOKUPS, LOOKUPS_AT].iter().any(|calls| calls.contains(&self.number));
        has_failed || wakes_nobody || sends_no_signal || is_listed || self.reads_file
    }

    /// Differs for another call, descriptor, path or place in a file.
    fn fingerprint(&self) -> u64 {
        let [first, second, _, offset, ..] = self.args;
        let path = |address| self.memory().read_text(address).unwrap_or_default();
        let subject = if LOOKUPS.contains(&self.number) {
            Fingerprint::of(&path(first))
        } else if LOOKUPS_AT.contains(&self.number) {
            Fingerprint::of(&(first as i32, path(second)))
        } else if [SYS_pread64, SYS_preadv, SYS_preadv2].contains(&self.number) {
            Fingerprint::of(&(first, offset))
        } else if self.reads_file {
            Fingerprint::of(&(first, self.copy_fd(first as i32).and_then(|file| rustix::fs::tell(file).ok())))
        } else {
            first
        };
        Fingerprint::of(&(self.number, subject))
    }
}
