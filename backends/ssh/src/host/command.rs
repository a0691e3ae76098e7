//! Runs short commands on the host: the plan's probes, and tools such as `nft`.

use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::os::unix::process::CommandExt;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use rustix::fs::{MemfdFlags, memfd_create};
use rustix::process::{Pid, Signal, kill_process_group};

use crate::protocol::CommandResult;

/// How much of the end of a command's output is kept.
const MAX_OUTPUT_BYTES: u64 = 4 << 10;

/// Runs a shell command, and kills it after `limit`.
pub(super) fn run_shell(line: &str, env: &[(String, String)], limit: Duration) -> io::Result<CommandResult> {
    // A pipe would stay open as long as a background process holds it.
    let mut file = File::from(memfd_create("output", MemfdFlags::CLOEXEC)?);
    let mut command = Command::new("/bin/sh");
    command.args(["-c", line]).envs(env.iter().cloned()).process_group(0);
    let mut child = command.stdin(Stdio::null()).stdout(file.try_clone()?).stderr(file.try_clone()?).spawn()?;
    let began = Instant::now();
    while child.try_wait()?.is_none() && began.elapsed() < limit {
        std::thread::sleep(Duration::from_millis(2));
    }
    let exit = child.try_wait()?.map(testbed::Exit::from);
    if exit.is_none() {
        let _ = kill_process_group(Pid::from_child(&child), Signal::KILL);
        child.wait()?;
    }
    let (start, mut bytes) = (file.stream_position()?.saturating_sub(MAX_OUTPUT_BYTES), Vec::new());
    file.seek(SeekFrom::Start(start))?;
    file.take(MAX_OUTPUT_BYTES).read_to_end(&mut bytes)?;
    Ok(CommandResult { exit, output: String::from_utf8_lossy(&bytes).into_owned() })
}

/// The path of a tool. Debian keeps some outside a user's `PATH`.
pub(super) fn tool_path(name: &str) -> String {
    sut::find_program(name).map_or(name.into(), |path| path.display().to_string())
}

/// Runs a tool with this input, and returns its output.
pub(super) fn run_tool(name: &str, arguments: &[&str], input: &str) -> Result<String, String> {
    let run = || {
        let mut command = Command::new(tool_path(name));
        let mut child =
            command.args(arguments).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn()?;
        // If it stops reading, its output says why.
        let _ = child.stdin.take().map(|mut stdin| stdin.write_all(input.as_bytes()));
        child.wait_with_output()
    };
    let output = run().map_err(|error| format!("`{name}` does not start: {error}"))?;
    match output.status.success() {
        true => Ok(String::from_utf8_lossy(&output.stdout).into_owned()),
        false => {
            Err(format!("`{name}` fails: {}", String::from_utf8_lossy(&output.stderr).lines().next().unwrap_or("")))
        }
    }
}
