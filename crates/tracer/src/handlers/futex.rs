//! Emulates futex(2), including futexes in shared memory and those with priority inheritance.
//! Waiters are woken in FIFO order.

use rustix::io::Errno;

use crate::handlers::clocks::read_timespec;
use crate::kernel;
use crate::process::thread::ThreadState;
use crate::syscall::execution::{CallResult, Outcome, failure};
use crate::syscall::waiting::{Wait, WakeOn};
use crate::time::clock::Deadline;
use crate::world::World;

const FUTEX_LOCK_PI2: i32 = 13;

/// The bits in the word of a priority-inheritance or robust futex.
const WAITERS: u32 = 1 << 31;
const OWNER_DIED: u32 = 1 << 30;
const OWNER: u32 = OWNER_DIED - 1;

/// What a thread waits for.
#[derive(Clone, Copy)]
pub struct FutexWait {
    address: u64,
    /// The word when the wait began.
    value: u32,
    bits: u32,
    /// The call lacks `FUTEX_PRIVATE_FLAG`, so other processes may wake it.
    shared: bool,
    /// It waits to own a priority-inheritance lock.
    locks: bool,
}

impl World {
    pub(crate) fn futex(&mut self, index: usize) -> CallResult {
        let thread = &self.threads[index];
        let (tid, node) = (thread.tid, thread.node);
        let [address, operation, value, timeout, address2, value3] = thread.arguments();
        let (operation, value, value2, value3) = (operation as i32, value as u32, timeout as u32, value3 as u32);
        let (shared, realtime) =
            (operation & libc::FUTEX_PRIVATE_FLAG == 0, operation & libc::FUTEX_CLOCK_REALTIME != 0);
        let command = operation & !(libc::FUTEX_PRIVATE_FLAG | libc::FUTEX_CLOCK_REALTIME);
        let has_bitset = matches!(command, libc::FUTEX_WAIT_BITSET | libc::FUTEX_WAKE_BITSET);
        let bits = if has_bitset { value3 } else { u32::MAX };
        let waits =
            matches!(command, libc::FUTEX_WAIT | libc::FUTEX_WAIT_BITSET | libc::FUTEX_LOCK_PI | FUTEX_LOCK_PI2);
        let deadline = match (waits && timeout != 0).then(|| read_timespec(tid, timeout)).transpose()? {
            None => Deadline::Never,
            Some(span) if command == libc::FUTEX_WAIT => self.clock.after(node, span),
            Some(time) if realtime || command == libc::FUTEX_LOCK_PI => Deadline::Realtime(time),
            Some(time) => Deadline::Monotonic(time),
        };
        if realtime && !matches!(command, libc::FUTEX_WAIT_BITSET | FUTEX_LOCK_PI2 | libc::FUTEX_WAIT_REQUEUE_PI) {
            return Err(Errno::NOSYS);
        }
        if address % 4 != 0 || bits == 0 {
            return Err(Errno::INVAL);
        }
        let futex = FutexWait { address, value, bits, shared, locks: false };
        let word = || kernel::read_u32(tid, address).ok_or(Errno::FAULT);
        let count = match command {
            libc::FUTEX_WAIT | libc::FUTEX_WAIT_BITSET if word()? != value => return Err(Errno::AGAIN),
            libc::FUTEX_WAIT | libc::FUTEX_WAIT_BITSET => return Ok(self.futex_wait(index, futex, deadline)),
            libc::FUTEX_WAKE | libc::FUTEX_WAKE_BITSET => self.futex_wake(index, futex, (value as i32).max(1)),
            libc::FUTEX_REQUEUE | libc::FUTEX_CMP_REQUEUE if (value | value2) >> 31 != 0 => return Err(Errno::INVAL),
            libc::FUTEX_CMP_REQUEUE if word()? != value3 => return Err(Errno::AGAIN),
            libc::FUTEX_REQUEUE | libc::FUTEX_CMP_REQUEUE => {
                self.futex_wake(index, futex, value as i32) + self.requeue(index, futex, address2, value2)
            }
            libc::FUTEX_WAKE_OP => {
                let second = FutexWait { address: address2, ..futex };
                let second_count = if wake_op(tid, address2, value3)? { (value2 as i32).max(1) } else { 0 };
                self.futex_wake(index, futex, (value as i32).max(1)) + self.futex_wake(index, second, second_count)
            }
            libc::FUTEX_LOCK_PI | FUTEX_LOCK_PI2 => return self.lock(index, futex, Some(deadline)),
            libc::FUTEX_TRYLOCK_PI => return self.lock(index, futex, None),
            libc::FUTEX_UNLOCK_PI if word()? & OWNER != thread.own_tid as u32 => return Err(Errno::PERM),
            libc::FUTEX_UNLOCK_PI => self.unlock(index, futex),
            libc::FUTEX_WAIT_REQUEUE_PI | libc::FUTEX_CMP_REQUEUE_PI => {
                return self.refuse(index, "requeueing to a priority-inheritance futex");
            }
            _ => return Err(Errno::NOSYS),
        };
        Ok(Outcome::Return(count))
    }

    fn futex_wait(&mut self, index: usize, futex: FutexWait, deadline: Deadline) -> Outcome {
        let wait = Wait { wake_on: WakeOn::Futex(futex), deadline, restartable: true };
        self.wait(index, wait).or_return(failure(Errno::TIMEDOUT))
    }

    fn futex_wake(&mut self, index: usize, futex: FutexWait, limit: i32) -> i64 {
        let waiters = self.futex_waiters(index, futex, limit as usize);
        waiters.iter().for_each(|waiter| self.complete(*waiter, 0));
        waiters.len() as i64
    }

