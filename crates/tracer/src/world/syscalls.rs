//! The table of intercepted system calls. It gives both the seccomp filter and the dispatch. All
//! other calls run at native speed.

use libc::{
    F_GETFL, F_OFD_SETLK, F_OFD_SETLKW, F_SETLK, F_SETLKW, IPPROTO_MPTCP, MAP_SHARED, MS_SYNC, PROT_WRITE, TIOCOUTQ,
    sock_filter,
};
use rustix::fs::FileType;
use rustix::io::Errno;

use super::World;
use crate::arch::nr::*;
use crate::data::RefusedAccess;
use crate::disk::{Caller, handlers as disk};
use crate::handlers::open::{self, OpenCall, OpenTarget};
use crate::handlers::{
    clocks, futex, identities, ipc, limits, machine, poll, processes, pty, signals, sockets, terminal, timers,
};
use crate::ids::ThreadId;
use crate::kernel::terminals::{MASTER, is_terminal};
use crate::machine::ProcessView;
use crate::network::handlers as network;
use crate::process::Thread;
use crate::scheduler::{CallProgress, LanguageRuntime, ThreadState};
use crate::spawn::Sandbox;
use crate::spawn::filter::Condition::{self, Always, AnyBit, OneOf, Unless};
use crate::spawn::filter::compile;
use crate::syscall::{CallEffects, CallResult, Outcome, Syscall, Transfer, failure, opaque_call, stream_transfer};

/// Calls a handler with the parts that it needs.
type Route = fn(&mut World, &mut Syscall) -> CallResult;

