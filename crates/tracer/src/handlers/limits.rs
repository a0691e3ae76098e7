//! Emulates the calls that read or change resource limits.

use rustix::io::Errno;

use crate::arch::nr;
use crate::ids::OwnTid;
use crate::process::Processes;
use crate::syscall::{CallResult, Outcome, Syscall};

const CAP_IPC_LOCK: u32 = 14;
const CAP_SYS_RESOURCE: u32 = 24;

/// `prlimit64`, `getrlimit` and `setrlimit`.
pub(crate) fn prlimit(call: &Syscall, processes: &mut Processes) -> CallResult {
    let [first, second, third, fourth, ..] = call.args;
    let [pid, resource, input, output] = match call.number {
        nr::SYS_getrlimit => [0, first, 0, second],
        nr::SYS_setrlimit => [0, first, second, 0],
        _ => [first, second, third, fourth],
    };
    let resource = resource as u32 as usize;
    let process = match pid as i32 {
        0 => call.process,
        other => processes.find_own(call.program, OwnTid(other)).ok_or(Errno::SRCH)?.process,
    };
    let Some(limits) = processes.limits_mut(process) else { return Ok(Outcome::Run) };
    let old = limits.get(resource)?;
    if input != 0 {
        limits.set(resource, call.memory().read(input)?, has_capability(call, CAP_SYS_RESOURCE))?;
        limits.enforce(Some(process));
    }
    call.memory().write_optional(output, &old)?;
    Ok(Outcome::Return(0))
}

/// `mlock`, `mlock2` and `mlockall`. The real limit may be too low for a process that has none.
/// Paging takes no virtual time, so nothing needs to be locked.
pub(crate) fn lock_memory(call: &Syscall, processes: &Processes) -> CallResult {
    let limits = processes.process(call.process).and_then(|process| process.limits);
    let is_unlimited = has_capability(call, CAP_IPC_LOCK) || limits.is_some_and(|it| it.may_lock_all_memory());
    Ok(if is_unlimited { Outcome::Return(0) } else { Outcome::Run })
}

fn has_capability(call: &Syscall, capability: u32) -> bool {
    call.credentials().is_some_and(|own| own.has(capability))
}
