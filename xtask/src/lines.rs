//! Follows the output of a command line by line.

use std::io::{BufRead, BufReader, Write as _};
use std::process::{Command, ExitStatus};

use crate::test::join;

/// Marks the command's end in the pipe, which a process that it has left behind may keep open.
const END: &[u8] = b"\0the command has ended\0";

/// Runs a command, prints its standard output, and passes each line to `read_line`.
pub(crate) fn follow(mut command: Command, mut read_line: impl FnMut(&str)) -> Result<ExitStatus, String> {
    let program = command.get_program().display().to_string();
    let broken = |error| format!("`{program}` does not run: {error}");
    let (reader, mut writer) = std::io::pipe().map_err(broken)?;
    let mut child = command.stdout(writer.try_clone().map_err(broken)?).spawn().map_err(broken)?;
    std::thread::scope(|scope| {
        let waiter = scope.spawn(move || {
            let status = child.wait();
            writer.write_all(&[END, b"\n"].concat()).and(status)
        });
        for line in BufReader::new(reader).split(b'\n').map_while(Result::ok) {
            let last = line.strip_suffix(END);
            let text = String::from_utf8_lossy(last.unwrap_or(&line));
            println!("{text}");
            read_line(&text);
            if last.is_some() {
                break;
            }
        }
        join(waiter).map_err(broken)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_process_that_is_left_behind_is_not_waited_for() {
        let (input, _keeps_it_alive) = std::io::pipe().unwrap();
        let mut shell = Command::new("sh");
        shell.args(["-c", "exec 3<&0; cat <&3 & echo one; printf two; exit 3"]).stdin(input);
        let mut lines = Vec::new();
        let status = follow(shell, |line| lines.push(line.to_string())).unwrap();
        assert_eq!(lines, ["one", "two"]);
        assert_eq!(status.code(), Some(3));
    }
}
