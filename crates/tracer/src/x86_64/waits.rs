//! Emulates blocking system calls: waits for descriptors, futexes, children and signals. Threads
//! block in the tracer's list instead of in the kernel.

use std::io;
use std::os::fd::AsFd;

use rustix::event::PollFlags;
use rustix::net::sockopt;

use super::kernel::{self, Registers};
use super::sockets::is_ready;
use super::syscalls::read_time;
use super::thread::{NEVER, ThreadState};
use super::world::World;

const MILLISECOND: i64 = 1_000_000;
/// After this many consecutive non-blocking polls, each further one takes a millisecond. Virtual
/// time would otherwise never advance.
const MAX_BUSY_POLLS: u32 = 50;

fn is_epoll(call: i64) -> bool {
    matches!(call, libc::SYS_epoll_wait | libc::SYS_epoll_pwait)
}

fn is_select(call: i64) -> bool {
    matches!(call, libc::SYS_select | libc::SYS_pselect6)
}

/// Whether we can see what a call waits for that a thread has made once in vain.
pub fn can_be_seen(call: i64) -> bool {
    is_epoll(call) || is_select(call)
}

/// Whether a blocked call can proceed.
enum Readiness {
    /// It would return at once.
    Ready,
    /// It would wait, at most so long.
    Waits(i64),
    /// Only the program itself can find out.
    Unknown,
}

impl World {
    /// Lets a call go if it would not wait; otherwise the thread waits in our list.
    pub(crate) fn wait_or_go(&mut self, place: usize, registers: &Registers) -> io::Result<()> {
        let look = self.look(place, registers);
        if matches!(look, Readiness::Unknown) {
            return self.poll_once(place, registers);
        }
        let now = self.clock.now();
        self.threads[place].again = false;
        let limit = match look {
            Readiness::Ready | Readiness::Unknown => {
                self.threads[place].looks = 0;
                return Ok(());
            }
            Readiness::Waits(0) => {
                self.threads[place].looks += 1;
                if self.threads[place].looks < MAX_BUSY_POLLS {
                    return Ok(());
                }
                MILLISECOND
            }
            Readiness::Waits(limit) => limit,
        };
        self.block(place, ThreadState::Held, now.saturating_add(limit));
        self.threads[place].seen = self.nodes[self.threads[place].node].active;
        Ok(())
    }

    /// Whether a thread that stands before its call can make it now.
    pub(crate) fn is_ready(&mut self, place: usize) -> bool {
        let registers = self.threads[place].registers;
        !matches!(self.look(place, &registers), Readiness::Waits(_))
    }

    /// Whether only the thread itself can poll what it waits for. A signalfd shows its signals only
    /// to the owner, and polling it from the tracer would consume them. If no signal has been sent,
    /// the answer is known anyway.
    pub(crate) fn looks_itself(&self, place: usize, call: i64) -> bool {
        let thread = &self.threads[place];
        let node = &self.nodes[thread.node];
        is_epoll(call) && node.reads_signals && thread.signals != node.signals
    }

