//! Waits for the running thread to stop, and interrupts one that would not: it spins on memory,
//! computes for seconds, or sleeps in a call that the tracer does not know.

use std::cell::RefCell;
use std::io;

use super::spin_loops::{Busy, step_to_fixed_point};
use crate::arch::Registers;
use crate::data::{Nondeterminism, name};
use crate::ids::{NodeIndex, Pid, Tid};
use crate::kernel::ptrace::{self, Stop};
use crate::kernel::{procfs, signals};
use crate::process::Thread;

/// The CPU time without a call, in 10 ms ticks, after which a thread is first single-stepped. The
/// interval grows up to `MAX_COMPUTING_TICKS`; the thread is then preempted wherever it is.
const FIRST_CHECK_TICKS: u64 = 3;
const MAX_COMPUTING_TICKS: u64 = 192;
/// Single-stepping may add about a tenth to the time for which a thread has computed.
const STEPS_PER_TICK: u64 = 128;
/// The ticks after which a thread that neither stops nor computes ends the run.
const MAX_STUCK_TICKS: u64 = 6_000;

/// Why a thread has come to no stop of its own.
pub(crate) enum Interruption {
    /// It ran without a system call. Without a cause, it was left at the same point as in every run.
    Busy(Option<Nondeterminism>),
    /// It slept in a call that is not intercepted, and has these registers.
    Asleep(Box<Registers>),
    /// It was killed meanwhile. The next wait reports that.
    Killed,
}

/// The run loop shares this with the system call that it dispatches, since both wait for threads.
pub(crate) struct Watchdog {
    /// The number of nodes, without that of the clients.
    nodes: usize,
    is_cancelled: RefCell<Box<dyn Fn() -> bool>>,
    /// The error that ends the run.
    error: RefCell<Option<io::Error>>,
    _timer: WatchdogTimer,
}

/// How a wait has ended.
enum Halt {
    Stopped(Stop),
    Interrupted { was_asleep: bool },
}

impl Watchdog {
    pub fn start(nodes: usize) -> io::Result<Watchdog> {
        Ok(Watchdog {
            nodes,
            is_cancelled: RefCell::new(Box::new(|| false)),
            error: RefCell::new(None),
            _timer: WatchdogTimer::start()?,
        })
    }

    pub fn cancel_when(&self, condition: impl Fn() -> bool + 'static) {
        *self.is_cancelled.borrow_mut() = Box::new(condition);
    }

    pub fn is_cancelled(&self) -> bool {
        self.is_cancelled.borrow()()
    }

    /// Ends the run with an error.
    pub fn fail(&self, error: io::Error) {
        *self.error.borrow_mut() = Some(error);
    }

    pub fn has_failed(&self) -> bool {
        self.error.borrow().is_some()
    }

    pub fn take_error(&self) -> io::Result<()> {
        self.error.take().map_or(Ok(()), Err)
    }

    /// Waits for a thread that executes a system call.
    pub fn wait_for_call(&self, tid: Tid, node: NodeIndex) -> Stop {
        match self.wait(tid, node, u64::MAX) {
            Halt::Stopped(stop) => stop,
            Halt::Interrupted { .. } => Stop::Interrupt,
        }
    }

    /// Waits for a thread that runs its own code, and was interrupted so often since its last call.
    pub fn wait_for_code(&self, thread: &Thread, interruptions: u32) -> Result<Stop, Interruption> {
        let limit = if interruptions > 0 { MAX_COMPUTING_TICKS / 10 } else { MAX_COMPUTING_TICKS };
        let mut ticks = FIRST_CHECK_TICKS;
        loop {
            let was_asleep = match self.wait(thread.tid, thread.node, ticks) {
                Halt::Stopped(stop) => return Ok(stop),
                Halt::Interrupted { was_asleep } => was_asleep,
            };
            let registers = Registers::read(thread.tid).ok_or(Interruption::Killed)?;
            if was_asleep && registers.is_in_interrupted_call(thread.memory()) {
                log::debug!("{thread}: sleeps in `{}`, which is not intercepted", registers.request().name());
                return Err(Interruption::Asleep(Box::new(registers)));
            }
            let busy = match step_to_fixed_point(thread.tid, ticks * STEPS_PER_TICK, interruptions) {
                Ok(busy) => busy,
                Err(stop) => return Ok(stop),
            };
            log::debug!("{thread}: makes no system call: {busy:?}");
            match busy {
                Busy::Spins => return Err(Interruption::Busy(None)),
                Busy::Computes if ticks < limit && !self.is_cancelled() => ticks *= 4,
                Busy::Computes | Busy::SpinsAndCounts => {
                    return Err(Interruption::Busy(Some(Nondeterminism::Computed)));
                }
            }
            ptrace::resume(thread.tid, None);
        }
    }

