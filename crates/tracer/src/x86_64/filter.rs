//! The seccomp filter that selects which system calls are intercepted. All others run at native
//! speed.
//!
//! Most programs read only when data is ready and do not busy-poll, so those calls are let through
//! at first. A process that is found blocking in such a call, or polling without end, gets a
//! second, strict filter.

use libc::sock_filter;

/// When a call stops the program.
#[derive(Clone, Copy)]
enum StopCondition {
    Always,
    /// If its first argument, a descriptor, is below 3.
    Standard,
    /// The same, and if its third argument, a length, is that of what wakes a thread through an
    /// eventfd: two that wake each other without ever waiting would let no third one go on.
    Waking,
    /// If its fifth argument, an address, is given.
    Addressed,
    /// If any of these bits is set in this argument: it waits for the disk.
    Flagged(u32, u32),
    /// If this argument, a time to wait, is not 0; under the strict filter in any case.
    Waiting(u32),
    /// If its third argument, an option, is the error of a socket.
    Error,
    /// Only under the strict filter.
    Strict,
}

const CALLS: &[(i64, StopCondition)] = &[
    (libc::SYS_futex, StopCondition::Always),
    (libc::SYS_epoll_pwait, StopCondition::Waiting(3)),
    (libc::SYS_epoll_wait, StopCondition::Waiting(3)),
    (libc::SYS_read, StopCondition::Strict),
    (libc::SYS_write, StopCondition::Waking),
    (libc::SYS_nanosleep, StopCondition::Always),
    (libc::SYS_recvfrom, StopCondition::Strict),
    (libc::SYS_sendto, StopCondition::Addressed),
    (libc::SYS_poll, StopCondition::Waiting(2)),
    (libc::SYS_ppoll, StopCondition::Always),
    (libc::SYS_epoll_pwait2, StopCondition::Always),
    (libc::SYS_fdatasync, StopCondition::Always),
    (libc::SYS_fsync, StopCondition::Always),
    (libc::SYS_pwritev2, StopCondition::Flagged(5, SYNCED)),
    (libc::SYS_readv, StopCondition::Strict),
    (libc::SYS_writev, StopCondition::Standard),
    (libc::SYS_recvmsg, StopCondition::Strict),
    (libc::SYS_sendmsg, StopCondition::Always),
    (libc::SYS_accept, StopCondition::Strict),
    (libc::SYS_accept4, StopCondition::Strict),
    (libc::SYS_connect, StopCondition::Always),
    (libc::SYS_getsockopt, StopCondition::Error),
    (libc::SYS_bind, StopCondition::Always),
    (libc::SYS_select, StopCondition::Always),
    (libc::SYS_pselect6, StopCondition::Always),
    (libc::SYS_clock_gettime, StopCondition::Always),
    (libc::SYS_gettimeofday, StopCondition::Always),
    (libc::SYS_time, StopCondition::Always),
    (libc::SYS_times, StopCondition::Always),
    (libc::SYS_getrusage, StopCondition::Always),
    (libc::SYS_sysinfo, StopCondition::Always),
    (libc::SYS_getcpu, StopCondition::Always),
    (libc::SYS_sched_getaffinity, StopCondition::Always),
    (libc::SYS_sched_setaffinity, StopCondition::Always),
    (libc::SYS_clock_nanosleep, StopCondition::Always),
    (libc::SYS_sched_yield, StopCondition::Always),
    (libc::SYS_getrandom, StopCondition::Always),
    (libc::SYS_openat, StopCondition::Always),
    (libc::SYS_open, StopCondition::Always),
    (libc::SYS_tgkill, StopCondition::Always),
    (libc::SYS_tkill, StopCondition::Always),
    (libc::SYS_kill, StopCondition::Always),
    (libc::SYS_io_uring_setup, StopCondition::Always),
    (libc::SYS_exit_group, StopCondition::Always),
    (libc::SYS_stat, StopCondition::Always),
    (libc::SYS_fstat, StopCondition::Always),
    (libc::SYS_lstat, StopCondition::Always),
    (libc::SYS_newfstatat, StopCondition::Always),
    (libc::SYS_statx, StopCondition::Always),
    (libc::SYS_statfs, StopCondition::Always),
    (libc::SYS_fstatfs, StopCondition::Always),
    (libc::SYS_timerfd_create, StopCondition::Always),
    (libc::SYS_timerfd_settime, StopCondition::Always),
    (libc::SYS_timerfd_gettime, StopCondition::Always),
    (libc::SYS_signalfd, StopCondition::Always),
    (libc::SYS_signalfd4, StopCondition::Always),
    (libc::SYS_setitimer, StopCondition::Always),
    (libc::SYS_alarm, StopCondition::Always),
    (libc::SYS_wait4, StopCondition::Always),
    (libc::SYS_waitid, StopCondition::Always),
    (libc::SYS_rt_sigsuspend, StopCondition::Always),
    (libc::SYS_rt_sigtimedwait, StopCondition::Always),
    (libc::SYS_pause, StopCondition::Always),
    (libc::SYS_sync, StopCondition::Always),
    (libc::SYS_syncfs, StopCondition::Always),
    (libc::SYS_msync, StopCondition::Flagged(2, libc::MS_SYNC as u32)),
];