#[rustfmt::skip]
const CALLS: &[(&[i64], Condition, Route)] = &[
    // Descriptors
    (&[SYS_read, SYS_readv, SYS_recvfrom, SYS_recvmsg, SYS_recvmmsg, SYS_accept, SYS_accept4,
        SYS_pread64, SYS_preadv, SYS_preadv2],
        Always, |w, call| w.route_transfer(call, false)),
    (&[SYS_write, SYS_writev, SYS_sendto, SYS_sendmsg, SYS_sendmmsg, SYS_pwrite64, SYS_pwritev, SYS_pwritev2],
        Always, |w, call| w.route_transfer(call, true)),
    (&[SYS_epoll_wait, SYS_epoll_pwait2, SYS_poll, SYS_ppoll, SYS_select, SYS_pselect6],
        Always, |w, call| poll::poll(call, &w.clock)),
    // A poll without a timeout stops only so that a spinning thread can be preempted. Go's scheduler
    // never spins on one, and makes one in five calls so. It asks for 128 events and, unlike a C
    // library, gives no size of a signal mask.
    (&[SYS_epoll_pwait], Unless(&[(2, 128), (3, 0), (4, 0)], (5, 8)), |w, call| poll::poll(call, &w.clock)),
    (&[SYS_tee, SYS_vmsplice, SYS_flock], Always, |w, call| opaque_call(call, &w.clock)),
    (&[SYS_fcntl], OneOf(1, &[F_SETLK, F_SETLKW, F_OFD_SETLK, F_OFD_SETLKW, F_GETFL]), World::route_fcntl),

    // Network
    (&[SYS_socket], OneOf(2, &[IPPROTO_MPTCP]), |_, call| network::multipath_socket(call)),
    (&[SYS_connect], Always, World::route_connect),
    (&[SYS_bind], Always, |w, call| sockets::bind(call, &mut w.network, &mut w.storage, &w.clock)),
    (&[SYS_listen], Always, |w, call| network::listen(call, &mut w.network, &w.processes)),
    (&[SYS_shutdown], Always, |w, call| w.network_call(call, network::shutdown)),
    (&[SYS_getpeername], Always, |w, call| network::getpeername(call, &w.network)),
    (&[SYS_setsockopt], Always, |w, call| w.network_call(call, network::setsockopt)),
    (&[SYS_getsockopt], Always, World::route_getsockopt),
    (&[SYS_ioctl], OneOf(1, &[TIOCOUTQ as i32]), |w, call| network::send_queue(call, &w.network)),
    (&[SYS_splice, SYS_sendfile], Always, World::route_splice),

    // Files
    (&[SYS_open, SYS_openat], Always, World::route_open),
    (&[SYS_creat, SYS_openat2], Always, |w, call| w.observed_disk_call(call, disk::open_variant)),
    (&[SYS_mkdir, SYS_mkdirat, SYS_mknod, SYS_mknodat, SYS_link, SYS_linkat, SYS_symlink, SYS_symlinkat],
        Always, |w, call| w.disk_call(call, disk::create_name)),
    (&[SYS_unlink, SYS_unlinkat, SYS_rmdir], Always, |w, call| w.disk_call(call, disk::remove_name)),
    (&[SYS_rename, SYS_renameat, SYS_renameat2], Always, |w, call| w.disk_call(call, disk::rename)),
    (&[SYS_getdents64], Always, World::list_directory),
    (&[SYS_stat, SYS_fstat, SYS_lstat, SYS_newfstatat],
        Always, |w, call| disk::stat(call, &mut w.storage, &w.clock, &w.processes, &w.identities)),
    (&[SYS_statx], Always, |w, call| disk::statx(call, &mut w.storage, &w.clock, &w.processes, &w.identities)),
    (&[SYS_statfs, SYS_fstatfs], Always, |w, call| disk::statfs(call, &mut w.storage)),
    (&[SYS_utime, SYS_utimes, SYS_futimesat, SYS_utimensat],
        Always, |w, call| disk::set_times(call, &mut w.storage, &w.clock)),
    (&[SYS_chmod, SYS_fchmod, SYS_fchmodat, SYS_fchmodat2],
        Always, |w, call| disk::chmod(call, &mut w.storage, &w.clock)),
    (&[SYS_chown, SYS_fchown, SYS_lchown, SYS_fchownat], Always, |w, call| w.disk_call(call, disk::chown)),
    (&[SYS_truncate, SYS_ftruncate], Always, |w, call| w.disk_call(call, disk::truncate)),
    (&[SYS_fallocate], Always, |w, call| w.disk_call(call, disk::fallocate)),
    (&[SYS_copy_file_range], Always, |w, call| w.observed_disk_call(call, disk::copy)),
    (&[SYS_mmap], AnyBit(3, MAP_SHARED), |w, call| w.disk_call(call, disk::map_shared)),
    (&[SYS_mprotect], AnyBit(2, PROT_WRITE), |w, call| w.disk_call(call, disk::unprotect)),
    (&[SYS_msync], AnyBit(2, MS_SYNC), |w, call| w.disk_call(call, disk::msync)),
    (&[SYS_fsync, SYS_fdatasync], Always, |w, call| w.disk_call(call, disk::fsync)),
    (&[SYS_sync], Always, |w, call| w.disk_call(call, disk::sync)),
    (&[SYS_syncfs], Always, |w, call| w.disk_call(call, disk::syncfs)),
    (&[SYS_sync_file_range], Always, |w, call| w.disk_call(call, disk::sync_file_range)),
    (&[SYS_io_setup], Always, |w, call| disk::io_setup(call, &mut w.storage)),
    (&[SYS_io_destroy], Always, |w, call| disk::io_destroy(call, &mut w.storage, &w.processes, &mut w.scheduler)),
    (&[SYS_io_submit], Always, World::io_submit),
    (&[SYS_io_cancel], Always, |_, call| disk::io_cancel(call)),
    (&[SYS_io_getevents, SYS_io_pgetevents], Always, |w, call| disk::io_getevents(call, &w.storage, &w.clock)),

    // Clocks
    (&[SYS_clock_gettime], Always, |w, call| clocks::clock_gettime(call, &mut w.clock, &w.processes)),
    (&[SYS_gettimeofday], Always, |w, call| clocks::gettimeofday(call, &mut w.clock)),
    (&[SYS_time], Always, |w, call| clocks::time(call, &mut w.clock)),
    (&[SYS_times], Always, |w, call| clocks::times(call, &w.clock, &w.processes)),
    (&[SYS_getrusage], Always, |w, call| clocks::getrusage(call, &w.processes)),
    (&[SYS_adjtimex, SYS_clock_adjtime], Always, |w, call| clocks::adjtimex(call, &w.clock)),
    (&[SYS_nanosleep, SYS_clock_nanosleep], Always, World::route_sleep),

    // Timers
    (&[SYS_timerfd_create], Always, |w, call| timers::timerfd_create(call, &mut w.timers, &w.processes)),
    (&[SYS_timerfd_settime], Always, |w, call| timers::timerfd_settime(call, &mut w.timers, &w.clock)),
    (&[SYS_timerfd_gettime], Always, |w, call| timers::timerfd_gettime(call, &w.timers, &w.clock)),
    (&[SYS_timer_create], Always, |w, call| timers::timer_create(call, &mut w.timers, &w.processes)),
    (&[SYS_timer_settime], Always, |w, call| timers::timer_settime(call, &mut w.timers, &w.clock)),
    (&[SYS_timer_gettime], Always, |w, call| timers::timer_gettime(call, &w.timers, &w.clock)),
    (&[SYS_timer_getoverrun], Always, |w, call| timers::timer_getoverrun(call, &w.timers)),
    (&[SYS_timer_delete], Always, |w, call| timers::timer_delete(call, &mut w.timers)),
    (&[SYS_alarm], Always, |w, call| timers::alarm(call, &mut w.timers, &w.clock, &w.processes)),
    (&[SYS_setitimer], Always, |w, call| timers::setitimer(call, &mut w.timers, &w.clock, &w.processes)),
    (&[SYS_getitimer], Always, |w, call| timers::getitimer(call, &w.timers, &w.clock)),

    // Threads, processes and signals
    (&[SYS_futex], Always, |w, call| futex::futex(call, &mut w.scheduler, &w.processes, &w.clock)),
    (&[SYS_sched_yield], Always, |w, call| processes::sched_yield(call, &mut w.scheduler)),
    (&[SYS_execve, SYS_execveat],
        Always, |w, call| processes::execve(call, &mut w.processes, &mut w.scheduler, &w.watchdog)),
    (&[SYS_exit_group], Always, |w, call| processes::exit_group(call, &mut w.processes, &mut w.scheduler)),
    (&[SYS_wait4, SYS_waitid], Always, |w, call| processes::wait_for_child(call, &w.clock)),
    (&[SYS_kill, SYS_tkill, SYS_tgkill, SYS_rt_sigqueueinfo, SYS_rt_tgsigqueueinfo, SYS_pidfd_send_signal],
        Always, |w, call| signals::send_signal(call, &mut w.processes, &mut w.scheduler, &w.identities)),
    (&[SYS_signalfd, SYS_signalfd4], Always, |w, call| signals::signalfd(call, &mut w.processes)),
    (&[SYS_rt_sigsuspend, SYS_rt_sigtimedwait, SYS_pause], Always, |w, call| opaque_call(call, &w.clock)),
    (&[SYS_semop, SYS_semtimedop, SYS_msgrcv, SYS_msgsnd], Always, World::route_ipc),
    (&[SYS_mq_timedsend, SYS_mq_timedreceive], Always, |w, call| opaque_call(call, &w.clock)),

    // The machine
    (&[SYS_getrandom], Always, |w, call| machine::getrandom(call, &mut w.machine)),
    (&[SYS_sysinfo], Always, |w, call| machine::sysinfo(call, &w.clock)),
    (&[SYS_getcpu], Always, |_, call| machine::getcpu(call)),
    (&[SYS_sched_getaffinity], Always, |w, call| machine::sched_getaffinity(call, &w.machine, &w.processes)),
    (&[SYS_sched_setaffinity], Always, |w, call| machine::sched_setaffinity(call, &w.machine)),
    // `rseq` would reveal the real CPU. Every C library works without it.
    (&[SYS_rseq], Always, |_, _| Err(Errno::NOSYS)),

    // Not modelled
    (&[SYS_io_uring_setup], Always, |_, call| call.refuse("`io_uring`")),
    (&[SYS_futex_waitv, SYS_futex_wake, SYS_futex_wait, SYS_futex_requeue],
        Always, |_, call| call.refuse("`futex_waitv` or another call of futex2")),
    (&[SYS_perf_event_open], Always, |_, call| call.refuse("`perf_event_open`")),
    (&[SYS_userfaultfd], Always, |_, call| call.refuse("`userfaultfd`")),
    (&[SYS_mq_notify], Always, |_, call| call.refuse("`mq_notify`")),
    (&[SYS_ptrace], Always, |_, call| call.refuse("`ptrace`")),
];

