//! The table of intercepted system calls. It gives both the seccomp filter and the dispatch. All
//! other calls run at native speed.

use libc::*;
use rustix::io::Errno;

use crate::disk::SYS_IO_PGETEVENTS;
use crate::inspect::observer::CallBreakpoint;
use crate::spawn::filter::Condition::{self, Always, AnyBit, OneOf, Unless};
use crate::syscall::execution::{CallResult, Outcome};
use crate::world::World;

/// Handles the call at which the thread with this index is stopped.
type Handler = fn(&mut World, usize) -> CallResult;

/// `futex_waitv`, `futex_wake`, `futex_wait` and `futex_requeue`.
const FUTEX2: &[i64] = &[449, 454, 455, 456];

#[rustfmt::skip]
pub const CALLS: &[(&[i64], Condition, Handler)] = &[
    // Descriptors
    (&[SYS_read, SYS_readv, SYS_recvfrom, SYS_recvmsg, SYS_recvmmsg, SYS_accept, SYS_accept4, SYS_pread64, SYS_preadv, SYS_preadv2],
        Always, |world, index| world.transfer(index, false)),
    (&[SYS_write, SYS_writev, SYS_sendto, SYS_sendmsg, SYS_sendmmsg, SYS_pwrite64, SYS_pwritev, SYS_pwritev2],
        Always, |world, index| world.transfer(index, true)),
    (&[SYS_epoll_wait, SYS_epoll_pwait2, SYS_poll, SYS_ppoll, SYS_select, SYS_pselect6], Always, World::poll_call),
    // A poll without a timeout stops only so that a spinning thread can be preempted. Go's scheduler never spins on one,
    // and makes one in five calls so. It asks for 128 events and, unlike a C library, gives no size of a signal mask.
    (&[SYS_epoll_pwait], Unless(&[(2, 128), (3, 0), (4, 0)], (5, 8)), World::poll_call),
    (&[SYS_tee, SYS_vmsplice, SYS_flock], Always, World::opaque_call),
    (&[SYS_fcntl], OneOf(1, &[F_SETLKW, F_OFD_SETLKW, F_GETFL]), World::fcntl),

    // Network
    (&[SYS_socket], OneOf(2, &[IPPROTO_MPTCP]), World::multipath_socket),
    (&[SYS_connect], Always, World::connect_call),
    (&[SYS_bind], Always, World::bind_call),
    (&[SYS_listen], Always, World::listen_call),
    (&[SYS_shutdown], Always, World::shutdown_call),
    (&[SYS_getpeername], Always, World::getpeername),
    (&[SYS_setsockopt], Always, World::setsockopt),
    (&[SYS_getsockopt], Always, World::getsockopt),
    (&[SYS_ioctl], OneOf(1, &[TIOCOUTQ as i32]), World::send_queue_call),
    (&[SYS_splice, SYS_sendfile], Always, World::send_file),

    // Files
    (&[SYS_open, SYS_openat], Always, World::open),
    (&[SYS_creat, SYS_openat2], Always, World::open_variant),
    (&[SYS_mkdir, SYS_mkdirat, SYS_mknod, SYS_mknodat, SYS_link, SYS_linkat, SYS_symlink, SYS_symlinkat], Always, World::create_name),
    (&[SYS_unlink, SYS_unlinkat, SYS_rmdir], Always, World::remove_name),
    (&[SYS_rename, SYS_renameat, SYS_renameat2], Always, World::rename),
    (&[SYS_getdents64], Always, World::list_directory),
    (&[SYS_stat, SYS_fstat, SYS_lstat, SYS_newfstatat, SYS_statx], Always, World::describe_file),
    (&[SYS_statfs, SYS_fstatfs], Always, World::describe_file_system),
    (&[SYS_utime, SYS_utimes, SYS_futimesat, SYS_utimensat], Always, World::set_file_times),
    (&[SYS_chmod, SYS_fchmod, SYS_fchmodat, SYS_chown, SYS_fchown, SYS_lchown, SYS_fchownat], Always, World::set_file_status),
    (&[SYS_truncate, SYS_ftruncate], Always, World::truncate),
    (&[SYS_fallocate], Always, World::fallocate),
    (&[SYS_copy_file_range], Always, World::copy_call),
    (&[SYS_mmap], AnyBit(3, MAP_SHARED), World::map_shared),
    (&[SYS_mprotect], AnyBit(2, PROT_WRITE), World::unprotect),
    (&[SYS_msync], AnyBit(2, MS_SYNC), World::msync),
    (&[SYS_fsync, SYS_fdatasync], Always, World::fsync),
    (&[SYS_sync, SYS_syncfs], Always, World::sync_disk),
    (&[SYS_sync_file_range], Always, World::sync_file_range),
    (&[SYS_io_setup], Always, World::io_setup),
    (&[SYS_io_destroy], Always, World::io_destroy),
    (&[SYS_io_submit], Always, World::io_submit),
    (&[SYS_io_cancel], Always, World::io_cancel),
    (&[SYS_io_getevents, SYS_IO_PGETEVENTS], Always, World::io_getevents),

    // Clocks and timers
    (&[SYS_clock_gettime, SYS_gettimeofday, SYS_time], Always, World::read_clock),
    (&[SYS_times], Always, World::times),
    (&[SYS_getrusage], Always, World::getrusage),
    (&[SYS_adjtimex, SYS_clock_adjtime], Always, World::adjtimex),
    (&[SYS_nanosleep, SYS_clock_nanosleep], Always, World::sleep),
    (&[SYS_timerfd_create], Always, World::create_timerfd),
    (&[SYS_timer_create], Always, World::create_posix_timer),
    (&[SYS_timerfd_settime, SYS_timerfd_gettime, SYS_timer_settime, SYS_timer_gettime, SYS_timer_getoverrun, SYS_timer_delete],
        Always, World::timer_call),
    (&[SYS_alarm, SYS_setitimer, SYS_getitimer], Always, World::alarm_call),

    // Threads, processes and signals
    (&[SYS_futex], Always, World::futex),
    (&[SYS_sched_yield], Always, World::sched_yield),
    (&[SYS_execve, SYS_execveat], Always, World::exec),
    (&[SYS_exit_group], Always, World::exit_group),
    (&[SYS_wait4, SYS_waitid], Always, World::wait_for_child),
    (&[SYS_kill, SYS_tkill, SYS_tgkill, SYS_rt_sigqueueinfo, SYS_rt_tgsigqueueinfo, SYS_pidfd_send_signal], Always, World::send_signal),
    (&[SYS_signalfd, SYS_signalfd4], Always, World::signalfd),
    (&[SYS_rt_sigsuspend, SYS_rt_sigtimedwait, SYS_pause, SYS_semop, SYS_semtimedop, SYS_msgrcv, SYS_msgsnd, SYS_mq_timedsend,
        SYS_mq_timedreceive], Always, World::opaque_call),

    // The machine
    (&[SYS_getrandom], Always, World::getrandom),
    (&[SYS_sysinfo], Always, World::sysinfo),
    (&[SYS_getcpu], Always, World::getcpu),
    (&[SYS_sched_getaffinity], Always, World::sched_getaffinity),
    (&[SYS_sched_setaffinity], Always, World::sched_setaffinity),
    // `rseq` would reveal the real CPU. Every C library works without it.
    (&[SYS_rseq], Always, |_, _| Err(Errno::NOSYS)),

    // Not modelled
    (&[SYS_io_uring_setup], Always, |world, index| world.refuse(index, "`io_uring`")),
    (FUTEX2, Always, |world, index| world.refuse(index, "`futex_waitv` or another call of futex2")),
    (&[SYS_perf_event_open], Always, |world, index| world.refuse(index, "`perf_event_open`")),
    (&[SYS_userfaultfd], Always, |world, index| world.refuse(index, "`userfaultfd`")),
    (&[SYS_mq_notify], Always, |world, index| world.refuse(index, "`mq_notify`")),
    (&[SYS_ptrace], Always, |world, index| world.refuse(index, "`ptrace`")),
];

