//! Handles the pseudo-terminals that programs open themselves.

use std::os::fd::OwnedFd;

use rustix::fs::{OFlags, Stat};
use rustix::io::Errno;

use crate::arch::nr;
use crate::control::signals::signal_process;
use crate::disk::Storage;
use crate::kernel::terminals::{TerminalBarrier, stops_background_writers, write_now};
use crate::kernel::{ThreadPath, signals};
use crate::process::Processes;
use crate::scheduler::{Scheduler, WakeOn};
use crate::syscall::{
    CallResult, Outcome, Syscall, Transfer, Wait, buffers, first_unfinished, stream_transfer, total_length,
};
use crate::time::{Clock, Deadline};

/// A longer write would race with the kernel's worker, which makes room meanwhile.
const CHUNK_BYTES: u64 = 1024;

/// Opens `/dev/ptmx` in a container. The new terminal belongs to the caller.
pub(crate) fn open_master(call: &mut Syscall, storage: &mut Storage) -> CallResult {
    let result = call.execute();
    if let Some(fd @ 0..) = result
        && let Some([user, _]) = call.owner()
        && let Some(terminal) = peer_of(call, fd as i32)
    {
        storage.adopt_terminal(&terminal, user);
    }
    Ok(result.into())
}

fn peer_of(call: &Syscall, master: i32) -> Option<Stat> {
    let name = rustix::pty::ptsname(call.copy_fd(master)?, Vec::new()).ok()?;
    ThreadPath { tid: call.tid, path: name.into_string().ok()?.into() }.stat(OFlags::empty())
}

/// Reads or writes either end. The other end shows the effect before any thread runs again.
pub(crate) fn transfer(
    call: &mut Syscall,
    clock: &Clock,
    barrier: &mut TerminalBarrier,
    transfer: Transfer,
) -> CallResult {
    if is_written_by_tracer(call, &transfer) {
        return write(call, clock, barrier, &transfer);
    }
    let outcome = match stream_transfer(call, clock, transfer)? {
        Outcome::Run => call.execute().into(),
        outcome => outcome,
    };
    if matches!(outcome, Outcome::Return(1..)) {
        barrier.wait();
    }
    Ok(outcome)
}

/// Call after a write to a master. Wakes the processes that a key such as Ctrl-C has signalled.
pub(crate) fn follow_signal_keys(call: &Syscall, processes: &mut Processes, scheduler: &mut Scheduler) {
    for process in processes.visible_to(call.program) {
        for pending in signals::pending(process.into()) {
            if [libc::SIGINT, libc::SIGQUIT, libc::SIGTSTP].contains(&pending.signal) {
                signal_process(processes, scheduler, process, pending.signal);
            }
        }
    }
}

/// A write cannot be [attempted](Syscall::attempt): a terminal takes nothing while a signal is pending.
fn is_written_by_tracer(call: &Syscall, transfer: &Transfer) -> bool {
    if ![nr::SYS_write, nr::SYS_writev].contains(&call.number) {
        return false;
    }
    match total_length(&buffers(call)) {
        0 => false,
        // Job control applies only to the thread's own call.
        1..=CHUNK_BYTES => !stops_background_writers(&transfer.file),
        _ => true,
    }
}

fn write(call: &mut Syscall, clock: &Clock, barrier: &mut TerminalBarrier, transfer: &Transfer) -> CallResult {
    match write_rest(call, barrier, &transfer.file) {
        Err(Errno::AGAIN) if transfer.is_blocking() => {
            let wait = Wait { wake_on: WakeOn::Activity, deadline: Deadline::Never, restartable: true };
            Ok(call.wait(clock, wait).or_return(0))
        }
        Err(error) if call.transferred() == 0 => {
            call.note_idle();
            Err(error)
        }
        _ => Ok(Outcome::Return(call.transferred() as i64)),
    }
}

fn write_rest(call: &mut Syscall, barrier: &mut TerminalBarrier, terminal: &OwnedFd) -> Result<(), Errno> {
    let buffers = buffers(call);
    while call.transferred() < total_length(&buffers) {
        let rest = first_unfinished(&buffers, call.transferred());
        let bytes = call.memory().read_bytes(rest.address, rest.length.min(CHUNK_BYTES) as usize)?;
        let written = write_now(terminal, &bytes)?;
        if written == 0 {
            return Err(Errno::AGAIN);
        }
        call.pending().transferred += written as u64;
        call.note_progress();
        barrier.wait();
    }
    Ok(())
}
