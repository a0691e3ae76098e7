//! Runs a test command once as the shell would, before a search. That builds what it needs at full
//! speed, and shows whether it passes outside virtual time.

use std::fs::{self, File};
use std::io::{self, Read, Seek, SeekFrom};
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

use run::Stop;
use rustix::fs::{MemfdFlags, memfd_create};
use sut::ProcessGroup;

/// A command that uses no processor for so long builds nothing. Virtual time skips its waits.
const MAX_IDLE: Duration = Duration::from_secs(5);
const KEPT_BYTES: u64 = 16_384;
const KEPT_LINES: usize = 10;

pub struct PlainRun {
    pub end: PlainEnd,
    pub time: Duration,
    pub last_lines: Vec<String>,
}

#[derive(Clone, Copy)]
pub enum PlainEnd {
    Exited(ExitStatus),
    Idle,
    TimedOut,
    Interrupted,
}

/// Runs a line of the shell. Its process group is killed afterwards.
pub fn run(line: &str, limit: Duration, stop: &Stop) -> io::Result<PlainRun> {
    let output = File::from(memfd_create("output", MemfdFlags::CLOEXEC)?);
    let group = ProcessGroup::new()?;
    let start = Instant::now();
    let mut command = Command::new("/bin/sh");
    command.args(["-c", line]);
    command.stdin(Stdio::null()).stdout(output.try_clone()?).stderr(output.try_clone()?);
    let mut child = command.process_group(group.id()).spawn()?;
    let end = wait(&mut child, group.id().cast_unsigned(), limit, stop);
    drop(group);
    child.kill()?;
    child.wait()?;
    Ok(PlainRun { end: end?, time: start.elapsed(), last_lines: last_lines(output)? })
}

fn wait(child: &mut Child, group: u32, limit: Duration, stop: &Stop) -> io::Result<PlainEnd> {
    let start = Instant::now();
    let mut ticks = 0;
    loop {
        let period = MAX_IDLE.min(limit.saturating_sub(start.elapsed()));
        match sut::wait_for_child(child, period, &mut || stop.is_set())? {
            Some(status) => return Ok(PlainEnd::Exited(status)),
            None if stop.is_set() => return Ok(PlainEnd::Interrupted),
            None if start.elapsed() >= limit => return Ok(PlainEnd::TimedOut),
            None => {}
        }
        let before = std::mem::replace(&mut ticks, cpu_ticks(group));
        // Runtimes have timers that wake them up.
        if ticks.abs_diff(before) <= MAX_IDLE.as_secs() {
            return Ok(PlainEnd::Idle);
        }
    }
}

/// The hundredths of a second that a group's processes and their ended children have computed.
fn cpu_ticks(group: u32) -> u64 {
    // Counted from the field after the name; see proc_pid_stat(5).
    const GROUP_FIELD: usize = 2;
    const TIME_FIELDS: std::ops::Range<usize> = 11..15;
    let of_process = |entry: fs::DirEntry| {
        let stat = fs::read_to_string(entry.path().join("stat")).ok()?;
        let fields = Vec::from_iter(stat.rsplit_once(") ")?.1.split(' ').map(|it| it.parse::<u64>().unwrap_or(0)));
        let ticks: u64 = fields.get(TIME_FIELDS)?.iter().sum();
        (fields[GROUP_FIELD] == u64::from(group)).then_some(ticks)
    };
    fs::read_dir("/proc").into_iter().flatten().flatten().filter_map(of_process).sum()
}

fn last_lines(mut output: File) -> io::Result<Vec<String>> {
    let mut bytes = Vec::new();
    output.seek(SeekFrom::Start(output.metadata()?.len().saturating_sub(KEPT_BYTES)))?;
    output.take(KEPT_BYTES).read_to_end(&mut bytes)?;
    let mut lines = Vec::from_iter(String::from_utf8_lossy(&bytes).lines().map(String::from));
    Ok(lines.split_off(lines.len().saturating_sub(KEPT_LINES)))
}
