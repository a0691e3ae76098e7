//! Emulates futex(2), including futexes in shared memory and those with priority inheritance.
//! Waiters are woken in FIFO order.

use libc::{FUTEX_OWNER_DIED, FUTEX_TID_MASK, FUTEX_WAITERS};
use rustix::io::Errno;

use crate::arch::PAGE_BYTES;
use crate::ids::{OwnTid, ThreadId, Tid};
use crate::kernel::Memory;
use crate::kernel::procfs::MemoryMaps;
use crate::process::{Processes, Thread};
use crate::scheduler::{FutexWait, Scheduler, WakeOn};
use crate::syscall::{CallResult, Outcome, Syscall, Wait, failure};
use crate::time::{Clock, Deadline, read_timespec};

/// The arguments of the call. Which of them count depends on the command.
struct FutexCall {
    command: i32,
    futex: FutexWait,
    deadline: Deadline,
    /// How many threads to wake at the first address, and to wake or requeue at the second.
    count: i32,
    second_count: i32,
    second_address: u64,
    /// The expected value, or an encoded operation.
    operand: u32,
}

pub(crate) fn futex(call: &mut Syscall, scheduler: &mut Scheduler, processes: &Processes, clock: &Clock) -> CallResult {
    let FutexCall { command, futex, deadline, count, second_count, second_address, operand } =
        FutexCall::decode(call, clock)?;
    let memory = call.memory();
    let word = || memory.read::<u32>(futex.address);
    let mut queue = FutexQueue { caller: &processes[call.thread], scheduler, processes };
    let result = match command {
        libc::FUTEX_WAIT | libc::FUTEX_WAIT_BITSET if word()? != futex.value => return Err(Errno::AGAIN),
        libc::FUTEX_WAIT | libc::FUTEX_WAIT_BITSET => return Ok(wait(call, clock, futex, deadline)),
        libc::FUTEX_WAKE | libc::FUTEX_WAKE_BITSET => queue.wake(futex, count.max(1)),
        libc::FUTEX_REQUEUE | libc::FUTEX_CMP_REQUEUE if count < 0 || second_count < 0 => return Err(Errno::INVAL),
        libc::FUTEX_CMP_REQUEUE if word()? != operand => return Err(Errno::AGAIN),
        libc::FUTEX_REQUEUE | libc::FUTEX_CMP_REQUEUE => {
            let woken = queue.wake(futex, count);
            woken + queue.requeue(futex, second_address, second_count)
        }
        libc::FUTEX_WAKE_OP => {
            let wakes_second = wake_op(memory, second_address, operand)?;
            let mut woken = queue.wake(futex, count.max(1));
            if wakes_second {
                woken += queue.wake(FutexWait { address: second_address, ..futex }, second_count.max(1));
            }
            woken
        }
        libc::FUTEX_LOCK_PI | libc::FUTEX_LOCK_PI2 | libc::FUTEX_TRYLOCK_PI => match queue.try_lock(futex)? {
            None => 0,
            Some(_) if command == libc::FUTEX_TRYLOCK_PI => return Err(Errno::AGAIN),
            Some(contended) => return Ok(wait(call, clock, contended, deadline)),
        },
        libc::FUTEX_UNLOCK_PI if owner(word()?) != Some(call.own_tid) => return Err(Errno::PERM),
        libc::FUTEX_UNLOCK_PI => {
            queue.unlock(futex);
            0
        }
        libc::FUTEX_WAIT_REQUEUE_PI | libc::FUTEX_CMP_REQUEUE_PI => {
            return call.refuse("requeueing to a priority-inheritance futex");
        }
        _ => return Err(Errno::NOSYS),
    };
    Ok(Outcome::Return(result))
}