/// The calls that would show assize's caller. They are intercepted in containers and isolated programs.
#[rustfmt::skip]
const CALLER_CALLS: &[(&[i64], Condition, Route)] = &[
    (&[SYS_getrlimit, SYS_setrlimit, SYS_prlimit64], Always, |w, call| limits::prlimit(call, &mut w.processes)),
    (&[SYS_getgroups], Always, |_, call| identities::getgroups(call)),
];

/// The further calls that are intercepted in containers.
#[rustfmt::skip]
const CONTAINER_CALLS: &[(&[i64], Condition, Route)] = &[
    (&[SYS_getuid, SYS_geteuid, SYS_getresuid, SYS_setfsuid, SYS_getgid, SYS_getegid, SYS_getresgid, SYS_setfsgid,
        SYS_capget],
        Always, |_, call| identities::read_credentials(call)),
    (&[SYS_setuid, SYS_setreuid, SYS_setresuid, SYS_setgid, SYS_setregid, SYS_setresgid], Always, World::route_set_ids),
    (&[SYS_setgroups, SYS_capset], Always, |w, call| identities::change_credentials(call, &mut w.identities)),
    (&[SYS_prctl],
        OneOf(0, identities::PRCTL_OPTIONS), |w, call| identities::change_credentials(call, &mut w.identities)),
    (&[SYS_semget, SYS_shmget, SYS_msgget, SYS_semctl, SYS_shmctl, SYS_msgctl, SYS_shmat, SYS_mq_open, SYS_mq_unlink],
        Always, World::route_ipc),
    (&[SYS_mlock, SYS_mlock2, SYS_mlockall], Always, |w, call| limits::lock_memory(call, &w.processes)),
    (&[SYS_chroot], Always, |_, call| identities::chroot(call)),
    (&[SYS_setxattr, SYS_lsetxattr, SYS_fsetxattr, SYS_removexattr, SYS_lremovexattr, SYS_fremovexattr,
        SYS_setxattrat, SYS_removexattrat],
        Always, |w, call| disk::change_extended_attribute(call, &mut w.storage)),
    // These only have their permissions checked.
    (&[SYS_access, SYS_faccessat, SYS_faccessat2, SYS_chdir], Always, |_, _| Ok(Outcome::Run)),
];

