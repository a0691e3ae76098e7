//! Copies this program to a host and starts it there, over one connection of `ssh` or `kubectl exec`.
//!
//! The copy runs in a new temporary folder. The shell that started it removes the folder when the
//! copy ends, however it ends.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};
use std::sync::mpsc;
use std::sync::{Arc, Mutex, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use crate::remote::channel::{Channel, READY_LINE};
use crate::remote::ssh::SshHost;

/// `$1` is where the folder is created, if not empty. `$2` is the size of the program, which follows
/// on the standard input.
const BOOTSTRAP: &str = concat!(
    r#"d=$(mktemp -d "${1:-${TMPDIR:-/tmp}}/assize.XXXXXX") && cd "$d" && d=$PWD && shift || exit; "#,
    r#"trap 'cd /; rm -rf "$d"' EXIT; trap exit HUP INT TERM PIPE; "#,
    r#"echo; echo "assize-host $(uname -sm)"; head -c "$1" > assize && chmod 755 assize && shift && "$d/assize" "$@""#,
);
/// Pairs of an error text from ssh or the host, and the hint for it.
const HINTS: [(&str, &str); 6] = [
    ("Host key verification failed", "log in once with `ssh` and check the host's key"),
    ("Permission denied (", "assize cannot answer a prompt, so use a key or an agent"),
    ("a password is required", "the login must be allowed to use `sudo` without a password"),
    ("/assize: Permission denied", "its temporary folder forbids programs (`noexec`), so choose another"),
    ("GLIBC_", "its C library is older than this machine's, so build assize on the oldest system"),
    ("No space left", "make room in its temporary folder, or choose another"),
];
/// For logging in and copying the program.
const START_TIMEOUT: Duration = Duration::from_secs(300);
const MAX_STDERR_BYTES: usize = 4096;

/// A copy of this program on another host. Dropping it closes the connection.
pub struct Worker {
    /// The messages to and from it.
    pub channel: Channel,
    process: ConnectionProcess,
}

impl Worker {
    /// Runs `assize ARGUMENTS` on the host. That command must open [`Channel::from_stdio`].
    ///
    /// # Errors
    /// A message that names the host and the cause.
    pub fn start(host: &SshHost, arguments: &[&str], max_silence: Duration) -> Result<Worker, String> {
        let mut host = host.clone();
        // Otherwise ssh would outlive a killed controller for hours if the network is down too.
        host.options.extend(["-o".into(), format!("ServerAliveInterval={}", max_silence.as_secs().clamp(5, 3600))]);
        let folder = host.folder.as_deref().unwrap_or_default();
        Worker::start_with(
            &|script, words| host.script(script, words),
            &host.to_string(),
            folder,
            arguments,
            max_silence,
        )
    }

    /// The same on any host. `shell` gives the command that runs a script there, with its arguments.
    /// The copy goes below `folder`, or below the host's temporary folder if that is empty.
    ///
    /// # Errors
    /// As [`start`](Self::start).
    pub fn start_with(
        shell: &dyn Fn(&str, &[&str]) -> Command,
        host: &str,
        folder: &str,
        arguments: &[&str],
        max_silence: Duration,
    ) -> Result<Worker, String> {
        let failed = |error: io::Error| format!("cannot copy assize to `{host}`: {error}");
        let program = File::open("/proc/self/exe").map_err(failed)?;
        let size = program.metadata().map_err(failed)?.len().to_string();
        let command = shell(BOOTSTRAP, &[&[folder, size.as_str()], arguments].concat());
        let (mut process, input, output) = ConnectionProcess::spawn(command)?;
        let (done, result) = mpsc::channel();
        thread::spawn(move || done.send(upload(program, input, output)));
        let timeout = |_| Err(UploadError::Connection(format!("no answer in {START_TIMEOUT:?}")));
        match result.recv_timeout(START_TIMEOUT).unwrap_or_else(timeout) {
            Ok((output, input)) => Ok(Worker { channel: Channel::new(output, input, max_silence), process }),
            Err(error) => {
                process.wait(Duration::from_secs(3));
                let printed = process.stderr();
                let why = match error {
                    UploadError::Connection(_) if !printed.is_empty() => printed,
                    UploadError::Connection(why) | UploadError::OtherPlatform(why) => why,
                };
                let hint = HINTS.iter().find(|(words, _)| why.contains(words)).map(|(_, hint)| format!("; {hint}"));
                Err(format!(
                    "cannot start assize on `{host}`: {}{}",
                    why.trim_end_matches('.'),
                    hint.unwrap_or_default()
                ))
            }
        }
    }

    /// The last bytes of the stderr of ssh and the worker.
    pub fn stderr(&self) -> String {
        self.process.stderr()
    }

    /// Closes the connection, and waits until the worker has ended and its folder is removed.
    /// Returns whether that happened in time.
    pub fn finish(self, timeout: Duration) -> bool {
        let Worker { channel, mut process } = self;
        drop(channel);
        process.wait(timeout)
    }
}

/// Why the program does not run on a host.
enum UploadError {
    OtherPlatform(String),
    /// What the connection's own program has printed says more than this.
    Connection(String),
}

/// Checks the host's architecture, sends the program, and waits until it runs.
fn upload(
    mut program: File,
    mut input: ChildStdin,
    output: ChildStdout,
) -> Result<(BufReader<ChildStdout>, ChildStdin), UploadError> {
    let mut output = BufReader::new(output);
    let host_platform = read_line_with(&mut output, "assize-host ")?;
    let own_platform = format!("Linux {}", std::env::consts::ARCH);
    if host_platform != own_platform {
        return Err(UploadError::OtherPlatform(format!(
            "it is {host_platform}, and this program is built for {own_platform}"
        )));
    }
    io::copy(&mut program, &mut input)
        .and_then(|_| input.flush())
        .map_err(|error| UploadError::Connection(error.to_string()))?;
    read_line_with(&mut output, READY_LINE)?;
    Ok((output, input))
}

/// Skips what login scripts print, and returns the rest of the line that begins with `prefix`.
fn read_line_with(output: &mut impl BufRead, prefix: &str) -> Result<String, UploadError> {
    let mut lines = output.take(1 << 20).split(b'\n').map_while(Result::ok);
    let found = lines.find_map(|line| Some(String::from_utf8_lossy(&line).strip_prefix(prefix)?.to_string()));
    found.ok_or_else(|| UploadError::Connection("the connection closed".into()))
}

/// The local `ssh` or `kubectl`. It is killed when dropped.
struct ConnectionProcess {
    child: Child,
    stderr: Arc<Mutex<Vec<u8>>>,
    stderr_reader: thread::JoinHandle<()>,
}

impl ConnectionProcess {
    fn spawn(mut command: Command) -> Result<(ConnectionProcess, ChildStdin, ChildStdout), String> {
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        // Ctrl-C must reach only assize, which still needs the connection to clean up.
        std::os::unix::process::CommandExt::process_group(&mut command, 0);
        let program = command.get_program().display().to_string();
        let package = if program == "ssh" { "OpenSSH" } else { &program };
        let mut child =
            command.spawn().map_err(|error| format!("cannot run `{program}` ({error}); install {package}"))?;
        let streams = (child.stdin.take(), child.stdout.take(), child.stderr.take());
        let (Some(input), Some(output), Some(errors)) = streams else { unreachable!("all three are piped") };
        let stderr = Arc::new(Mutex::new(Vec::new()));
        let tail = Arc::clone(&stderr);
        let stderr_reader = thread::spawn(move || keep_tail(errors, &tail));
        Ok((ConnectionProcess { child, stderr, stderr_reader }, input, output))
    }

    fn wait(&mut self, timeout: Duration) -> bool {
        if !sut::ends_within(&mut self.child, timeout) {
            return false;
        }
        // A master connection in the background may keep the stream open.
        let ended = Instant::now();
        while !self.stderr_reader.is_finished() && ended.elapsed() < Duration::from_millis(500) {
            thread::sleep(Duration::from_millis(1));
        }
        true
    }

    fn stderr(&self) -> String {
        String::from_utf8_lossy(&self.stderr.lock().unwrap_or_else(PoisonError::into_inner)).trim().to_string()
    }
}

impl Drop for ConnectionProcess {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

fn keep_tail(mut stream: impl Read, tail: &Mutex<Vec<u8>>) {
    let mut buffer = [0; 1024];
    while let Ok(count @ 1..) = stream.read(&mut buffer) {
        let mut tail = tail.lock().unwrap_or_else(PoisonError::into_inner);
        tail.extend_from_slice(&buffer[..count]);
        let excess = tail.len().saturating_sub(MAX_STDERR_BYTES);
        tail.drain(..excess);
    }
}
