//! Follows the creation and the exit of traced threads and processes.
//!
//! A traced thread that dies stays a zombie until the tracer reaps it. Its process is reported to
//! the parent, and `execve` completes, only after that.

use std::time::{Duration, Instant};

use super::signals::signal_process;
use crate::data::{Exit, ProgramId};
use crate::ids::{NodeIndex, Pid, ThreadId, Tid};
use crate::kernel::ptrace::{self, Stop};
use crate::kernel::signals;
use crate::process::{Processes, StartedProgram, Thread};
use crate::scheduler::{Scheduler, ThreadState};
use crate::time::NEVER;

/// How long a killed thread may take to die. It dies with the tracer at the latest.
pub(super) const MAX_EXIT_WAIT: Duration = Duration::from_secs(20);

/// Registers the thread or process that `creator` has just created.
pub(crate) fn cloned(
    processes: &mut Processes,
    scheduler: &mut Scheduler,
    creator: ThreadId,
    is_vfork: bool,
    now: i64,
) -> ThreadId {
    let Thread { process, node, program, .. } = processes[creator];
    let tid = ptrace::new_thread(processes[creator].tid);
    ptrace::wait(tid);
    let child = processes.add_thread(tid, program, Some(process), now);
    scheduler.add(child, node);
    if !processes.program(program).has_begun {
        // Process 1 has forked the program.
        processes.set_main_process(program, processes[child].process);
        processes.park(creator);
        scheduler.remove(creator);
    } else if is_vfork {
        processes.set_vfork_parent(child, creator);
        scheduler.suspend(creator, ThreadState::Vfork, NEVER);
    }
    child
}

/// Handles the exit of a thread. `exit` is `Some` if it has already been reaped.
pub(crate) fn thread_exited(
    processes: &mut Processes,
    scheduler: &mut Scheduler,
    thread: ThreadId,
    exit: Option<Exit>,
) {
    let Thread { tid, process, node, .. } = processes[thread];
    let is_main = processes[thread].is_main();
    let is_last = processes.siblings(thread).all(|other| !other.is_live() || signals::was_killed(other.tid));
    if is_last {
        let exit_of_process = if is_main { exit } else { None };
        return reap_process(processes, scheduler, process, exit_of_process);
    }
    if is_main {
        processes.park(thread);
        scheduler.remove(thread);
    } else {
        wait_for_exits(vec![tid], tid);
        remove_thread(processes, scheduler, thread);
    }
    wake_changed_futexes(processes, scheduler, node);
}

/// Reaps all threads of a dying process, and notifies its parent.
pub(crate) fn reap_process(processes: &mut Processes, scheduler: &mut Scheduler, process: Pid, exit: Option<Exit>) {
    let Some(&Thread { node, program, .. }) = processes.threads_of(process).next() else { return };
    if processes.program(program).ends_with(process) {
        let reaped = reap_main_process(processes, scheduler, program);
        let exit = exit.or(reaped).unwrap_or(Exit::Signal(libc::SIGKILL));
        return processes.program_exited(program, exit);
    }
    let parent = processes.parent(process);
    let threads = processes.threads_of(process).map(|thread| thread.id).collect();
    reap_threads(processes, scheduler, threads, process);
    processes.remove_process(process);
    wake_changed_futexes(processes, scheduler, node);
    // An orphan was adopted by process 1 or by a subreaper, and a child may have a death signal.
    let is_orphan = parent.is_none_or(|parent| processes.process(parent).is_none());
    for other in processes.visible_to(program) {
        if is_orphan || parent == Some(other) || processes.parent(other) == Some(process) {
            signal_process(processes, scheduler, other, libc::SIGCHLD);
        }
    }
    reap_killed(processes, scheduler, program);
}

/// Reaps the processes in the pid namespace of a program that `SIGKILL` has reached.
pub(crate) fn reap_killed(processes: &mut Processes, scheduler: &mut Scheduler, program: ProgramId) {
    for process in processes.visible_to(program) {
        if processes.live_thread(process).is_some_and(|thread| signals::was_killed(thread.tid)) {
            reap_process(processes, scheduler, process, None);
        }
    }
}

/// Records a program's exit, and ends its main process.
pub(crate) fn exit_program(processes: &mut Processes, scheduler: &mut Scheduler, program: ProgramId, exit: Exit) {
    processes.program_exited(program, exit);
    reap_main_process(processes, scheduler, program);
}

pub(crate) fn kill_main_process(processes: &mut Processes, scheduler: &mut Scheduler, program: ProgramId) {
    processes.program_killed(program);
    reap_main_process(processes, scheduler, program);
}