/// The routes by system call number. As a `static`, it would bring every handler into the program of the unit tests.
const ROUTES: &[Option<Route>; 512] = &{
    let mut routes = [None; 512];
    add_routes(&mut routes, CALLS);
    add_routes(&mut routes, CALLER_CALLS);
    add_routes(&mut routes, CONTAINER_CALLS);
    routes
};

const fn add_routes(routes: &mut [Option<Route>], mut rows: &[(&[i64], Condition, Route)]) {
    while let [(calls, _, route), further_rows @ ..] = rows {
        let mut index = 0;
        while index < calls.len() {
            let previous = routes[calls[index] as usize].replace(*route);
            assert!(previous.is_none(), "a call has one row");
            index += 1;
        }
        rows = further_rows;
    }
}

pub(super) fn seccomp_filter(sandbox: &Sandbox) -> Vec<sock_filter> {
    let further = if sandbox.container.is_some() { CONTAINER_CALLS } else { &[] };
    let of_caller = if sandbox.container.is_some() || sandbox.is_isolated { CALLER_CALLS } else { &[] };
    compile(CALLS.iter().chain(of_caller).chain(further).map(|&(calls, condition, _)| (calls, condition)))
}

/// The way from a call to its handler, and back.
impl World {
    /// Handles the call at which a thread is stopped. Returns whether to resume the thread now.
    pub(super) fn dispatch(&mut self, thread: ThreadId) -> bool {
        self.inspection.functions.update(&self.processes[thread], &self.processes);
        let task = &mut self.scheduler[thread];
        let mut call =
            Syscall::new(thread, task, &self.processes, &self.identities, &self.watchdog, self.clock.elapsed());
        let outcome = self.handle_observed(&mut call);
        outcome.iter().for_each(|outcome| call.classify(outcome));
        self.stop_at_calls();
        let effects = call.into_effects();
        let progress = effects.progress;
        self.apply_effects(thread, effects);
        let Some(outcome) = outcome else {
            self.scheduler[thread].dispatch_again();
            return false;
        };
        self.processes[thread].is_live() && self.apply_outcome(thread, outcome, progress)
    }

