//! Runs short commands on the host: the plan's probes, and tools such as `nft`.

use std::io::{self, Write};
use std::os::unix::process::CommandExt;
use std::process::{Command, Stdio};
use std::time::Duration;

use crate::ssh::protocol::CommandResult;

/// Runs a command of the plan with these variables, and kills it after `limit`.
pub(super) fn run_line(line: &str, env: &[(String, String)], limit: Duration) -> io::Result<CommandResult> {
    let result = sut::run_shell(line, limit, &|shell| shell.envs(env.iter().cloned()).process_group(0), &mut || false)?;
    Ok(CommandResult { exit: (!result.was_killed).then(|| result.status.into()), output: result.output })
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
    if output.status.success() {
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    } else {
        Err(format!("`{name}` fails: {}", String::from_utf8_lossy(&output.stderr).lines().next().unwrap_or("")))
    }
}