/// The further calls that are intercepted in containers.
#[rustfmt::skip]
pub const CONTAINER_CALLS: &[(&[i64], Condition, Handler)] = &[
    (&[SYS_getuid, SYS_geteuid, SYS_getresuid, SYS_setuid, SYS_setreuid, SYS_setresuid, SYS_setfsuid, SYS_getgid, SYS_getegid,
        SYS_getresgid, SYS_setgid, SYS_setregid, SYS_setresgid, SYS_setfsgid, SYS_getgroups, SYS_setgroups, SYS_capget, SYS_capset],
        Always, World::credentials_call),
    (&[SYS_prctl], OneOf(0, crate::identity::credentials::PRCTL_OPTIONS), World::credentials_call),
    // These only have their permissions checked.
    (&[SYS_access, SYS_faccessat, SYS_faccessat2], Always, |_, _| Ok(Outcome::Run)),
];

/// The handlers by system call number.
static HANDLERS: [Option<Handler>; 512] = {
    let (mut handlers, mut row) = ([None; 512], 0);
    while row < CALLS.len() + CONTAINER_CALLS.len() {
        let (calls, _, handler) = if row < CALLS.len() { CALLS[row] } else { CONTAINER_CALLS[row - CALLS.len()] };
        let mut column = 0;
        while column < calls.len() {
            handlers[calls[column] as usize] = Some(handler);
            column += 1;
        }
        row += 1;
    }
    handlers
};

