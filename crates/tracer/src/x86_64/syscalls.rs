//! Dispatches intercepted system calls. The tracer emulates most of them instead of the kernel.

use std::io;

use fault::MachineRule;

use super::clock;
use super::filter::SYNCED;
use super::kernel::{self, Registers};
use super::power::MUTATING_CALLS;
use super::schedule::StopReason;
use super::thread::{NEVER, ThreadState};
use super::world::World;
use crate::{Exit, LogLine};

const SECOND: i64 = 1_000_000_000;

/// How much of a program's output is kept with timestamps. Its log has all of it.
const MAX_TIMED_OUTPUT_BYTES: usize = 16 << 20;

/// Whether a call takes something from a descriptor, and says `EAGAIN` when its time is over.
pub fn receives(call: i64) -> bool {
    use libc::{SYS_accept, SYS_accept4, SYS_read, SYS_readv, SYS_recvfrom, SYS_recvmsg};
    [SYS_accept, SYS_accept4, SYS_recvfrom, SYS_recvmsg, SYS_read, SYS_readv].contains(&call)
}

impl World {
    /// A thread is about to enter a call that the filter names.
    pub(crate) fn on_call(&mut self, place: usize) -> io::Result<()> {
        let (tid, _, node) = self.who(place);
        let Some(registers) = kernel::registers(tid) else { return Ok(()) };
        let Registers { rdi, rsi, rdx, r10, r8, .. } = registers;
        let fd = rdi as i32;
        self.checkpoint_log.note(node, registers.orig_rax, self.clock.now());
        match registers.orig_rax as i64 {
            libc::SYS_clock_gettime => {
                let value = self.read_clock(place, rdi as i32);
                let written = kernel::write_words(tid, rsi, &[value / SECOND, value % SECOND]);
                self.answer(place, if written { 0 } else { -i64::from(libc::EFAULT) });
            }
            libc::SYS_gettimeofday => {
                let value = self.read_clock(place, libc::CLOCK_REALTIME);
                kernel::write_words(tid, rdi, &[value / SECOND, value % SECOND / 1000]);
                self.answer(place, 0);
            }
            libc::SYS_time => {
                let seconds = self.read_clock(place, libc::CLOCK_REALTIME) / SECOND;
                if rdi != 0 {
                    kernel::write_words(tid, rdi, &[seconds]);
                }
                self.answer(place, seconds);
            }
            libc::SYS_times => {
                if rdi != 0 {
                    kernel::write_words(tid, rdi, &[self.threads[place].used / 10_000_000, 0, 0, 0]);
                }
                self.answer(place, self.clock.now() / 10_000_000);
            }
            libc::SYS_getrusage => {
                let mut usage = [0; 18];
                (usage[0], usage[1]) = (self.threads[place].used / SECOND, self.threads[place].used % SECOND / 1000);
                kernel::write_words(tid, rsi, &usage);
                self.answer(place, 0);
            }
            libc::SYS_sysinfo => {
                // Up since, loads, memory: all, free, shared, buffers; swap: all, free; processes;
                // high memory; the unit.
                let gib = 1 << 30;
                kernel::write_words(
                    tid,
                    rdi,
                    &[self.clock.now() / SECOND, 0, 0, 0, 8 * gib, 4 * gib, 0, 0, 0, 0, 64, 0, 0, 1],
                );
                self.answer(place, 0);
            }
            libc::SYS_getcpu => {
                [rdi, rsi].into_iter().filter(|at| *at != 0).for_each(|at| _ = kernel::write(tid, at, &[0; 4]));
                self.answer(place, 0);
            }
            libc::SYS_sched_getaffinity => {
                // Runtimes size their pools by this. With one worker, a task that blocks on standard
                // input starves all others.
                let cores: u64 = if self.inherited.is_some() { 0b11 } else { 0b1 };
                let size = rsi.min(8);
                kernel::write(tid, rdx, &cores.to_le_bytes()[..size as usize]);
                self.answer(place, size as i64);
            }
            libc::SYS_sched_setaffinity => self.answer(place, 0),
            libc::SYS_nanosleep => {
                let span = self.read_span(place, rdi).unwrap_or(0);
                self.sleep(place, self.clock.now() + span);
            }
            libc::SYS_clock_nanosleep => {
                let at = match (rsi as i32 & libc::TIMER_ABSTIME != 0, fd == libc::CLOCK_REALTIME) {
                    (false, _) => self.clock.now() + self.read_span(place, rdx).unwrap_or(0),
                    (true, day) => self.moment(node, read_time(tid, rdx).unwrap_or(0), day),
                };
                self.sleep(place, at);
            }
            libc::SYS_futex => self.futex(place, &registers),
            libc::SYS_sched_yield => {
                self.answer(place, 0);
                self.threads[place].left = 0;
            }
            libc::SYS_getrandom => {
                let length = rsi.min(256) as usize;
                let bytes = self.random(place, length);
                kernel::write(tid, rdi, &bytes);
                self.answer(place, length as i64);
            }
            libc::SYS_getsockopt if (rsi as i32, rdx as i32) == (libc::SOL_SOCKET, libc::SO_ERROR) => {
                return self.report_connect_error(place, &registers);
            }
            libc::SYS_getsockopt => {}
            libc::SYS_connect => _ = self.dial(place, fd, rsi, rdx),
            libc::SYS_bind => _ = self.listen(place, fd, rsi, rdx),
            libc::SYS_sendto => _ = self.post(place, fd, (r8, registers.r9), &[(rsi, rdx)]),
            libc::SYS_sendmsg => self.send_message(place, fd, rsi),
            libc::SYS_stat
            | libc::SYS_fstat
            | libc::SYS_lstat
            | libc::SYS_newfstatat
            | libc::SYS_statx
            | libc::SYS_statfs
            | libc::SYS_fstatfs => return self.describe_file(place, &registers),
            libc::SYS_open => self.open(place, &registers, rdi),
            libc::SYS_openat => self.open(place, &registers, rsi),
            libc::SYS_fsync | libc::SYS_fdatasync | libc::SYS_syncfs | libc::SYS_sync | libc::SYS_msync => {
                self.sync(place, &registers)
            }
            libc::SYS_pwritev2 if registers.r9 as u32 & SYNCED != 0 => return self.write_and_sync(place, &registers),
            libc::SYS_write if fd > 2 => {} // others may have their turn after it
            libc::SYS_write => self.listen_to(place, fd, &[(rsi, rdx)]),
            libc::SYS_writev => {
                let parts = read_parts(tid, rsi, rdx);
                self.listen_to(place, fd, &parts);
            }
            libc::SYS_timerfd_create => {
                // It becomes an eventfd, which reads alike; we write to it when it is time. Both
                // know the same flags.
                let eventfd = Registers { orig_rax: libc::SYS_eventfd2 as u64, rdi: 0, ..registers };
                kernel::set_registers(tid, &eventfd);
            }
            libc::SYS_timerfd_settime => self.set_timer(place, fd, rsi as i32, rdx, r10),
            libc::SYS_timerfd_gettime => self.read_timer(place, fd, rsi),
            libc::SYS_setitimer => self.set_alarm(place, fd, rsi, rdx),
            libc::SYS_alarm => self.alarm(place, rdi),
            libc::SYS_tgkill | libc::SYS_tkill | libc::SYS_kill => {
                let signal = if registers.orig_rax as i64 == libc::SYS_tgkill { rdx } else { rsi } as i32;
                let to = if registers.orig_rax as i64 == libc::SYS_tgkill { rsi as i32 } else { fd };
                self.signalled(node, to, 0, signal);
                // Deliver the signal before another thread checks for it.
                self.threads[place].left = self.threads[place].left.max(1);
            }
            libc::SYS_signalfd | libc::SYS_signalfd4 => self.nodes[node].reads_signals = true,
            libc::SYS_io_uring_setup => self.answer(place, -i64::from(libc::ENOSYS)),
            libc::SYS_exit_group => {
                let root = self.threads[place].root;
                if self.threads[place].process == self.roots[root].process {
                    self.over(root, Exit::Code(fd & 255));
                }
            }
            libc::SYS_wait4 | libc::SYS_waitid | libc::SYS_select | libc::SYS_pselect6 => {
                return self.poll_once(place, &registers);
            }
            call if MUTATING_CALLS.contains(&call) => {}
            _ => return self.wait_or_go(place, &registers),
        }
        Ok(())
    }

