//! Handles the calls that yield, execute a program, exit, or wait for a child.

use std::mem::offset_of;

use crate::arch::{Registers, nr};
use crate::control::{exec, lifecycle};
use crate::data::Exit;
use crate::kernel::Plain;
use crate::kernel::ptrace::{self, Stop};
use crate::kernel::signals::SignalInfo;
use crate::process::Processes;
use crate::scheduler::{Scheduler, WakeOn, Watchdog};
use crate::syscall::{CallResult, Outcome, Syscall, Wait};
use crate::time::{Clock, Deadline};

pub(crate) fn sched_yield(call: &mut Syscall, scheduler: &mut Scheduler) -> CallResult {
    call.note_idle();
    scheduler[call.thread].end_slice();
    Ok(Outcome::Return(0))
}

/// `execve` and `execveat`.
pub(crate) fn execve(
    call: &Syscall,
    processes: &mut Processes,
    scheduler: &mut Scheduler,
    watchdog: &Watchdog,
) -> CallResult {
    match exec::execute(processes, scheduler, watchdog, call.thread) {
        Stop::Exec => Ok(Outcome::Suspended),
        Stop::Exited(exit) => {
            lifecycle::thread_exited(processes, scheduler, call.thread, exit);
            Ok(Outcome::Suspended)
        }
        _ => Ok(Registers::read(call.tid).map(|after| after.result()).into()),
    }
}

pub(crate) fn exit_group(call: &Syscall, processes: &mut Processes, scheduler: &mut Scheduler) -> CallResult {
    let code = call.args[0] as u8;
    if processes.program(call.program).ends_with(call.process) {
        lifecycle::exit_program(processes, scheduler, call.program, Exit::Code(code.into()));
    } else {
        ptrace::resume(call.tid, None);
        lifecycle::reap_process(processes, scheduler, call.process, None);
    }
    Ok(Outcome::Suspended)
}

/// `wait4` and `waitid`. The child's resource usage is zeroed, because the real one varies.
pub(crate) fn wait_for_child(call: &mut Syscall, clock: &Clock) -> CallResult {
    if call.take_would_block() {
        let wait = Wait { wake_on: WakeOn::AnySignal, deadline: Deadline::Never, restartable: true };
        return Ok(call.wait(clock, wait).or_return(0));
    }
    let Some(result) = call.attempt(call.request()) else { return Ok(Outcome::Suspended) };
    if has_reported_child(call, result) {
        let usage = if call.number == nr::SYS_wait4 { call.args[3] } else { call.args[4] };
        let _ = call.memory().write_optional(usage, &libc::rusage::zeroed());
    } else {
        call.note_idle();
    }
    Ok(Outcome::Return(result))
}

fn has_reported_child(call: &Syscall, result: i64) -> bool {
    if call.number == nr::SYS_wait4 {
        return result > 0;
    }
    let [_, _, info, ..] = call.args;
    result == 0 && call.memory().read::<i32>(info + offset_of!(SignalInfo, source) as u64) != Ok(0)
}

/// The `fcntl` that locks without waiting. It is intercepted so that other threads can run between two.
pub(crate) fn try_file_lock(call: &mut Syscall) -> CallResult {
    let result = call.execute();
    if result != Some(0) {
        call.note_idle();
    }
    Ok(result.into())
}