impl World {
    /// Handles the call at which a thread is stopped. Returns whether to resume the thread now.
    pub(crate) fn dispatch(&mut self, index: usize) -> bool {
        self.call_was_idle = false;
        self.update_breakpoints(index);
        if self.stops_before_file_call(index) {
            return false;
        }
        let (described, was_waiting) = (self.describe_call(index), self.threads[index].pending.is_some());
        let handler = HANDLERS.get(self.threads[index].call() as usize).copied().flatten();
        self.caller = self.threads[index].credentials.as_ref().map(|own| own.owner());
        let outcome = self
            .check_permissions(index)
            .and_then(|()| handler.map_or(Ok(Outcome::Run), |handler| handler(self, index)));
        self.caller = None;
        let mut outcome = outcome.unwrap_or_else(|error| Outcome::Return(crate::syscall::execution::failure(error)));
        if self.breakpoint.is_some() {
            return false;
        }
        if outcome == Outcome::Run && matches!(self.threads[index].breakpoint, CallBreakpoint::After(_)) {
            outcome = self.execute(index).into();
        }
        if let Some(call) = described.filter(|_| !(was_waiting && outcome == Outcome::Suspended)) {
            self.log_call(self.threads[index].node, call, outcome);
        }
        if self.threads[index].is_dead() {
            return false;
        }
        if let Outcome::Return(value) = outcome {
            self.set_result(index, value);
        }
        let thread = &mut self.threads[index];
        if outcome != Outcome::Suspended {
            thread.pending = None;
            self.stop_if_returned(index);
        } else if thread.is_ready() {
            return true;
        }
        self.count_idle_calls(index);
        // Others may run between an emulated call and the code after it.
        let thread = &mut self.threads[index];
        thread.slice = thread.slice.saturating_sub(u32::from(outcome != Outcome::Run));
        thread.is_ready() && (outcome == Outcome::Run || thread.slice > 0)
    }

    /// Fails a call as a kernel without the feature does, and names the feature in the report.
    pub(crate) fn refuse(&mut self, index: usize, feature: &str) -> CallResult {
        self.note_unmodelled(index, format!("{feature}, which fails with `ENOSYS`"));
        Err(Errno::NOSYS)
    }

    fn fcntl(&mut self, index: usize) -> CallResult {
        let gets_flags = self.threads[index].registers.rsi as i32 == F_GETFL;
        if gets_flags { self.get_file_flags(index) } else { self.opaque_call(index) }
    }

    /// Multipath TCP falls back to plain TCP if the peer does not speak it, and here none does.
    fn multipath_socket(&mut self, index: usize) -> CallResult {
        let plain = crate::syscall::execution::with_argument(self.threads[index].registers, 2, IPPROTO_TCP as u64);
        Ok(self.execute_as(index, &plain).into())
    }

    fn sched_yield(&mut self, index: usize) -> CallResult {
        self.idle_call(index);
        self.threads[index].slice = 0;
        Ok(Outcome::Return(0))
    }

    fn signalfd(&mut self, index: usize) -> CallResult {
        if let Some(process) = self.processes.get_mut(&self.threads[index].process) {
            (process.has_signalfd, process.may_have_signal) = (true, true);
        }
        Ok(Outcome::Run)
    }
}