impl FutexCall {
    fn decode(call: &Syscall, clock: &Clock) -> Result<FutexCall, Errno> {
        let [address, operation, value, timeout, second_address, operand] = call.args;
        let operation = operation as i32;
        let is_shared = operation & libc::FUTEX_PRIVATE_FLAG == 0;
        let is_realtime = operation & libc::FUTEX_CLOCK_REALTIME != 0;
        let command = operation & !(libc::FUTEX_PRIVATE_FLAG | libc::FUTEX_CLOCK_REALTIME);
        let time = || read_timespec(call.memory(), timeout);
        let deadline = match command {
            _ if timeout == 0 => Deadline::Never,
            libc::FUTEX_WAIT => clock.after(call.node, time()?),
            libc::FUTEX_WAIT_BITSET | libc::FUTEX_LOCK_PI2 if !is_realtime => Deadline::Monotonic(time()?),
            libc::FUTEX_WAIT_BITSET | libc::FUTEX_LOCK_PI2 | libc::FUTEX_LOCK_PI => Deadline::Realtime(time()?),
            _ => Deadline::Never,
        };
        let chooses_clock =
            matches!(command, libc::FUTEX_WAIT_BITSET | libc::FUTEX_LOCK_PI2 | libc::FUTEX_WAIT_REQUEUE_PI);
        if is_realtime && !chooses_clock {
            return Err(Errno::NOSYS);
        }
        let has_bitset = matches!(command, libc::FUTEX_WAIT_BITSET | libc::FUTEX_WAKE_BITSET);
        let bits = if has_bitset { operand as u32 } else { u32::MAX };
        if !address.is_multiple_of(4) || bits == 0 {
            return Err(Errno::INVAL);
        }
        Ok(FutexCall {
            command,
            futex: FutexWait { address, value: value as u32, bits, is_shared, locks: false },
            deadline,
            count: value as i32,
            second_count: timeout as i32,
            second_address,
            operand: operand as u32,
        })
    }
}

fn wait(call: &mut Syscall, clock: &Clock, futex: FutexWait, deadline: Deadline) -> Outcome {
    let wait = Wait { wake_on: WakeOn::Futex(futex), deadline, restartable: true };
    call.wait(clock, wait).or_return(failure(Errno::TIMEDOUT))
}

/// The waiters on a node, by the addresses that the calling thread has for their words.
struct FutexQueue<'a> {
    caller: &'a Thread,
    scheduler: &'a mut Scheduler,
    processes: &'a Processes,
}

impl FutexQueue<'_> {
    fn wake(&mut self, futex: FutexWait, limit: i32) -> i64 {
        let waiters = self.waiters(futex, limit);
        for &waiter in &waiters {
            self.scheduler.complete(&self.processes[waiter], 0);
        }
        waiters.len() as i64
    }

    fn requeue(&mut self, futex: FutexWait, target: u64, limit: i32) -> i64 {
        let waiters = self.waiters(futex, limit);
        for &waiter in &waiters {
            if self.processes[waiter].process == self.caller.process {
                self.scheduler.move_futex_waiter(waiter, target);
            } else {
                // The target's address in another process is unknown. A spurious wake-up is allowed.
                self.scheduler.complete(&self.processes[waiter], 0);
            }
        }
        waiters.len() as i64
    }

    /// Takes a priority-inheritance lock, or returns what to wait for if another thread has it.
    fn try_lock(&self, futex: FutexWait) -> Result<Option<FutexWait>, Errno> {
        let word: u32 = self.caller.memory().read(futex.address)?;
        match owner(word) {
            None => {
                let waiters_bit = if self.waiters(futex, 1).is_empty() { 0 } else { FUTEX_WAITERS };
                self.store(futex, owned_by(self.caller) | waiters_bit | word & FUTEX_OWNER_DIED);
                Ok(None)
            }
            Some(owner) if owner == self.caller.own_tid => Err(Errno::DEADLK),
            Some(owner) if self.processes.find_own(self.caller.program, owner).is_none() => Err(Errno::SRCH),
            Some(_) => {
                let value = word | FUTEX_WAITERS;
                self.store(futex, value);
                Ok(Some(FutexWait { value, locks: true, ..futex }))
            }
        }
    }

    /// Hands a priority-inheritance lock to its first waiter.
    fn unlock(&mut self, futex: FutexWait) {
        let Some(next) = self.waiters(futex, 1).pop() else { return self.store(futex, 0) };
        let next = &self.processes[next];
        self.store(futex, owned_by(next) | FUTEX_WAITERS);
        self.scheduler.complete(next, 0);
    }

    fn store(&self, futex: FutexWait, word: u32) {
        let _ = self.caller.memory().write(futex.address, &word);
    }

    /// The first threads that wait on a word.
    fn waiters(&self, futex: FutexWait, limit: i32) -> Vec<ThreadId> {
        let all = self.scheduler.futex_waiters(self.caller.node);
        let matching = all.filter(|(waiter, wait)| self.reaches(futex, &self.processes[*waiter], *wait));
        matching.map(|(waiter, _)| waiter).take(limit as usize).collect()
    }

    fn reaches(&self, futex: FutexWait, waiter: &Thread, wait: FutexWait) -> bool {
        if wait.bits & futex.bits == 0 || wait.address % PAGE_BYTES != futex.address % PAGE_BYTES {
            return false;
        }
        if waiter.process == self.caller.process && wait.address == futex.address {
            return true;
        }
        if !wait.is_shared || !futex.is_shared {
            return false;
        }
        let word = SharedWord::find(self.caller.tid, futex.address);
        word.is_some() && word == SharedWord::find(waiter.tid, wait.address)
    }
}

