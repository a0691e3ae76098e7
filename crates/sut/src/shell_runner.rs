//! Runs a shell command on this machine, with a time limit.

use std::fs::File;
use std::io::{self, Read, Seek};
use std::process::{Command, ExitStatus, Stdio};
use std::time::Duration;

use rustix::fs::{MemfdFlags, memfd_create};
use rustix::process::{Pid, Signal, kill_process, kill_process_group};

/// How much of the end of a command's output is kept.
const MAX_OUTPUT_BYTES: u64 = 4 << 10;

/// The result of a shell command.
#[derive(Debug)]
pub struct ShellOutput {
    /// The exit status of the shell.
    pub status: ExitStatus,
    /// Whether it was killed, because it took too long or had to stop.
    pub was_killed: bool,
    /// The end of its standard output and error.
    pub output: String,
}

/// Runs `line` in `/bin/sh`, whose folder, variables and process group `configure` may set. After
/// `limit`, or once `must_stop` holds, the shell is killed with its descendants and its own group.
///
/// # Errors
/// If the shell does not start.
pub fn run_shell(
    line: &str,
    limit: Duration,
    configure: &dyn Fn(&mut Command) -> &mut Command,
    must_stop: &mut dyn FnMut() -> bool,
) -> io::Result<ShellOutput> {
    // A pipe would stay open as long as a background process holds it.
    let mut output = File::from(memfd_create("output", MemfdFlags::CLOEXEC)?);
    let mut shell = Command::new("/bin/sh");
    shell.args(["-c", line]).stdin(Stdio::null()).stdout(output.try_clone()?).stderr(output.try_clone()?);
    shell.envs(plan::secret::credentials_in(line));
    configure(&mut shell);
    let mut child = crate::spawning::spawn(shell)?;
    let was_killed = crate::child::wait_for_child(&mut child, limit, must_stop)?.is_none();
    if was_killed {
        kill_tree(Pid::from_child(&child));
        let _ = kill_process_group(Pid::from_child(&child), Signal::KILL);
    }
    let status = child.wait()?;
    let mut bytes = Vec::new();
    let start = output.stream_position()?.saturating_sub(MAX_OUTPUT_BYTES);
    output.seek(io::SeekFrom::Start(start))?;
    output.take(MAX_OUTPUT_BYTES).read_to_end(&mut bytes)?;
    Ok(ShellOutput { status, was_killed, output: String::from_utf8_lossy(&bytes).into_owned() })
}

/// Kills a process and its descendants. It is stopped first, so that it neither starts nor reaps any.
fn kill_tree(pid: Pid) {
    let _ = kill_process(pid, Signal::STOP);
    let children = std::fs::read_to_string(format!("/proc/{0}/task/{0}/children", pid.as_raw_nonzero()));
    let children = children.iter().flat_map(|text| text.split_whitespace());
    children.filter_map(|child| Pid::from_raw(child.parse().ok()?)).for_each(kill_tree);
    let _ = kill_process(pid, Signal::KILL);
}