const LOAD: u16 = (libc::BPF_LD | libc::BPF_W | libc::BPF_ABS) as u16;
const EQUAL: u16 = (libc::BPF_JMP | libc::BPF_JEQ | libc::BPF_K) as u16;
const AT_LEAST: u16 = (libc::BPF_JMP | libc::BPF_JGE | libc::BPF_K) as u16;
const ANY_OF: u16 = (libc::BPF_JMP | libc::BPF_JSET | libc::BPF_K) as u16;
const RETURN: u16 = (libc::BPF_RET | libc::BPF_K) as u16;

/// `RWF_DSYNC` and `RWF_SYNC`.
pub const SYNCED: u32 = 2 | 4;

/// Where the kernel's `seccomp_data` has the number of the call and the lower half of an argument.
const NUMBER: u32 = 0;
const fn argument(index: u32) -> u32 {
    16 + 8 * index
}

const fn step(code: u16, k: u32, yes: u8, no: u8) -> sock_filter {
    sock_filter { code, jt: yes, jf: no, k }
}

/// The filter that every program begins with. It also stops at the calls of `more`, whatever their
/// arguments.
pub fn first(more: &[i64]) -> Vec<sock_filter> {
    let more = more.iter().map(|call| (*call, StopCondition::Always));
    let steps = more.chain(CALLS.iter().copied()).flat_map(|(call, when)| match when {
        StopCondition::Always => stop_at(call, &[STOP]),
        StopCondition::Standard => stop_at(call, &[step(LOAD, argument(0), 0, 0), step(AT_LEAST, 3, 0, 1), PASS, STOP]),
        StopCondition::Waking => stop_at(
            call,
            &[
                step(LOAD, argument(0), 0, 0),
                step(AT_LEAST, 3, 0, 3),
                step(LOAD, argument(2), 0, 0),
                step(EQUAL, 8, 1, 0),
                PASS,
                STOP,
            ],
        ),
        StopCondition::Flagged(index, bits) => {
            stop_at(call, &[step(LOAD, argument(index), 0, 0), step(ANY_OF, bits, 1, 0), PASS, STOP])
        }
        StopCondition::Addressed => stop_at(call, &[step(LOAD, argument(4), 0, 0), step(EQUAL, 0, 0, 1), PASS, STOP]),
        StopCondition::Waiting(index) => {
            stop_at(call, &[step(LOAD, argument(index), 0, 0), step(EQUAL, 0, 0, 1), PASS, STOP])
        }
        StopCondition::Error => {
            stop_at(call, &[step(LOAD, argument(2), 0, 0), step(EQUAL, libc::SO_ERROR as u32, 1, 0), PASS, STOP])
        }
        StopCondition::Strict => Vec::new(),
    });
    whole(steps.collect())
}

/// The filter that is added for a process that waits where others do not.
pub fn strict() -> Vec<sock_filter> {
    let calls = CALLS.iter().filter(|(_, when)| matches!(when, StopCondition::Strict | StopCondition::Waiting(_)));
    whole(calls.flat_map(|(call, _)| stop_at(*call, &[STOP])).collect())
}

const STOP: sock_filter = step(RETURN, libc::SECCOMP_RET_TRACE, 0, 0);
const PASS: sock_filter = step(RETURN, libc::SECCOMP_RET_ALLOW, 0, 0);

fn stop_at(call: i64, rest: &[sock_filter]) -> Vec<sock_filter> {
    [&[step(EQUAL, call as u32, 0, rest.len() as u8)], rest].concat()
}

fn whole(steps: Vec<sock_filter>) -> Vec<sock_filter> {
    [vec![step(LOAD, NUMBER, 0, 0)], steps, vec![PASS]].concat()
}
