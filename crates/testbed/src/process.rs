//! Reads process information from /proc, and sends signals in a way that is safe against pid reuse.

use std::fs;
use std::os::fd::AsFd;
use std::os::unix::fs::MetadataExt;
use std::os::unix::process::CommandExt;
use std::process::Command;
use std::time::{Duration, Instant};

use rustix::process::{Pid, PidfdFlags, Resource, Rlimit, Signal};

/// A snapshot of a process. Pids are reused, so `pid` and `start` together identify it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Process {
    pub pid: u32,
    /// The thread whose state this is: the first, or another if the first has ended.
    pub thread: u32,
    /// `R`, `S`, `D`, `T` (stopped), `Z` (ended, not yet collected by its parent), ...
    pub state: char,
    pub parent: u32,
    pub session: u32,
    /// Clock ticks from boot to its start.
    pub start: u64,
}

impl Process {
    /// Reads /proc/PID/stat. `None` if there is no such process.
    pub fn look(pid: u32) -> Option<Process> {
        let read = |id: u32| parse_stat(id, &fs::read_to_string(format!("/proc/{id}/stat")).ok()?);
        let first = read(pid)?;
        if first.is_alive() {
            return Some(first);
        }
        let threads = fs::read_dir(format!("/proc/{pid}/task")).into_iter().flatten().flatten();
        let other = threads.filter_map(|it| read(it.file_name().to_str()?.parse().ok()?)).find(Process::is_alive);
        Some(other.map_or(first, |other| Process { thread: other.pid, state: other.state, ..first }))
    }

    /// This process.
    pub fn own() -> Option<Process> {
        Process::look(std::process::id())
    }

    /// Whether it still executes, or could. A zombie does not.
    pub fn is_alive(&self) -> bool {
        !matches!(self.state, 'Z' | 'X')
    }

    /// Whether its environment, as given at its start, has this entry.
    pub fn carries(&self, entry: &str) -> bool {
        let Ok(environment) = fs::read(format!("/proc/{}/environ", self.thread)) else { return false };
        environment.split(|byte| *byte == 0).any(|found| found == entry.as_bytes())
    }

    /// The mark that [`set_mark`] gave this process or an ancestor.
    pub fn mark(&self) -> Option<u64> {
        let limits = fs::read_to_string(format!("/proc/{}/limits", self.pid)).ok()?;
        limits.lines().find_map(|line| line.strip_prefix("Max file locks")?.split_whitespace().next()?.parse().ok())
    }

    /// The inode of its network namespace.
    pub fn network(&self) -> Option<u64> {
        Some(fs::metadata(format!("/proc/{}/ns/net", self.thread)).ok()?.ino())
    }

    /// Sends a signal. A pidfd pins the process before its start time is compared, so a reused pid
    /// is never signalled.
    pub fn signal(&self, signal: Signal) {
        let Some(pid) = Pid::from_raw(self.pid as i32) else { return };
        let Ok(handle) = rustix::process::pidfd_open(pid, PidfdFlags::empty()) else { return };
        if Process::look(self.pid).is_some_and(|now| now.start == self.start) {
            // The process may end at any moment: that it is gone is no error here.
            let _ = rustix::process::pidfd_send_signal(handle.as_fd(), signal);
        }
    }
}

/// Stores a number in the soft limit of file locks, which Linux does not enforce (getrlimit(2)).
/// Descendants inherit it, also with a new environment, session or user.
pub(crate) fn set_mark(command: &mut Command, mark: u64) {
    let limit = Rlimit { current: Some(mark), ..rustix::process::getrlimit(Resource::Locks) };
    // SAFETY: the closure runs between fork and exec and makes one system call.
    unsafe {
        command.pre_exec(move || {
            // A lower hard limit forbids it, and leaves the other ways to find the process.
            let _ = rustix::process::setrlimit(Resource::Locks, limit);
            Ok(())
        });
    }
}

/// All other live processes, by pid.
pub(crate) fn living() -> Vec<Process> {
    other_ids().into_iter().filter_map(Process::look).filter(Process::is_alive).collect()
}

/// The ids of all other processes, in order.
pub(crate) fn other_ids() -> Vec<u32> {
    let Ok(entries) = fs::read_dir("/proc") else { return Vec::new() };
    let own = std::process::id();
    let mut pids: Vec<u32> = entries.flatten().filter_map(|entry| entry.file_name().to_str()?.parse().ok()).collect();
    pids.sort_unstable();
    pids.retain(|pid| *pid != own);
    pids
}

/// All other live processes that satisfy the condition, and their descendants, by pid.
pub(crate) fn find(mut condition: impl FnMut(&Process) -> bool) -> Vec<Process> {
    let (mut found, mut others): (Vec<Process>, Vec<Process>) =
        living().into_iter().partition(|process| condition(process));
    let mut next_parent = 0;
    while let Some(parent) = found.get(next_parent).map(|process| process.pid) {
        found.extend(others.extract_if(.., |process| process.parent == parent));
        next_parent += 1;
    }
    found.sort_unstable_by_key(|process| process.pid);
    found
}

/// Sends SIGKILL to the processes that `find` returns until there are none, which also catches
/// concurrent forks. Returns the killed pids, and the survivors at the deadline.
pub(crate) fn kill_until_gone(mut find: impl FnMut() -> Vec<Process>, deadline: Duration) -> (Vec<u32>, Vec<Process>) {
    let began = Instant::now();
    let mut killed = Vec::new();
    loop {
        let found = find();
        if found.is_empty() || began.elapsed() > deadline {
            return (killed, found);
        }
        for process in &found {
            process.signal(Signal::KILL);
            if process.state == 'D' && killed.contains(&process.pid) {
                crate::fuse::abort_connections(process.thread);
            }
            if !killed.contains(&process.pid) {
                killed.push(process.pid);
            }
        }
        std::thread::sleep(Duration::from_millis(1));
    }
}

/// Fields after the command name, which is in parentheses and may hold any character, a `)` too:
/// proc(5).
pub fn parse_stat(pid: u32, text: &str) -> Option<Process> {
    let (_, rest) = text.rsplit_once(')')?;
    let fields: Vec<&str> = rest.split_whitespace().collect();
    Some(Process {
        pid,
        thread: pid,
        state: fields.first()?.chars().next()?,
        parent: fields.get(1)?.parse().ok()?,
        session: fields.get(3)?.parse().ok()?,
        start: fields.get(19)?.parse().ok()?,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_name_with_parentheses_does_not_shift_the_fields() {
        let text = "7 (a) S (b) T 1 7 9 0 -1 4194560 1 0 0 0 0 0 0 0 20 0 1 0 4242 0 0";
        assert_eq!(
            parse_stat(7, text),
            Some(Process { pid: 7, thread: 7, state: 'T', parent: 1, session: 9, start: 4242 })
        );
        assert_eq!(parse_stat(7, "7 (cut"), None);
    }

    #[test]
    fn this_process_is_alive_and_is_never_found() {
        let own = Process::own().expect("our own entry in /proc");
        assert!(own.is_alive());
        assert!(find(|process| process.pid == own.pid).is_empty());
    }
}