    fn requeue(&mut self, index: usize, futex: FutexWait, target: u64, limit: u32) -> i64 {
        let waiters = self.futex_waiters(index, futex, limit as usize);
        for &waiter in &waiters {
            // The target's address in another process is unknown. A spurious wake-up is allowed.
            let same_process = self.threads[waiter].process == self.threads[index].process;
            match &mut self.threads[waiter].state {
                ThreadState::Blocked(WakeOn::Futex(wait)) if same_process => wait.address = target,
                _ => self.complete(waiter, 0),
            }
        }
        waiters.len() as i64
    }

    /// The first threads that wait on the word that thread `index` has at this address.
    fn futex_waiters(&self, index: usize, futex: FutexWait, limit: usize) -> Vec<usize> {
        let waker = &self.threads[index];
        let waits = |waiter: &usize| {
            let waiter = &self.threads[*waiter];
            let ThreadState::Blocked(WakeOn::Futex(wait)) = waiter.state else { return false };
            if wait.bits & futex.bits == 0 || wait.address % 4096 != futex.address % 4096 {
                return false;
            }
            let same_word = || {
                shared_word(waker.tid, futex.address)
                    .is_some_and(|at| Some(at) == shared_word(waiter.tid, wait.address))
            };
            (waiter.process, wait.address) == (waker.process, futex.address)
                || wait.shared && futex.shared && same_word()
        };
        self.nodes[waker.node].futex_waiters.iter().copied().filter(waits).take(limit).collect()
    }

    /// Takes a priority-inheritance lock. Without a deadline it only tries.
    fn lock(&mut self, index: usize, futex: FutexWait, deadline: Option<Deadline>) -> CallResult {
        let thread = &self.threads[index];
        let (tid, own_tid, root) = (thread.tid, thread.own_tid as u32, thread.root);
        let word = kernel::read_u32(tid, futex.address).ok_or(Errno::FAULT)?;
        match word & OWNER {
            0 => {
                let waiters_bit = if self.futex_waiters(index, futex, 1).is_empty() { 0 } else { WAITERS };
                kernel::write(tid, futex.address, &(own_tid | waiters_bit | word & OWNER_DIED).to_le_bytes());
                Ok(Outcome::Return(0))
            }
            owner if owner == own_tid => Err(Errno::DEADLK),
            owner if self.find_own(root, owner as i32).is_none() => Err(Errno::SRCH),
            _ => {
                let value = word | WAITERS;
                kernel::write(tid, futex.address, &value.to_le_bytes());
                Ok(self.futex_wait(index, FutexWait { value, locks: true, ..futex }, deadline.ok_or(Errno::AGAIN)?))
            }
        }
    }

    /// Hands a priority-inheritance lock to its first waiter.
    fn unlock(&mut self, index: usize, futex: FutexWait) -> i64 {
        let next = self.futex_waiters(index, futex, 1).pop();
        let word = next.map_or(0, |next| self.threads[next].own_tid as u32 | WAITERS);
        kernel::write(self.threads[index].tid, futex.address, &word.to_le_bytes());
        next.into_iter().for_each(|next| self.complete(next, 0));
        0
    }

    /// When a thread exits, the kernel clears its `clear_child_tid` word and marks its robust
    /// locks, but knows none of their waiters. This wakes those whose word has changed.
    pub(crate) fn wake_after_exit(&mut self, node: usize) {
        for index in self.nodes[node].futex_waiters.clone() {
            let thread = &self.threads[index];
            let ThreadState::Blocked(WakeOn::Futex(wait)) = thread.state else { continue };
            if wait.shared && kernel::read_u32(thread.tid, wait.address) != Some(wait.value) {
                if wait.locks { self.wake(index) } else { self.complete(index, 0) }
            }
        }
    }
}

/// Applies the operation of `FUTEX_WAKE_OP` to a word, and returns the result of its comparison.
fn wake_op(tid: i32, address: u64, encoded: u32) -> Result<bool, Errno> {
    let signed = |shift: u32| (encoded as i32) << (20 - shift) >> 20;
    let operand = if encoded >> 31 == 1 { 1 << (signed(12) & 31) } else { signed(12) };
    let old = kernel::read_u32(tid, address).ok_or(Errno::FAULT)? as i32;
    let results = [operand, old.wrapping_add(operand), old | operand, old & !operand, old ^ operand];
    let new = results.get((encoded >> 28 & 7) as usize).ok_or(Errno::NOSYS)?;
    kernel::write(tid, address, &new.to_le_bytes());
    let other = signed(0);
    let comparisons = [old == other, old != other, old < other, old <= other, old > other, old >= other];
    comparisons.get((encoded >> 24 & 15) as usize).copied().ok_or(Errno::NOSYS)
}

/// The device, inode and offset of a word in a shared mapping.
fn shared_word(tid: i32, address: u64) -> Option<(String, u64)> {
    let maps = std::fs::read_to_string(format!("/proc/{tid}/maps")).ok()?;
    maps.lines().find_map(|line| {
        let hex = |text: &str| u64::from_str_radix(text, 16).ok();
        let [range, access, offset, device, inode] = *line.split(' ').take(5).collect::<Vec<_>>() else { return None };
        let (start, end) = range.split_once('-')?;
        let (start, end, offset) = (hex(start)?, hex(end)?, hex(offset)?);
        ((start..end).contains(&address) && access.ends_with('s'))
            .then(|| (format!("{device} {inode}"), offset + address - start))
    })
}