    /// `None` if the world stops at a breakpoint before the call.
    fn handle_observed(&mut self, call: &mut Syscall) -> Option<Outcome> {
        if self.inspection.observer.stops_before_file_call(call) {
            return None;
        }
        let description = self.inspection.calls.describe(call);
        let mut outcome = self.handle(call).unwrap_or_else(|error| Outcome::Return(failure(error)));
        if self.inspection.observer.has_stopped() {
            return None;
        }
        let is_held = self.inspection.functions.holds_after_call(call.thread)
            || self.scheduler[call.thread].next_switch.is_some();
        if matches!(outcome, Outcome::Run) && (is_held || self.inspection.observer.stops_after(call.thread)) {
            outcome = call.execute().into();
        }
        let thread = &self.processes[call.thread];
        if self.inspection.functions.tests.is_tested(thread) {
            self.inspection.timeouts.note_call(thread, self.scheduler[thread.id].runtime, &outcome, self.clock.now());
        }
        log::trace!("{}: {}{outcome}", self.processes[call.thread], call.request().name());
        if let Some(description) = description {
            self.inspection.calls.record(description, &outcome);
        }
        Some(outcome)
    }

    fn handle(&mut self, call: &mut Syscall) -> CallResult {
        open::simplify_openat2(call);
        self.inspection.host_files.note_call(call, self.project_path.as_ref());
        if self.caches_bytecode {
            crate::handlers::bytecode::fall_back_to_installed(call);
        }
        if let Some(files) = &mut self.project_files {
            files.before_call(call, &mut self.storage)?;
        }
        disk::check_permissions(call, &mut self.storage)?;
        if let Some(rights) = &self.rights_of_nodes
            && self.processes.is_under_test(&self.processes[call.thread])
        {
            disk::check_permissions_on_host(call, &mut self.storage, rights, &self.options.folder)?;
        }
        if self.writable_files.is_some()
            && call.credentials().is_none()
            && let Some(path) = disk::read_only_target(call)
        {
            self.network.outside.refuse(RefusedAccess::Write(path));
        }
        if let Some(mut files) = disk::ContainerFiles::from_call(call, &mut self.storage, &self.processes) {
            files.before_call(call)?;
        }
        match ROUTES.get(call.number as usize) {
            Some(Some(route)) => route(self, call),
            // A program's own seccomp filter has asked for this stop.
            _ => Ok(Outcome::Run),
        }
    }

    fn list_directory(&mut self, call: &mut Syscall) -> CallResult {
        let hidden = self.project_files.as_mut().and_then(|files| files.hidden_name(call));
        disk::list_directory(call, &mut self.storage, &self.clock, hidden)
    }

