//! Handles the calls that send signals, or read them through a descriptor.

use std::ops::RangeInclusive;

use rustix::io::Errno;

use crate::arch::nr;
use crate::control::lifecycle;
use crate::control::signals::{signal_process, signal_thread};
use crate::data::Exit;
use crate::identity::Identities;
use crate::ids::{OwnTid, Pid};
use crate::kernel::ptrace::Stop;
use crate::process::{Processes, Thread};
use crate::scheduler::Scheduler;
use crate::spawn::container::PID_BELOW_INIT;
use crate::syscall::{CallResult, Outcome, Syscall};

const SIGNALS: RangeInclusive<i32> = 1..=64;

/// Special targets of kill(2).
const INIT: OwnTid = OwnTid(1);
const OWN_GROUP: OwnTid = OwnTid(0);
const ANY_PROCESS: OwnTid = OwnTid(-1);

struct SignalCall {
    target: OwnTid,
    signal: i32,
    is_for_thread: bool,
}

impl SignalCall {
    fn decode(call: &Syscall) -> SignalCall {
        let [first, second, third, ..] = call.args.map(|argument| argument as i32);
        match call.number {
            nr::SYS_tgkill | nr::SYS_rt_tgsigqueueinfo => {
                SignalCall { target: OwnTid(second), signal: third, is_for_thread: true }
            }
            nr::SYS_tkill => SignalCall { target: OwnTid(first), signal: second, is_for_thread: true },
            nr::SYS_pidfd_send_signal => SignalCall { target: ANY_PROCESS, signal: second, is_for_thread: false },
            _ => SignalCall { target: OwnTid(first), signal: second, is_for_thread: false },
        }
    }
}

/// `kill`, `tgkill` and the other calls that send a signal.
pub(crate) fn send_signal(
    call: &mut Syscall,
    processes: &mut Processes,
    scheduler: &mut Scheduler,
    identities: &Identities,
) -> CallResult {
    let SignalCall { target, signal, is_for_thread } = SignalCall::decode(call);
    if signal != libc::SIGCONT && is_of_other_user(call, target, processes, identities) {
        return Err(Errno::PERM);
    }
    if !SIGNALS.contains(&signal) {
        return Ok(Outcome::Run);
    }
    log::debug!("{}: sends signal {signal} to {target}", processes[call.thread]);
    if signal == libc::SIGKILL {
        return Ok(send_sigkill(call, target, processes, scheduler));
    }
    if target == INIT
        && !is_for_thread
        && let Some(child) = processes.child_of_init(call.program)
    {
        signal_process(processes, scheduler, child, signal);
        let passed_on = call.request().with_argument(0, PID_BELOW_INIT.into());
        return Ok(call.execute_as(passed_on).into());
    }
    match processes.find_own(call.program, target) {
        Some(&Thread { id, .. }) if is_for_thread => signal_thread(processes, scheduler, id, signal),
        Some(&Thread { process, .. }) => signal_process(processes, scheduler, process, signal),
        None => {
            for process in processes.visible_to(call.program) {
                signal_process(processes, scheduler, process, signal);
            }
        }
    }
    Ok(Outcome::Run)
}

/// Whether the target is one process of a container, which the caller may not signal.
fn is_of_other_user(call: &Syscall, target: OwnTid, processes: &Processes, identities: &Identities) -> bool {
    if target <= OWN_GROUP {
        return false;
    }
    let Some(own) = call.credentials() else { return false };
    let Some(thread) = processes.find_own(call.program, target) else { return false };
    thread.process != call.process && identities.of(thread.id).is_some_and(|other| !own.may_signal(other))
}

fn send_sigkill(call: &mut Syscall, target: OwnTid, processes: &mut Processes, scheduler: &mut Scheduler) -> Outcome {
    let program = processes.program(call.program);
    let group = |process: Pid| rustix::process::getpgid(rustix::process::Pid::from_raw(process.into()));
    let hits_program = match target {
        OWN_GROUP => group(call.process) == group(program.main),
        _ => processes.find_own(call.program, target).is_some_and(|thread| thread.process == program.main),
    };
    // The kernel would spare the program, which may be process 1 of its namespace.
    if hits_program && program.owns_namespace() && !program.is_container_init() {
        lifecycle::exit_program(processes, scheduler, call.program, Exit::Signal(libc::SIGKILL));
        return Outcome::Suspended;
    }
    let result = call.execute();
    if let Some(Stop::Exited(exit)) = call.take_exit() {
        lifecycle::thread_exited(processes, scheduler, call.thread, exit);
    }
    lifecycle::reap_killed(processes, scheduler, call.program);
    result.into()
}

/// `signalfd` and `signalfd4`.
pub(crate) fn signalfd(call: &Syscall, processes: &mut Processes) -> CallResult {
    processes.note_signalfd(call.process);
    Ok(Outcome::Run)
}