/// Kills and reaps a program's main process, and returns how it ended. Its other processes end with
/// it, unless it has joined a container. There process 1 adopts them, and may take a killed child for a crash.
fn reap_main_process(processes: &mut Processes, scheduler: &mut Scheduler, program: ProgramId) -> Option<Exit> {
    let &StartedProgram { init, main, namespace, is_main_reaped, .. } = processes.program(program);
    if is_main_reaped {
        return None;
    }
    let (first, left): (Vec<Pid>, Vec<Pid>) =
        processes.of_program(program).into_iter().partition(|process| [init, main].contains(process));
    if namespace == program || left.is_empty() {
        return reap_program(processes, scheduler, program);
    }
    first.iter().for_each(|process| signals::send(*process, libc::SIGKILL));
    let threads = processes.threads().filter(|it| first.contains(&it.process)).map(|it| it.id).collect();
    let exit = reap_threads(processes, scheduler, threads, main);
    first.iter().for_each(|process| processes.remove_process(*process));
    processes.main_reaped(program);
    // Process 1 may have adopted children that have ended, and the others may have a death signal.
    for process in left.into_iter().chain([processes.program(namespace).init]) {
        signal_process(processes, scheduler, process, libc::SIGCHLD);
    }
    reap_killed(processes, scheduler, program);
    exit
}

/// Kills all processes of a program, and waits until the kernel has closed their descriptors.
pub(crate) fn kill_program(processes: &mut Processes, scheduler: &mut Scheduler, program: ProgramId) {
    processes.program_killed(program);
    reap_program(processes, scheduler, program);
}

/// Kills and reaps what is left of a program, and returns how its main process ended.
fn reap_program(processes: &mut Processes, scheduler: &mut Scheduler, program: ProgramId) -> Option<Exit> {
    let threads: Vec<ThreadId> = processes.threads().filter(|it| it.program == program).map(|it| it.id).collect();
    if threads.is_empty() {
        return None;
    }
    // Process 1 cannot end before the programs that have joined its namespace are reaped.
    while let Some(other) = joined_program(processes, program) {
        kill_program(processes, scheduler, other);
    }
    let &StartedProgram { init, main, namespace, is_main_reaped, .. } = processes.program(program);
    let members = processes.of_program(program);
    if namespace == program {
        // The end of process 1 kills its whole namespace.
        signals::send(init, libc::SIGKILL);
    } else {
        members.iter().for_each(|process| signals::send(*process, libc::SIGKILL));
    }
    let exit = reap_threads(processes, scheduler, threads, main);
    members.iter().for_each(|process| processes.remove_process(*process));
    processes.program_reaped(program);
    if namespace != program && (members.len() > 2 || is_main_reaped) {
        // Process 1 has adopted the children.
        signal_process(processes, scheduler, processes.program(namespace).init, libc::SIGCHLD);
    }
    exit
}

/// Another program that still has threads in the pid namespace of this one.
fn joined_program(processes: &Processes, owner: ProgramId) -> Option<ProgramId> {
    let mut programs = processes.threads().map(|thread| thread.program);
    programs.find(|other| *other != owner && processes.program(*other).namespace == owner)
}

/// Reaps dying threads, and returns how one of their processes ended.
fn reap_threads(
    processes: &mut Processes,
    scheduler: &mut Scheduler,
    threads: Vec<ThreadId>,
    wanted: Pid,
) -> Option<Exit> {
    let tids = threads.iter().map(|thread| processes[*thread].tid).collect();
    let exit = wait_for_exits(tids, wanted.into());
    for thread in threads {
        remove_thread(processes, scheduler, thread);
    }
    exit
}

pub(super) fn remove_thread(processes: &mut Processes, scheduler: &mut Scheduler, thread: ThreadId) {
    processes.remove_thread(thread);
    scheduler.remove(thread);
    release_vfork_parent(processes, scheduler, thread);
    scheduler.activity.note(processes[thread].node);
}

pub(super) fn release_vfork_parent(processes: &mut Processes, scheduler: &mut Scheduler, child: ThreadId) {
    if let Some(parent) = processes.take_vfork_parent(child) {
        scheduler.wake(parent);
    }
}

/// When a thread exits, the kernel clears its `clear_child_tid` word and marks its robust locks,
/// but knows none of their waiters. This wakes those whose word has changed.
pub(super) fn wake_changed_futexes(processes: &Processes, scheduler: &mut Scheduler, node: NodeIndex) {
    for (waiter, wait) in Vec::from_iter(scheduler.futex_waiters(node)) {
        if !wait.is_shared || processes[waiter].memory().read(wait.address) == Ok(wait.value) {
            continue;
        }
        if wait.locks {
            scheduler.wake(waiter);
        } else {
            scheduler.complete(&processes[waiter], 0);
        }
    }
}

/// Waits for dying threads, and returns how one of them ended. It polls, because the order is
/// unknown: a main thread waits for the others, and the last thread of process 1 for all.
fn wait_for_exits(mut tids: Vec<Tid>, wanted: Tid) -> Option<Exit> {
    let start = Instant::now();
    let mut wanted_exit = None;
    for round in 0.. {
        tids.retain(|tid| {
            let Some(Stop::Exited(exit)) = ptrace::try_wait(*tid) else { return true };
            if *tid == wanted {
                wanted_exit = exit;
            }
            false
        });
        match round {
            _ if tids.is_empty() || start.elapsed() > MAX_EXIT_WAIT => break,
            ..10 => std::thread::yield_now(),
            _ => std::thread::sleep(Duration::from_micros(100)),
        }
    }
    wanted_exit
}