    /// Lets the call happen that a thread has stopped at. What it returned, unless the thread ended
    /// in it.
    pub(crate) fn make_call(&mut self, place: usize) -> io::Result<Option<i64>> {
        let tid = self.threads[place].tid;
        kernel::go_on_to_call(tid, 0);
        match self.next_stop(place)? {
            StopReason::At(status) if !kernel::ended(status) => {
                return Ok(kernel::registers(tid).map(|after| after.rax as i64));
            }
            StopReason::At(status) => self.stopped(place, status)?,
            _ => {}
        }
        Ok(None)
    }

    /// Skips the call that a thread has stopped at.
    pub(crate) fn answer(&self, place: usize, value: i64) {
        let tid = self.threads[place].tid;
        if let Some(registers) = kernel::registers(tid) {
            kernel::set_registers(tid, &Registers { orig_rax: u64::MAX, rax: value as u64, ..registers });
        }
    }

    /// What a clock shows to a thread.
    fn read_clock(&self, place: usize, id: i32) -> i64 {
        let (node, now) = (self.threads[place].node, self.clock.now());
        self.clock.count_read(node);
        match id {
            libc::CLOCK_REALTIME | libc::CLOCK_REALTIME_COARSE | libc::CLOCK_TAI => self.clock.shown_day(node, now),
            libc::CLOCK_PROCESS_CPUTIME_ID | libc::CLOCK_THREAD_CPUTIME_ID => self.threads[place].used,
            _ if id < 0 => self.threads[place].used,
            _ => self.clock.shown(node, now),
        }
    }

