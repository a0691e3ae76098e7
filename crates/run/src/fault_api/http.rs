//! An HTTP/1.1 server without threads or clocks. It listens on the loopback device of each network in
//! which a test command runs, and works only while it is polled.

use std::io::{self, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};

use runner::{CommandHost, TestContext};

use self::message::MAX_REQUEST_BYTES;
pub(crate) use self::message::Response;
pub use self::message::{ParseResult, Request};

mod message;

/// A further connection replaces the oldest one that waits for no response.
const MAX_CONNECTIONS: usize = 512;

/// Is called at each poll, until it returns the response.
type PendingResponse = Box<dyn FnMut(&mut TestContext<'_>) -> Option<Response> + Send + Sync>;

type Handler<'a> = dyn FnMut(&Request, &mut TestContext<'_>) -> Reply + 'a;

pub(crate) enum Reply {
    Now(Response),
    Later(PendingResponse),
}

impl Reply {
    pub fn later(poll: impl FnMut(&mut TestContext<'_>) -> Option<Response> + Send + Sync + 'static) -> Reply {
        Reply::Later(Box::new(poll))
    }
}

impl From<Response> for Reply {
    fn from(response: Response) -> Reply {
        Reply::Now(response)
    }
}

pub(crate) struct HttpServer {
    port: u16,
    listeners: Vec<NetworkListener>,
    /// The oldest first.
    connections: Vec<HttpConnection>,
}

struct NetworkListener {
    network: u64,
    /// A service in that network; `None` for the clients'.
    service: Option<String>,
    /// A failure is kept, because an attempt may take seconds.
    socket: Result<TcpListener, String>,
}

impl HttpServer {
    /// Port 0 means any.
    pub fn new(port: u16) -> HttpServer {
        HttpServer { port, listeners: Vec::new(), connections: Vec::new() }
    }

    /// Makes sure that it listens for the commands of a service, and returns where.
    pub fn listen(&mut self, service: Option<&str>, host: &mut dyn CommandHost) -> Result<SocketAddr, String> {
        let network = host.network_of(service).ok_or("its service is not running")?;
        self.listeners.retain(|listener| listener.network == network || listener.service.as_deref() != service);
        let index = self.listeners.iter().position(|listener| listener.network == network).unwrap_or_else(|| {
            let socket = host.listen(service, self.port).and_then(|socket| {
                socket.set_nonblocking(true).map_err(|error| error.to_string())?;
                Ok(socket)
            });
            self.listeners.push(NetworkListener { network, service: service.map(String::from), socket });
            self.listeners.len() - 1
        });
        self.listeners[index].socket.as_ref()?.local_addr().map_err(|error| error.to_string())
    }

    /// Accepts connections, passes their requests to `handle`, and sends the responses that are ready.
    pub fn poll(&mut self, run: &mut TestContext<'_>, handle: &mut Handler<'_>) {
        for listener in &self.listeners {
            let Ok(socket) = &listener.socket else { continue };
            for stream in socket.incoming().map_while(Result::ok).take(MAX_CONNECTIONS) {
                self.connections.extend(HttpConnection::new(stream, listener.service.clone()).ok());
            }
        }
        while self.connections.len() > MAX_CONNECTIONS {
            let idle = self.connections.iter().position(|connection| connection.pending.is_none());
            self.connections.remove(idle.unwrap_or(0)).close(run.host);
        }
        self.connections.retain_mut(|connection| {
            let stays_open = connection.serve(run, handle).is_ok() && !connection.is_finished();
            if !stays_open {
                connection.close(run.host);
            }
            stays_open
        });
    }
}

struct HttpConnection {
    stream: TcpStream,
    service: Option<String>,
    input: Vec<u8>,
    output: Vec<u8>,
    pending: Option<PendingResponse>,
    /// Whether `100 Continue` was sent for the request at the front of `input`.
    has_continued: bool,
    /// No further request is read.
    is_closing: bool,
}

impl HttpConnection {
    fn new(stream: TcpStream, service: Option<String>) -> io::Result<HttpConnection> {
        stream.set_nonblocking(true)?;
        stream.set_nodelay(true)?;
        Ok(HttpConnection {
            stream,
            service,
            input: Vec::new(),
            output: Vec::new(),
            pending: None,
            has_continued: false,
            is_closing: false,
        })
    }

    fn serve(&mut self, run: &mut TestContext<'_>, handle: &mut Handler<'_>) -> io::Result<()> {
        if self.is_idle()
            && !self.is_closing
            && let Some(request) = self.read_request()?
        {
            match handle(&request, run) {
                Reply::Now(response) => self.output = response.to_bytes(self.is_closing),
                Reply::Later(pending) => self.pending = Some(pending),
            }
        }
        if let Some(response) = self.pending.as_mut().and_then(|poll| poll(run)) {
            self.pending = None;
            self.output = response.to_bytes(self.is_closing);
        }
        if !self.output.is_empty()
            && let Some(written) = unless_blocked(self.stream.write(&self.output))?
        {
            self.output.drain(..written);
            run.host.wake(self.service.as_deref());
        }
        Ok(())
    }

    fn read_request(&mut self) -> io::Result<Option<Request>> {
        let room = MAX_REQUEST_BYTES - self.input.len();
        let read = (&self.stream).take(room as u64).read_to_end(&mut self.input);
        let has_ended = unless_blocked(read)?.is_some();
        match Request::parse(&self.input) {
            Ok(ParseResult::Complete { request, length, is_last }) => {
                self.input.drain(..length);
                self.has_continued = false;
                self.is_closing = is_last;
                return Ok(Some(Request { service: self.service.clone(), ..request }));
            }
            Ok(ParseResult::AwaitsContinue) if !self.has_continued => {
                self.has_continued = true;
                self.output = b"HTTP/1.1 100 Continue\r\n\r\n".to_vec();
            }
            Ok(_) => self.is_closing = has_ended,
            Err(refusal) => {
                self.is_closing = true;
                self.output = refusal.to_bytes(true);
            }
        }
        Ok(None)
    }

    fn is_idle(&self) -> bool {
        self.pending.is_none() && self.output.is_empty()
    }

    fn is_finished(&self) -> bool {
        self.is_closing && self.is_idle()
    }

    fn close(&self, host: &mut dyn CommandHost) {
        let _ = self.stream.shutdown(Shutdown::Both);
        host.wake(self.service.as_deref());
    }
}

fn unless_blocked(result: io::Result<usize>) -> io::Result<Option<usize>> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::WouldBlock => Ok(None),
        result => result.map(Some),
    }
}