    fn apply_effects(&mut self, thread: ThreadId, effects: CallEffects) {
        let Thread { node, process, .. } = self.processes[thread];
        if self.processes[thread].is_live() {
            self.scheduler[thread].set_pending_call(effects.pending);
        }
        if effects.found_no_signal {
            self.processes.note_no_signal(process);
        }
        if effects.is_activity {
            self.scheduler.activity.note(node);
        }
        for feature in effects.unmodelled {
            self.inspection.unmodelled.note(node, feature);
        }
        if let Some(stop) = effects.stop
            && self.processes[thread].is_live()
        {
            self.handle_stop(thread, stop);
        }
        self.follow_process_events();
        if self.timers.must_fire() {
            self.fire_timers();
        }
    }

    /// Returns whether to resume the thread now.
    fn apply_outcome(&mut self, thread: ThreadId, outcome: Outcome, progress: CallProgress) -> bool {
        let is_emulated = !matches!(outcome, Outcome::Run);
        if outcome.returns() {
            self.scheduler[thread].set_pending_call(None);
            self.inspection.observer.call_returned(thread);
        }
        match outcome {
            Outcome::Return(value) => self.processes[thread].set_result(value),
            Outcome::Block { wake_on, due } => self.scheduler.block(thread, wake_on, due),
            Outcome::WaitForDisk { result, due } => self.scheduler.suspend(thread, ThreadState::Disk(result), due),
            Outcome::Suspended if self.scheduler[thread].is_ready() => return true,
            Outcome::Suspended | Outcome::Run => {}
        }
        self.scheduler.count_call(thread, progress, self.clock.now());
        let task = &mut self.scheduler[thread];
        if !is_emulated || task.free_calls.covers_call() {
            return task.is_ready();
        }
        // Others may run between an emulated call and the code after it.
        task.shorten_slice();
        task.is_ready() && task.has_slice_left()
    }
}

/// The calls whose handler depends on their arguments.
impl World {
    fn route_transfer(&mut self, call: &mut Syscall, writes: bool) -> CallResult {
        if [SYS_write, SYS_writev].contains(&call.number)
            && let Some(log) = terminal::log_behind(call, call.args[0], &self.processes)
        {
            self.inspection.record_output(call, &mut self.scheduler.polling, self.clock.now());
            return terminal::write(call, log);
        }
        let Some(transfer) = Transfer::decode(call, writes)? else { return Ok(Outcome::Run) };
        let file_type = FileType::from_raw_mode(transfer.stat.st_mode);
        if !writes && (file_type.is_file() || machine::is_random_device(&transfer.stat)) {
            call.note_file_read();
        }
        if file_type.is_socket() || (file_type.is_fifo() && !writes) {
            sockets::note_work(call, &transfer, &mut self.scheduler.polling);
        }
        match file_type {
            FileType::RegularFile if call.is_log(&transfer.stat) => {
                if writes {
                    self.inspection.record_output(call, &mut self.scheduler.polling, self.clock.now());
                }
                Ok(Outcome::Run)
            }
            FileType::RegularFile if self.storage.is_exempt(&transfer.stat) => Ok(Outcome::Run),
            FileType::RegularFile => self.observed_disk_call(call, |call, storage, env, observer| {
                disk::file_transfer(call, storage, env, observer, transfer)
            }),
            FileType::CharacterDevice if !writes && machine::is_random_device(&transfer.stat) => {
                machine::read_random_device(call, &mut self.machine)
            }
            FileType::CharacterDevice if is_terminal(&transfer.stat) => self.route_terminal(call, transfer),
            FileType::Directory | FileType::BlockDevice => Ok(Outcome::Run),
            FileType::Socket => {
                if [SYS_accept, SYS_accept4].contains(&call.number) {
                    self.storage.note_server(call.node, call.process);
                }
                self.socket_transfer(call, transfer)
            }
            _ => stream_transfer(call, &self.clock, transfer),
        }
    }

    fn route_terminal(&mut self, call: &mut Syscall, transfer: Transfer) -> CallResult {
        let is_input = transfer.writes && transfer.stat.st_rdev == MASTER;
        let outcome = pty::transfer(call, &self.clock, &mut self.terminals, transfer)?;
        if is_input {
            pty::follow_signal_keys(call, &mut self.processes, &mut self.scheduler);
        }
        Ok(outcome)
    }