    fn look(&self, place: usize, registers: &Registers) -> Readiness {
        let tid = self.threads[place].tid;
        let Registers { rdi, rsi, rdx, r10, .. } = *registers;
        let millis = |value: u64| if (value as i32) < 0 { NEVER } else { value as i64 * MILLISECOND };
        let span = |at: u64| if at == 0 { NEVER } else { self.read_span(place, at).unwrap_or(0) };
        let grab = |fd: i32| self.threads[place].grab(fd);
        let limit = match registers.orig_rax as i64 {
            call if self.looks_itself(place, call) => return Readiness::Unknown,
            libc::SYS_epoll_wait | libc::SYS_epoll_pwait => millis(r10 & 0xffff_ffff),
            libc::SYS_epoll_pwait2 => span(r10),
            libc::SYS_poll | libc::SYS_ppoll => {
                let limit =
                    if registers.orig_rax as i64 == libc::SYS_poll { millis(rdx & 0xffff_ffff) } else { span(rdx) };
                return self.look_at_list(place, rdi, rsi, limit);
            }
            call if is_select(call) => return self.look_at_sets(place, registers),
            libc::SYS_rt_sigsuspend => {
                let mask = kernel::read_words::<1>(tid, rdi).map_or(0, |[mask]| mask);
                return if pending(tid) & !mask != 0 { Readiness::Ready } else { Readiness::Waits(NEVER) };
            }
            libc::SYS_rt_sigtimedwait => {
                let wanted = kernel::read_words::<1>(tid, rdi).map_or(0, |[mask]| mask);
                return if pending(tid) & wanted != 0 { Readiness::Ready } else { Readiness::Waits(span(rdx)) };
            }
            libc::SYS_pause => return Readiness::Waits(NEVER),
            call => {
                let flags = match call {
                    libc::SYS_recvfrom => r10,
                    libc::SYS_recvmsg => rdx,
                    _ => 0,
                };
                if flags as i32 & libc::MSG_DONTWAIT != 0 {
                    return Readiness::Ready;
                }
                let Some(file) = grab(rdi as i32) else { return Readiness::Ready };
                if rustix::fs::fcntl_getfl(&file).is_ok_and(|flags| flags.contains(rustix::fs::OFlags::NONBLOCK))
                    || !is_ready(file.as_fd(), PollFlags::IN).is_empty()
                {
                    return Readiness::Ready;
                }
                let limit = sockopt::socket_timeout(&file, sockopt::Timeout::Recv).ok().flatten();
                return Readiness::Waits(limit.map_or(NEVER, |limit| limit.as_nanos() as i64));
            }
        };
        match grab(rdi as i32) {
            Some(epoll) if is_ready(epoll.as_fd(), PollFlags::IN).is_empty() => Readiness::Waits(limit),
            _ => Readiness::Ready,
        }
    }

    /// poll(): checks each descriptor once.
    fn look_at_list(&self, place: usize, at: u64, count: u64, limit: i64) -> Readiness {
        let tid = self.threads[place].tid;
        if count > 16 {
            return Readiness::Unknown;
        }
        for entry in 0..count {
            let Some([word]) = kernel::read_words::<1>(tid, at + 8 * entry) else { return Readiness::Unknown };
            let (fd, events) = (word as i32, PollFlags::from_bits_retain((word >> 32) as u16));
            if fd < 0 {
                continue;
            }
            match self.threads[place].grab(fd) {
                Some(file) if is_ready(file.as_fd(), events).is_empty() => {}
                _ => return Readiness::Ready,
            }
        }
        Readiness::Waits(limit)
    }

    /// select(), whose sets were kept when the thread made the call.
    fn look_at_sets(&self, place: usize, registers: &Registers) -> Readiness {
        let thread = &self.threads[place];
        if registers.rdi > 1024 {
            return Readiness::Unknown; // they were not kept
        }
        for (_, length, index) in sets_of(registers) {
            let events = [PollFlags::IN, PollFlags::OUT, PollFlags::PRI][index];
            let is_in = |fd: &usize| thread.sets[index][fd / 8] >> (fd % 8) & 1 == 1;
            let mut asked = (0..8 * length).filter(is_in);
            if asked.any(|fd| thread.grab(fd as i32).is_none_or(|file| !is_ready(file.as_fd(), events).is_empty())) {
                return Readiness::Ready;
            }
        }
        Readiness::Waits(NEVER)
    }

