//! Emulates `timerfd` timers and alarms on the virtual clock.

use std::os::fd::{AsFd, OwnedFd};

use rustix::event::PollFlags;

use super::kernel;
use super::sockets::is_ready;
use super::thread::NEVER;
use super::world::World;

/// A timer that runs.
pub(crate) struct Timer {
    process: i32,
    pub root: usize,
    node: usize,
    /// The descriptor; none for an alarm.
    fd: Option<i32>,
    at: i64,
    /// 0: once.
    every: i64,
}

const SECOND: i64 = 1_000_000_000;

impl World {
    fn timer_of(&mut self, process: i32, fd: Option<i32>) -> Option<Timer> {
        let place = self.timers.iter().position(|timer| timer.process == process && timer.fd == fd)?;
        Some(self.timers.remove(place))
    }

    fn put_timer(&mut self, place: usize, fd: Option<i32>, at: i64, every: i64) {
        let (_, process, node) = self.who(place);
        let root = self.threads[place].root;
        self.timers.push(Timer { process, root, node, fd, at, every });
    }

    /// timerfd_settime(): a `struct itimerspec` has the period first.
    pub(crate) fn set_timer(&mut self, place: usize, fd: i32, flags: i32, new: u64, old: u64) {
        let (tid, process, node) = self.who(place);
        let Some([every, every_nanos, after, after_nanos]) = kernel::read_words::<4>(tid, new) else {
            return self.answer(place, -i64::from(libc::EFAULT));
        };
        let (every, after) = (every as i64 * SECOND + every_nanos as i64, after as i64 * SECOND + after_nanos as i64);
        let now = self.clock.now();
        let before = self.timer_of(process, Some(fd));
        if old != 0 {
            kernel::write_words(tid, old, &left(before.as_ref(), now));
        }
        if let Some(file) = kernel::grab(process, fd) {
            forget(&file);
        }
        if after != 0 {
            let at = match flags & libc::TFD_TIMER_ABSTIME {
                0 => now + self.clock.span(node, after),
                // The timer's clock is unknown, but wall-clock values are far larger.
                _ => self.moment(node, after, after > SECOND * 1_000_000_000),
            };
            self.put_timer(place, Some(fd), at.max(now), self.clock.span(node, every));
        }
        self.answer(place, 0);
    }

    /// timerfd_gettime()
    pub(crate) fn read_timer(&mut self, place: usize, fd: i32, to: u64) {
        let (tid, process, _) = self.who(place);
        let timer = self.timers.iter().find(|timer| timer.process == process && timer.fd == Some(fd));
        kernel::write_words(tid, to, &left(timer, self.clock.now()));
        self.answer(place, 0);
    }

    /// setitimer(): a `struct itimerval` counts microseconds.
    pub(crate) fn set_alarm(&mut self, place: usize, which: i32, new: u64, old: u64) {
        const REAL: i32 = 0;
        let (tid, process, node) = self.who(place);
        let words = kernel::read_words::<4>(tid, new).filter(|_| which == REAL);
        let Some([every, every_micros, after, after_micros]) = words else { return };
        let now = self.clock.now();
        let before = self.timer_of(process, None);
        if old != 0 {
            let [every, every_nanos, after, after_nanos] = left(before.as_ref(), now);
            kernel::write_words(tid, old, &[every, every_nanos / 1000, after, after_nanos / 1000]);
        }
        let (every, after) =
            (every as i64 * SECOND + every_micros as i64 * 1000, after as i64 * SECOND + after_micros as i64 * 1000);
        if after != 0 {
            self.put_timer(place, None, now + self.clock.span(node, after), self.clock.span(node, every));
        }
        self.answer(place, 0);
    }

    pub(crate) fn alarm(&mut self, place: usize, seconds: u64) {
        let (_, process, _) = self.who(place);
        let now = self.clock.now();
        let before = self.timer_of(process, None);
        if seconds != 0 {
            self.put_timer(place, None, now + seconds as i64 * SECOND, 0);
        }
        let [_, _, left, nanos] = left(before.as_ref(), now);
        self.answer(place, left + i64::from(nanos > 0));
    }

    /// Rings the timers that are due, and says when the next is.
    pub(crate) fn ring(&mut self) -> i64 {
        let now = self.clock.now();
        while let Some(place) = self.timers.iter().position(|timer| timer.at <= now) {
            let mut timer = self.timers.remove(place);
            let (process, node) = (timer.process, timer.node);
            let heard = match timer.fd {
                None => {
                    let there = kernel::signal(process, libc::SIGALRM);
                    self.signalled(node, 0, process, libc::SIGALRM);
                    there
                }
                Some(fd) => {
                    self.nodes[node].active += 1;
                    kernel::grab(process, fd).is_some_and(|file| rustix::io::write(&file, &1u64.to_ne_bytes()).is_ok())
                }
            };
            if heard && timer.every > 0 {
                timer.at = now + timer.every;
                self.timers.push(timer);
            }
        }
        self.timers.iter().map(|timer| timer.at).min().unwrap_or(NEVER)
    }
}

/// What a timer has counted is gone when it is set anew.
fn forget(file: &OwnedFd) {
    if !is_ready(file.as_fd(), PollFlags::IN).is_empty() {
        let _ = rustix::io::read(file, &mut [0u8; 8]);
    }
}

/// The period, and the time until it rings: seconds and nanoseconds each.
fn left(timer: Option<&Timer>, now: i64) -> [i64; 4] {
    let Some(timer) = timer else { return [0; 4] };
    let left = timer.at - now;
    [timer.every / SECOND, timer.every % SECOND, left / SECOND, left % SECOND]
}
