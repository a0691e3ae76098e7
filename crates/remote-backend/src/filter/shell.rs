//! A shell that waits in a network namespace to run `nft` there. Starting a container for each call
//! would delay a fault by seconds. The shell also keeps the namespace, with its counters, when the
//! node is killed.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::process::{Command, Stdio};

use sut::shell::quote_after;

/// The line after each command's output, followed by its exit code.
const END: &str = "exit code ";

/// The shell ends when it is dropped, or when assize dies.
pub(crate) struct NetworkShell {
    input: Box<dyn Write + Send>,
    output: BufReader<Box<dyn Read + Send>>,
    /// The path of `nft` for the shell.
    nft: String,
}

impl NetworkShell {
    /// `command` runs `sh`. This does not wait until it has started.
    pub fn spawn(command: &mut Command) -> io::Result<NetworkShell> {
        let (reader, writer) = io::pipe()?;
        let mut child = command.stdin(Stdio::piped()).stdout(writer.try_clone()?).stderr(writer).spawn()?;
        let input = child.stdin.take().ok_or(io::ErrorKind::BrokenPipe)?;
        base::thread::spawn(move || child.wait());
        let nft = sut::find_program("nft").unwrap_or_default();
        Ok(NetworkShell::from_streams(input, reader, &nft.to_string_lossy()))
    }

    /// A shell that runs elsewhere. It must end when `input` is dropped.
    pub fn from_streams(input: impl Write + Send + 'static, output: impl Read + Send + 'static, nft: &str) -> Self {
        NetworkShell { input: Box::new(input), output: BufReader::new(Box::new(output)), nft: nft.into() }
    }

    /// Sends a line. If the program is gone, its output says why.
    pub fn send(&mut self, line: &str) {
        let _ = writeln!(self.input, "{line}");
    }

    /// For a helper in place of `sh`: sends a line, and returns the next one.
    pub fn ask(&mut self, request: &str) -> String {
        self.send(request);
        (&mut self.output).lines().find_map(Result::ok).unwrap_or_else(|| "its helper has ended".into())
    }

    /// Waits for a line. The error is what was printed instead.
    pub fn expect(&mut self, wanted: &str) -> Result<(), String> {
        let mut printed = Vec::new();
        for line in (&mut self.output).lines().map_while(Result::ok) {
            if line == wanted {
                return Ok(());
            }
            printed.push(line);
        }
        Err(printed.join("; "))
    }

    /// Whether a program listens on a TCP port. Docker's name server at 127.0.0.11 does not count.
    pub fn has_listener(mut self) -> bool {
        const SCRIPT: &str = r#"for table in /proc/net/tcp*; do
            while read -r _ own _ state _; do
                case $own/$state in 0B00007F:*) ;; */0A) echo listens; esac
            done <"$table"
        done; exit"#;
        let _ = writeln!(self.input, "{SCRIPT}");
        self.expect("listens").is_ok()
    }

    /// Runs `nft` commands as one transaction, and returns the JSON that they print.
    pub fn nft(&mut self, script: &str) -> Result<String, String> {
        log::debug!(target: "compose_backend", "nft: {}", script.replace('\n', "; "));
        let [nft, script] = [&self.nft, script].map(|word| quote_after("'", word));
        // If the shell is gone, its output says why.
        let _ = writeln!(self.input, "'{nft}' -j '{script}' 2>&1; echo \"{END}$?\"");
        let mut printed = Vec::new();
        for line in (&mut self.output).lines().map_while(Result::ok) {
            match line.strip_prefix(END) {
                // The engine's warnings may come before.
                Some("0") => return Ok(printed.pop().unwrap_or_default()),
                Some(_) => break,
                None => printed.push(line),
            }
        }
        Err(format!("`nft` fails: {}", printed.join("; ")))
    }
}