    /// Makes a waiting call once, with no time to wait. If it finds nothing, the thread waits in
    /// our list and makes it again later.
    pub(crate) fn poll_once(&mut self, place: usize, registers: &Registers) -> io::Result<()> {
        let tid = self.threads[place].tid;
        let mut once = *registers;
        let scratch = registers.rsp.wrapping_sub(1024) & !15;
        let Some((mut limit, pointer)) = self.without_waiting(place, &mut once) else { return Ok(()) };
        self.keep_sets(place, registers);
        if limit == 0 {
            self.threads[place].looks += 1;
            if self.threads[place].looks < MAX_BUSY_POLLS {
                return Ok(());
            }
            limit = MILLISECOND;
        }
        if let Some(pointer) = pointer {
            kernel::write_words(tid, scratch, &[0, 0]);
            *pointer = scratch;
        }
        let now = self.clock.now();
        let thread = &mut self.threads[place];
        if !std::mem::take(&mut thread.again) {
            thread.due = now.saturating_add(limit);
        }
        kernel::set_registers(tid, &once);
        let Some(found) = self.make_call(place)? else { return Ok(()) };
        let nothing = found == 0 && !self.found_child(tid, registers);
        if nothing && is_epoll(registers.orig_rax as i64) && pending(tid) == 0 {
            self.threads[place].signals = self.nodes[self.threads[place].node].signals;
        }
        let thread = &mut self.threads[place];
        thread.registers = *registers;
        if nothing {
            (thread.state, thread.seen) = (ThreadState::Poll, self.nodes[thread.node].active);
        } else {
            thread.looks = 0;
            kernel::set_registers(tid, &Registers { rax: found as u64, ..*registers });
        }
        Ok(())
    }