    fn route_splice(&mut self, call: &mut Syscall) -> CallResult {
        // As for a log. Programs then fall back on `write`.
        if terminal::is_copy_target(call) { Err(Errno::INVAL) } else { self.splice(call) }
    }

    fn route_sleep(&mut self, call: &mut Syscall) -> CallResult {
        let is_go = self.scheduler[call.thread].runtime == LanguageRuntime::Go;
        if is_go && self.is_ordered(call.thread) && clocks::is_back_off(call) {
            call.note_idle();
            return Ok(Outcome::Return(0));
        }
        clocks::sleep(call, &self.clock, self.options.shortest_sleep)
    }

    fn route_connect(&mut self, call: &mut Syscall) -> CallResult {
        sockets::note_connect(call, &mut self.scheduler.polling, &self.clock);
        self.network_call(call, network::connect)
    }

    fn route_open(&mut self, call: &mut Syscall) -> CallResult {
        let Some(open) = OpenCall::decode(call) else { return Ok(Outcome::Run) };
        if open.may_be_library() {
            self.inspection.functions.invalidate(call.process);
        }
        if let Some(order) = &self.scheduler.order
            && !order.options.is_for_nodes
            && self.inspection.functions.tests.contains(&self.processes[call.thread])
            && let Some(text) = self.python_hook.source_for(call, &open, order.options.limit)?
        {
            self.scheduler[call.thread].runtime = LanguageRuntime::Python;
            return self.open_text(call, &open, &text);
        }
        match open.target(call) {
            OpenTarget::Log => open::reopen_log(call, &open),
            OpenTarget::MachineFile => self.route_machine_file(call, &open),
            OpenTarget::NewTerminal => pty::open_master(call, &mut self.storage),
            // It has the real owners. Without it, `ipcs` asks for the status of each object.
            OpenTarget::IpcList => Err(Errno::NOENT),
            OpenTarget::Fifo(fifo) => open::open_fifo(call, &open, &fifo, &self.clock),
            OpenTarget::Disk => self.observed_disk_call(call, |call, storage, env, observer| {
                disk::open_on_disk(call, storage, env, observer, open.path)
            }),
        }
    }

    fn route_machine_file(&mut self, call: &mut Syscall, open: &OpenCall) -> CallResult {
        let run_folder = &self.options.folder;
        let view = ProcessView {
            processes: &self.processes,
            scheduler: &self.scheduler,
            identities: &self.identities,
            run_folder,
        };
        let Some(text) = self.machine.file(call, &open.path, view, &self.clock)? else { return Ok(Outcome::Run) };
        self.open_text(call, open, &text)
    }

    fn open_text(&mut self, call: &mut Syscall, open: &OpenCall, text: &str) -> CallResult {
        let caller = Caller::from_call(call, &self.clock);
        open::open_generated(call, open, text, &self.options.folder, |file| self.storage.generated_file(caller, file))
    }

    fn route_ipc(&mut self, call: &mut Syscall) -> CallResult {
        let namespace = self.identities.ipc.entry(self.processes.program(call.program).namespace).or_default();
        ipc::handle(call, namespace, &mut self.storage, &self.clock)
    }

    fn route_set_ids(&mut self, call: &mut Syscall) -> CallResult {
        disk::adopt_open_files(call, &mut self.storage, &self.clock)?;
        identities::change_credentials(call, &mut self.identities)
    }

    fn route_fcntl(&mut self, call: &mut Syscall) -> CallResult {
        let [_, command, ..] = call.args;
        match command as i32 {
            F_GETFL => disk::get_file_flags(call),
            F_SETLK | F_OFD_SETLK => processes::try_file_lock(call),
            _ => opaque_call(call, &self.clock),
        }
    }

    fn route_getsockopt(&mut self, call: &mut Syscall) -> CallResult {
        if identities::wants_peer_credentials(call) {
            return identities::peer_credentials(call, &self.identities, &self.processes);
        }
        network::getsockopt(call, &mut self.network, &self.processes)
    }
}