    /// The true time at which a clock of a node shows this.
    pub(crate) fn moment(&self, node: usize, shown: i64, day: bool) -> i64 {
        if day { self.clock.truth_of_day(node, shown) } else { self.clock.truth(node, shown) }
    }

    /// How long a thread wants to wait, in true time.
    pub(crate) fn read_span(&self, place: usize, at: u64) -> Option<i64> {
        let (tid, _, node) = self.who(place);
        Some(self.clock.span(node, read_time(tid, at)?))
    }

    fn sleep(&mut self, place: usize, until: i64) {
        let least = self.clock.now() + self.options.shortest_sleep.as_nanos() as i64;
        self.block(place, ThreadState::Sleep, until.max(least));
    }

    pub(crate) fn random(&mut self, place: usize, length: usize) -> Vec<u8> {
        let rng = &mut self.roots[self.threads[place].root].rng;
        (0..length).map(|_| rng.next_u64() as u8).collect()
    }

    /// rdtsc and rdtscp are forbidden, and answered here. True if it was one of them.
    pub(crate) fn reads_cycles(&mut self, place: usize) -> bool {
        let tid = self.threads[place].tid;
        let Some(mut registers) = kernel::registers(tid) else { return false };
        let mut code = [0; 3];
        kernel::read(tid, registers.rip, &mut code);
        let length = match code {
            [0x0f, 0x31, _] => 2,
            [0x0f, 0x01, 0xf9] => 3,
            _ => return false,
        };
        self.clock.set(self.clock.now() + 20);
        let now = self.clock.shown(self.threads[place].node, self.clock.now()) as u64;
        registers.rip += length;
        (registers.rax, registers.rdx) = (now & 0xffff_ffff, now >> 32);
        if length == 3 {
            registers.rcx = 0;
        }
        kernel::set_registers(tid, &registers);
        true
    }