    /// Waits for a stop, and interrupts the thread if it sleeps or uses more than `max_cpu_ticks`.
    fn wait(&self, tid: Tid, node: NodeIndex, max_cpu_ticks: u64) -> Halt {
        let mut ticks = 0;
        let mut cpu_before = None;
        let mut interrupted = None;
        loop {
            match ptrace::wait_interruptibly(tid) {
                Some(Stop::Interrupt) => return interrupted.unwrap_or(Halt::Stopped(Stop::Interrupt)),
                Some(stop) => return Halt::Stopped(stop),
                None => ticks += 1,
            }
            // The first tick may come right after the wait began.
            if ticks == 1 {
                continue;
            }
            let (state, cpu) = procfs::state_and_cpu_ticks(tid).unwrap_or(('X', 0));
            let must_interrupt = match state {
                // A main thread is reported only after all other threads.
                'Z' | 'X' => return Halt::Stopped(ptrace::try_wait(tid).unwrap_or(Stop::Exited(None))),
                _ if ticks > MAX_STUCK_TICKS && state != 'R' => return self.kill_stuck_thread(tid, node),
                't' => false,
                'S' => true,
                _ => cpu - *cpu_before.get_or_insert(cpu) >= max_cpu_ticks || self.is_cancelled(),
            };
            if must_interrupt {
                interrupted = Some(Halt::Interrupted { was_asleep: state == 'S' });
                ptrace::interrupt(tid);
            }
        }
    }

    fn kill_stuck_thread(&self, tid: Tid, node: NodeIndex) -> Halt {
        let node = name(node.into(), self.nodes);
        self.fail(io::Error::other(format!("a program on {node} has been blocked in a system call for a minute")));
        // `kill` takes the id of any thread for that of its process.
        signals::send(Pid(tid.into()), libc::SIGKILL);
        Halt::Stopped(Stop::Exited(None))
    }
}

/// A timer that interrupts the waits of this thread every ten milliseconds.
struct WatchdogTimer(libc::timer_t);

const WATCHDOG_INTERVAL_NS: i64 = 10_000_000;

impl WatchdogTimer {
    fn start() -> io::Result<WatchdogTimer> {
        extern "C" fn ignore_signal(_signal: i32) {}
        // SAFETY: the structures are plain data; the handler does nothing, so it may run anywhere;
        // the timer lives until `drop`.
        unsafe {
            let mut action: libc::sigaction = std::mem::zeroed();
            action.sa_sigaction = ignore_signal as extern "C" fn(i32) as usize;
            let mut event: libc::sigevent = std::mem::zeroed();
            event.sigev_notify = libc::SIGEV_THREAD_ID;
            event.sigev_signo = libc::SIGALRM;
            event.sigev_notify_thread_id = libc::gettid();
            let mut timer: libc::timer_t = std::ptr::null_mut();
            let period = libc::timespec { tv_sec: 0, tv_nsec: WATCHDOG_INTERVAL_NS };
            let every = libc::itimerspec { it_interval: period, it_value: period };
            if libc::sigaction(libc::SIGALRM, &raw const action, std::ptr::null_mut()) != 0
                || libc::timer_create(libc::CLOCK_MONOTONIC, &raw mut event, &raw mut timer) != 0
                || libc::timer_settime(timer, 0, &raw const every, std::ptr::null_mut()) != 0
            {
                return Err(io::Error::last_os_error());
            }
            Ok(WatchdogTimer(timer))
        }
    }
}

impl Drop for WatchdogTimer {
    fn drop(&mut self) {
        // SAFETY: the timer was made by `start` and is deleted once.
        unsafe { libc::timer_delete(self.0) };
    }
}
