//! What a node is asked from outside, beside the load: whether it is ready, and who leads.

use std::io::{ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::os::unix::process::CommandExt as _;
use std::process::{Command, Output, Stdio};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process_group};

use crate::http::{self, Circumstances, Response};

/// One question to a node over a connection of its own: what is written, and how the answer is
/// read. Bytes in, bytes out: whoever asks has the sockets and the clock.
pub struct Question<T> {
    /// Who is asked.
    pub address: SocketAddr,
    /// What is written once connected; nothing if an open port is answer enough.
    pub request: Vec<u8>,
    /// How long the whole answer may take, from dialling on.
    pub limit: Duration,
    read: ReadAnswer<T>,
}

/// Reads the bytes so far, and whether the other side has ended the connection; `None` if more are
/// needed.
type ReadAnswer<T> = Box<dyn Fn(&[u8], bool) -> Option<Result<T, String>> + Send>;

impl Question<()> {
    /// Whether the node accepts connections.
    pub fn open_port(address: SocketAddr, limit: Duration) -> Question<()> {
        Question::new(address, Vec::new(), limit, |_, _| Some(Ok(())))
    }
}

impl<T> Question<T> {
    /// A question in any protocol. `read` is given all bytes so far, and whether the other side has
    /// ended the connection; it returns `None` if it needs more.
    pub fn new(
        address: SocketAddr,
        request: Vec<u8>,
        limit: Duration,
        read: impl Fn(&[u8], bool) -> Option<Result<T, String>> + Send + 'static,
    ) -> Question<T> {
        Question { address, request, limit, read: Box::new(read) }
    }

    /// One HTTP exchange; `read` is given the whole response, whatever its status.
    pub fn http(
        address: SocketAddr,
        method: &str,
        path: &str,
        body: &[u8],
        limit: Duration,
        read: impl Fn(Response) -> Result<T, String> + Send + 'static,
    ) -> Question<T> {
        let mut request = Vec::new();
        http::put_request(&mut request, method, path, &address.to_string(), "Connection: close\r\n", body);
        let head = method == "HEAD";
        Question::new(address, request, limit, move |bytes, ended| {
            let answer = http::read_answer(bytes, Circumstances { head, ended }).transpose()?;
            Some(answer.and_then(|(response, _)| read(response)))
        })
    }

    /// The same question, its answer understood further.
    pub fn and_then<U>(self, understand: impl Fn(T) -> Result<U, String> + Send + 'static) -> Question<U>
    where
        T: 'static,
    {
        let Question { address, request, limit, read } = self;
        Question::new(address, request, limit, move |bytes, ended| Some(read(bytes, ended)?.and_then(&understand)))
    }

    /// Reads the answer from all bytes so far; `ended`: the other side has ended the connection.
    /// `None` if more bytes are needed, which is never so after the end.
    pub fn read(&self, bytes: &[u8], ended: bool) -> Option<Result<T, String>> {
        let broken_off = || Err(format!("{} closed the connection in the middle of its answer", self.address));
        (self.read)(bytes, ended).or_else(|| ended.then(broken_off))
    }

    /// Asks over a socket of this machine and waits.
    ///
    /// # Errors
    /// Why there is no answer, or what is wrong with it, as a lower-case fragment.
    pub fn ask(&self) -> Result<T, String> {
        let end = Instant::now() + self.limit;
        let mut stream = TcpStream::connect_timeout(&self.address, self.limit).map_err(|error| self.failure(&error))?;
        let written = stream.set_write_timeout(Some(self.limit)).and_then(|()| stream.write_all(&self.request));
        written.map_err(|error| self.failure(&error))?;
        let (mut bytes, mut ended) = (Vec::new(), false);
        let mut chunk = [0; 16 << 10];
        loop {
            if let Some(answer) = self.read(&bytes, ended) {
                return answer;
            }
            let left = end.saturating_duration_since(Instant::now());
            if left.is_zero() {
                return Err(self.failure(&ErrorKind::TimedOut.into()));
            }
            let read = stream.set_read_timeout(Some(left)).and_then(|()| stream.read(&mut chunk));
            let length = read.map_err(|error| self.failure(&error))?;
            bytes.extend_from_slice(&chunk[..length]);
            ended = length == 0;
        }
    }

    fn failure(&self, error: &std::io::Error) -> String {
        let Question { address, limit, .. } = self;
        match error.kind() {
            // Where nothing is asked, only the connection can be late, and the error says so.
            ErrorKind::WouldBlock | ErrorKind::TimedOut if !self.request.is_empty() => {
                format!("{address} does not answer within {limit:?}")
            }
            _ => format!("{address} does not answer: {error}"),
        }
    }
}

/// How to see whether a node is ready.
pub enum Readiness {
    /// It is, once this is answered without an error.
    Ask(Question<()>),
    /// It is, once this shell command succeeds.
    Command(String),
    /// Only [`System::ready`](crate::System::ready) can tell.
    Unknown,
}

impl Readiness {
    /// Makes one attempt on this machine and waits for it.
    ///
    /// # Errors
    /// Why the node is not ready (yet).
    pub fn ask(&self) -> Result<(), String> {
        match self {
            Readiness::Ask(question) => question.ask(),
            Readiness::Command(line) => run(line),
            Readiness::Unknown => Err("the system does not say how to see whether it is ready".into()),
        }
    }
}

fn run(line: &str) -> Result<(), String> {
    match Command::new("/bin/sh").args(["-c", line]).stdin(Stdio::null()).output() {
        Ok(ended) if ended.status.success() => Ok(()),
        Ok(Output { status, stdout, stderr }) => {
            let output = [stdout, stderr].concat();
            Err(format!("`{line}` ended with {status}\n{}", String::from_utf8_lossy(&output).trim())
                .trim_end()
                .to_string())
        }
        Err(error) => Err(format!("`{line}` does not start: {error}")),
    }
}

/// Whether a shell command exits with 0; `None` if it does not start, or has to be killed.
pub(crate) fn succeeds_within(line: &str, limit: Duration) -> Option<bool> {
    let mut command = Command::new("/bin/sh");
    command.args(["-c", line]).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    let (mut child, deadline) = (command.process_group(0).spawn().ok()?, Instant::now() + limit);
    while Instant::now() < deadline {
        if let Ok(Some(status)) = child.try_wait() {
            return Some(status.success());
        }
        std::thread::sleep(Duration::from_millis(5));
    }
    let _ = kill_process_group(Pid::from_child(&child), Signal::KILL);
    let _ = child.wait();
    None
}

#[cfg(test)]
mod tests;