    /// Takes the time to wait out of a waiting call. How long it would have waited, and where that
    /// is given as an address.
    fn without_waiting<'r>(&self, place: usize, once: &'r mut Registers) -> Option<(i64, Option<&'r mut u64>)> {
        let Registers { rdx, r8, r10, .. } = *once;
        let span = |at: u64| if at == 0 { NEVER } else { self.read_span(place, at).unwrap_or(0) };
        let millis = |value: u64| if (value as i32) < 0 { NEVER } else { i64::from(value as i32) * MILLISECOND };
        let unless_asked = |flags: u64| if flags as i32 & libc::WNOHANG != 0 { 0 } else { NEVER };
        Some(match once.orig_rax as i64 {
            libc::SYS_epoll_wait | libc::SYS_epoll_pwait => {
                once.r10 = 0;
                (millis(r10), None)
            }
            libc::SYS_poll => {
                once.rdx = 0;
                (millis(rdx), None)
            }
            libc::SYS_wait4 => {
                once.rdx |= libc::WNOHANG as u64;
                (unless_asked(rdx), None)
            }
            libc::SYS_waitid => {
                once.r10 |= libc::WNOHANG as u64;
                (unless_asked(r10), None)
            }
            libc::SYS_ppoll => (span(rdx), Some(&mut once.rdx)),
            libc::SYS_pselect6 => (span(r8), Some(&mut once.r8)),
            libc::SYS_select => {
                // A `struct timeval`.
                let words = kernel::read_words::<2>(self.threads[place].tid, r8).filter(|_| r8 != 0);
                let nanos = |[seconds, micros]: [u64; 2]| seconds as i64 * 1000 * MILLISECOND + micros as i64 * 1000;
                (words.map_or(NEVER, nanos), Some(&mut once.r8))
            }
            _ => return None,
        })
    }

    /// waitid() says 0 in any case, and a process number in its answer if there is one.
    fn found_child(&self, tid: i32, registers: &Registers) -> bool {
        registers.orig_rax as i64 == libc::SYS_waitid
            && (registers.rdx == 0 || kernel::read_u32(tid, registers.rdx + 12).is_some_and(|child| child != 0))
    }

    /// select() overwrites its arguments: they are kept for the next time.
    fn keep_sets(&mut self, place: usize, registers: &Registers) {
        for (at, length, index) in sets_of(registers) {
            let tid = self.threads[place].tid;
            kernel::read(tid, at, &mut self.threads[place].sets[index][..length]);
        }
    }

    /// Lets a thread make its call again: back to the instruction.
    pub(crate) fn retry(&mut self, place: usize) {
        let thread = &mut self.threads[place];
        let mut registers = thread.registers;
        for (at, length, index) in sets_of(&registers) {
            kernel::write(thread.tid, at, &thread.sets[index][..length]);
        }
        registers.rip -= 2;
        registers.rax = registers.orig_rax;
        if thread.state == ThreadState::Held {
            registers.orig_rax = u64::MAX; // it has not made the call yet, and skips it this time
        }
        kernel::set_registers(thread.tid, &registers);
        (thread.again, thread.state, thread.seen) = (true, ThreadState::Ready, self.nodes[thread.node].active);
    }

    /// Ends a thread's wait, with what its call returns.
    pub(crate) fn finish(&mut self, place: usize, value: i64) {
        let thread = &mut self.threads[place];
        let after = match thread.state {
            // It has made its call already.
            ThreadState::Poll => Registers { rax: value as u64, ..thread.registers },
            _ => Registers { orig_rax: u64::MAX, rax: value as u64, ..thread.registers },
        };
        thread.again = false;
        kernel::set_registers(thread.tid, &after);
        self.wake(place);
    }

    pub(crate) fn futex(&mut self, place: usize, registers: &Registers) {
        let Registers { rdi: address, rsi: operation, rdx: value, r10, r8, r9, .. } = *registers;
        let (tid, _, node) = self.who(place);
        let operation = operation as i32;
        let private = operation & libc::FUTEX_PRIVATE_FLAG != 0;
        let now = self.clock.now();
        match operation & 127 {
            wait @ (libc::FUTEX_WAIT | libc::FUTEX_WAIT_BITSET) => {
                let Some(found) = kernel::read_u32(tid, address) else {
                    return self.answer(place, -i64::from(libc::EFAULT));
                };
                if found != value as u32 {
                    return self.answer(place, -i64::from(libc::EAGAIN));
                }
                let due = match (wait, read_time(tid, r10)) {
                    (_, None) => NEVER,
                    (libc::FUTEX_WAIT, Some(span)) => now + self.clock.span(node, span),
                    (_, Some(at)) => self.moment(node, at, operation & libc::FUTEX_CLOCK_REALTIME != 0),
                };
                let bits = if wait == libc::FUTEX_WAIT { u32::MAX } else { r9 as u32 };
                self.block(place, ThreadState::Futex { address, value: found, bits, private }, due);
            }
            wake @ (libc::FUTEX_WAKE | libc::FUTEX_WAKE_BITSET | libc::FUTEX_REQUEUE | libc::FUTEX_CMP_REQUEUE) => {
                if wake == libc::FUTEX_CMP_REQUEUE && kernel::read_u32(tid, address) != Some(r9 as u32) {
                    return self.answer(place, -i64::from(libc::EAGAIN));
                }
                let bits = if wake == libc::FUTEX_WAKE_BITSET { r9 as u32 } else { u32::MAX };
                let requeue = matches!(wake, libc::FUTEX_REQUEUE | libc::FUTEX_CMP_REQUEUE);
                let (mut woken, mut moved) = (0, 0);
                while let Some(waiter) = self.longest_waiter(place, address, bits, private) {
                    if woken < value as u32 {
                        self.finish(waiter, 0);
                        woken += 1;
                    } else if requeue && moved < r10 as u32 {
                        if let ThreadState::Futex { address, .. } = &mut self.threads[waiter].state {
                            *address = r8;
                        }
                        moved += 1;
                    } else {
                        break;
                    }
                }
                self.answer(place, i64::from(woken + moved));
            }
            _ => self.answer(place, -i64::from(libc::ENOSYS)),
        }
    }

    fn longest_waiter(&self, place: usize, at: u64, wanted: u32, private: bool) -> Option<usize> {
        let by = &self.threads[place];
        let waits = |place: &usize| {
            let thread = &self.threads[*place];
            let ThreadState::Futex { address, bits, .. } = thread.state else { return false };
            let shares = thread.process == by.process || (!private && thread.node == by.node);
            address == at && bits & wanted != 0 && shares
        };
        (0..self.threads.len()).filter(waits).min_by_key(|place| self.threads[*place].turn)
    }

    /// A signal ends the wait of a thread that it will reach. `pid` is in the node's own numbers,
    /// `process` in ours; 0: any.
    pub(crate) fn signalled(&mut self, node: usize, pid: i32, process: i32, signal: i32) {
        self.nodes[node].signals += 1;
        let Some(bit) = u32::try_from(signal - 1).ok().and_then(|shift| 1u64.checked_shl(shift)) else { return };
        for place in 0..self.threads.len() {
            let thread = &self.threads[place];
            let meant = if process != 0 { thread.process == process } else { pid <= 0 || thread.own_tid == pid };
            if thread.node != node || !thread.is_waiting() || !meant {
                continue;
            }
            let call = thread.registers.orig_rax as i64;
            let suspended = thread.state == ThreadState::Held && call == libc::SYS_rt_sigsuspend;
            let waited_for = thread.state == ThreadState::Held && call == libc::SYS_rt_sigtimedwait;
            let blocked = match suspended {
                true => kernel::read_words::<1>(thread.tid, thread.registers.rdi).map_or(0, |[mask]| mask),
                false => signals(thread.tid, "SigBlk"),
            };
            if !waited_for {
                let quiet = matches!(signal, libc::SIGCHLD | libc::SIGURG | libc::SIGWINCH | libc::SIGCONT);
                let ignored = signals(thread.tid, "SigIgn") & bit != 0;
                if blocked & bit != 0 || ignored || (quiet && signals(thread.tid, "SigCgt") & bit == 0) {
                    continue;
                }
            }
            match thread.state {
                ThreadState::Held => self.wake(place), // its call sees the signal itself
                ThreadState::Served(_) => {}           // a disk is waited for whatever comes
                ThreadState::Computes => {}            // it is in no call
                _ if matches!(call, libc::SYS_wait4 | libc::SYS_waitid) => {} // it looks again anyway
                _ => self.finish(place, -i64::from(libc::EINTR)),
            }
            if pid > 0 || process != 0 {
                return;
            }
        }
    }
}

