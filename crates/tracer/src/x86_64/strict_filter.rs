//! Installs a second, stricter seccomp filter in a process that is found blocking in a system call
//! that the first filter lets through.

use std::io;

use super::kernel::{self, Registers};
use super::schedule::StopReason;
use super::syscalls::receives;
use super::world::World;
use super::{clock, filter};

impl World {
    /// Whether a thread that has fallen asleep in the kernel did so in a call that takes something
    /// from a descriptor.
    pub(crate) fn sleeps_reading(&self, place: usize) -> bool {
        let (tid, process, _) = self.who(place);
        let call = std::fs::read_to_string(format!("/proc/{tid}/syscall")).unwrap_or_default();
        let number = call.split_whitespace().next().and_then(|number| number.parse().ok());
        number.is_some_and(receives) && !self.closely.contains(&process)
    }

    /// Takes a thread out of such a call, as if it had not begun, and lets the call stop it from
    /// now on.
    pub(crate) fn watch_closely(&mut self, place: usize) -> io::Result<()> {
        let tid = self.threads[place].tid;
        kernel::interrupt(tid);
        match self.next_stop(place)? {
            StopReason::At(status) if !kernel::ended(status) => self.add_filter(place),
            StopReason::At(status) => self.stopped(place, status),
            _ => Ok(()),
        }
    }

    /// Lets a stopped thread put the strict filter on its process. What it was at it does again, or
    /// goes on with.
    pub(crate) fn add_filter(&mut self, place: usize) -> io::Result<()> {
        let (tid, process, _) = self.who(place);
        if !self.closely.insert(process) {
            return Ok(());
        }
        let Some(before) = kernel::registers(tid) else { return Ok(()) };
        // Below the stack and what a function may keep there: the filter's length, its address, and
        // itself.
        let scratch = before.rsp.wrapping_sub(2048) & !15;
        let steps = filter::strict();
        let code: Vec<u8> = steps
            .iter()
            .flat_map(|step| [&step.code.to_le_bytes()[..], &[step.jt, step.jf], &step.k.to_le_bytes()].concat())
            .collect();
        kernel::write_words(tid, scratch, &[steps.len() as i64, scratch as i64 + 16]);
        kernel::write(tid, scratch + 16, &code);
        let flags = libc::SECCOMP_FILTER_FLAG_TSYNC | libc::SECCOMP_FILTER_FLAG_SPEC_ALLOW;
        let call = Registers {
            rip: clock::any_call(),
            rax: libc::SYS_seccomp as u64,
            rdi: u64::from(libc::SECCOMP_SET_MODE_FILTER),
            rsi: flags,
            rdx: scratch,
            orig_rax: u64::MAX,
            ..before
        };
        kernel::set_registers(tid, &call);
        // Into the call, and out of it.
        if self.make_call(place)?.is_none() || self.make_call(place)?.is_none() {
            return Ok(());
        }
        const RESTART: std::ops::RangeInclusive<i64> = -516..=-512;
        let interrupted = before.orig_rax as i64 >= 0 && RESTART.contains(&(before.rax as i64));
        let after = match interrupted {
            true => Registers { rip: before.rip - 2, rax: before.orig_rax, orig_rax: u64::MAX, ..before },
            false => Registers { orig_rax: u64::MAX, ..before },
        };
        kernel::set_registers(tid, &after);
        Ok(())
    }
}