    /// A new program: it gets our clock, or none but calls, and random bytes of ours.
    pub(crate) fn began(&mut self, place: usize) -> io::Result<()> {
        let (tid, _, node) = self.who(place);
        let root = self.threads[place].root;
        self.roots[root].begun = true;
        let Some(registers) = kernel::registers(tid) else { return Ok(()) };
        let word = |at: u64| kernel::read_words::<1>(tid, at).map_or(0, |[word]| word);
        // The stack: how many arguments, they, null, the environment, null, and the kernel's pairs
        // of key and value.
        let mut at = registers.rsp + 8 * (word(registers.rsp) + 2);
        while word(at) != 0 {
            at += 8;
        }
        at += 8;
        while word(at) != libc::AT_NULL {
            match word(at) {
                libc::AT_SYSINFO_EHDR => {
                    let mut failed = None;
                    let redirected = clock::redirect(tid, word(at + 8), node, || {
                        kernel::go_on(tid, 0);
                        match self.next_stop(place) {
                            Ok(StopReason::At(status)) => !kernel::ended(status),
                            Ok(_) => false,
                            Err(error) => {
                                failed = Some(error);
                                false
                            }
                        }
                    });
                    if let Some(error) = failed {
                        return Err(error);
                    }
                    if !redirected {
                        kernel::write_words(tid, at, &[libc::AT_IGNORE as i64]);
                    }
                }
                libc::AT_RANDOM => {
                    let bytes = self.random(place, 16);
                    kernel::write(tid, word(at + 8), &bytes);
                }
                _ => {}
            }
            at += 16;
        }
        Ok(())
    }

    /// A program writes to its output: what it says is also kept with its time. The call goes on.
    fn listen_to(&mut self, place: usize, fd: i32, parts: &[(u64, u64)]) {
        let (tid, _, node) = self.who(place);
        let root = self.threads[place].root;
        let log = rustix::fs::stat(format!("/proc/{tid}/fd/{fd}")).map_or(0, |found| found.st_ino);
        if log != self.roots[root].log || self.roots[root].heard > MAX_TIMED_OUTPUT_BYTES {
            return;
        }
        self.roots[root].heard += parts.iter().map(|(_, length)| *length as usize).sum::<usize>();
        for &(at, length) in parts {
            let mut bytes = vec![0; length.min(1 << 20) as usize];
            if kernel::read(tid, at, &mut bytes) {
                self.roots[root].said.extend_from_slice(&bytes);
            }
        }
        let said = &mut self.roots[root].said;
        let Some(end) = said.iter().rposition(|byte| *byte == b'\n') else { return };
        let rest = said.split_off(end + 1);
        let whole = std::mem::replace(said, rest);
        let at = self.now();
        let lines = String::from_utf8_lossy(&whole)
            .lines()
            .map(|text| LogLine { at, node, text: text.into() })
            .collect::<Vec<_>>();
        self.said.extend(lines);
    }

    /// sendmsg() with an address.
    fn send_message(&mut self, place: usize, fd: i32, at: u64) {
        let tid = self.threads[place].tid;
        // struct msghdr: name and its length, parts and how many
        if let Some([name, length, parts, count]) = kernel::read_words::<4>(tid, at).filter(|header| header[0] != 0) {
            let parts = read_parts(tid, parts, count);
            self.post(place, fd, (name, length & 0xffff_ffff), &parts);
        }
    }

    /// Whether the machine under a node is out of order in some way.
    pub(crate) fn rule(&self, place: usize) -> MachineRule {
        self.nodes[self.threads[place].node].rule
    }
}

/// A `struct timespec`, in nanoseconds.
pub fn read_time(tid: i32, at: u64) -> Option<i64> {
    let [seconds, nanos] = kernel::read_words::<2>(tid, at).filter(|_| at != 0)?;
    Some((seconds as i64).saturating_mul(SECOND).saturating_add(nanos as i64).min(NEVER / 4))
}

/// The parts of `struct iovec`.
pub fn read_parts(tid: i32, at: u64, count: u64) -> Vec<(u64, u64)> {
    let part = |index: u64| kernel::read_words::<2>(tid, at + 16 * index).map(|[start, length]| (start, length));
    (0..count.min(1024)).filter_map(part).collect()
}