/// Where select() has its sets of descriptors, and how long they are.
fn sets_of(registers: &Registers) -> impl Iterator<Item = (u64, usize, usize)> + use<> {
    let length = (registers.rdi as usize).div_ceil(64) * 8;
    let is_select = is_select(registers.orig_rax as i64) && length <= 128;
    let sets = [registers.rsi, registers.rdx, registers.r10];
    let given = move |(index, at): (usize, u64)| (is_select && at != 0).then_some((at, length, index));
    sets.into_iter().enumerate().filter_map(given)
}

/// A set of signals, as the kernel shows it.
fn signals(tid: i32, which: &str) -> u64 {
    let text = std::fs::read_to_string(format!("/proc/{tid}/status")).unwrap_or_default();
    let line = text.lines().find_map(|line| line.strip_prefix(which)?.strip_prefix(':'));
    line.and_then(|set| u64::from_str_radix(set.trim(), 16).ok()).unwrap_or(0)
}

/// Whether a signal would end a program that does nothing about it. The kernel spares the first
/// process of a node, which is the first of a namespace: `abort` would then try for ever.
pub(super) fn is_deadly(tid: i32, signal: i32) -> bool {
    let harmless = [
        libc::SIGTRAP,
        libc::SIGCHLD,
        libc::SIGURG,
        libc::SIGWINCH,
        libc::SIGCONT,
        libc::SIGTSTP,
        libc::SIGTTIN,
        libc::SIGTTOU,
    ];
    let known = (1..=64).contains(&signal) && !harmless.contains(&signal);
    known && (signals(tid, "SigCgt") | signals(tid, "SigIgn")) & (1 << (signal - 1)) == 0
}

fn pending(tid: i32) -> u64 {
    signals(tid, "SigPnd") | signals(tid, "ShdPnd")
}