/// The owner of a priority-inheritance lock, by its word.
fn owner(word: u32) -> Option<OwnTid> {
    let id = word & FUTEX_TID_MASK;
    (id != 0).then_some(OwnTid(id as i32))
}

fn owned_by(thread: &Thread) -> u32 {
    i32::from(thread.own_tid) as u32
}

/// Applies the operation of `FUTEX_WAKE_OP` to a word, and returns the result of its comparison.
fn wake_op(memory: Memory, address: u64, encoded: u32) -> Result<bool, Errno> {
    // From the top: four bits of operation, four of comparison, and twelve signed bits for each operand.
    let operation = (encoded >> 28) as i32;
    let comparison = (encoded >> 24 & 15) as i32;
    let mut operand = (encoded as i32) << 8 >> 20;
    let compared = (encoded as i32) << 20 >> 20;
    if operation & libc::FUTEX_OP_OPARG_SHIFT != 0 {
        operand = 1 << (operand & 31);
    }
    let old: i32 = memory.read(address)?;
    let new = match operation & !libc::FUTEX_OP_OPARG_SHIFT {
        libc::FUTEX_OP_SET => operand,
        libc::FUTEX_OP_ADD => old.wrapping_add(operand),
        libc::FUTEX_OP_OR => old | operand,
        libc::FUTEX_OP_ANDN => old & !operand,
        libc::FUTEX_OP_XOR => old ^ operand,
        _ => return Err(Errno::NOSYS),
    };
    let _ = memory.write(address, &new);
    match comparison {
        libc::FUTEX_OP_CMP_EQ => Ok(old == compared),
        libc::FUTEX_OP_CMP_NE => Ok(old != compared),
        libc::FUTEX_OP_CMP_LT => Ok(old < compared),
        libc::FUTEX_OP_CMP_LE => Ok(old <= compared),
        libc::FUTEX_OP_CMP_GT => Ok(old > compared),
        libc::FUTEX_OP_CMP_GE => Ok(old >= compared),
        _ => Err(Errno::NOSYS),
    }
}

/// A word in a shared mapping, wherever a process has mapped it.
#[derive(PartialEq, Eq)]
struct SharedWord {
    device: String,
    inode: String,
    offset: u64,
}

impl SharedWord {
    fn find(tid: Tid, address: u64) -> Option<SharedWord> {
        let maps = MemoryMaps::read(tid);
        let mapping = maps.iter().find(|it| it.addresses.contains(&address) && it.permissions.ends_with('s'))?;
        Some(SharedWord {
            device: mapping.device.into(),
            inode: mapping.inode.into(),
            offset: mapping.offset_of(address),
        })
    }
}
