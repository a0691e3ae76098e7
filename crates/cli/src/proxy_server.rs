//! A small HTTP reverse proxy (`assize proxy`). It chooses a server for each request by a
//! load-balancing rule, even if many requests share one connection.
//!
//! Bodies of any length are streamed (`relay`). Each client connection has a thread, and
//! connections to servers are pooled.

#![forbid(unsafe_code)]

use std::io::{self, ErrorKind, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Mutex, MutexGuard};
use std::thread;
use std::time::{Duration, Instant};

use balance::{Balancer, RequestInfo, Rule};
use base::units::show_duration;
use base::{Fingerprint, Seed, Time};
use drivers::http::http_request::RequestStart;
use rustix::event::{PollFd, PollFlags, Timespec, poll};

mod relay;

use relay::{Relay, RelayedResponse, read_within};

/// The maximum number of client connections.
pub const MAX_CONNECTIONS: usize = 2000;
const HEALTH_CHECK_INTERVAL: Duration = Duration::from_secs(1);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);

/// A proxy; [`run`](Proxy::run) serves.
pub struct Proxy {
    listener: TcpListener,
    servers: Vec<Server>,
    balancer: Mutex<Balancer>,
    began: Instant,
    connections: AtomicUsize,
    timeout: Duration,
    on_health: Box<HealthCallback>,
}

/// Called with the reason when a server goes down, and with `None` when it is up again.
type HealthCallback = dyn Fn(SocketAddr, Option<&io::Error>) + Send + Sync;

struct Server {
    address: SocketAddr,
    /// The last health check failed.
    down: AtomicBool,
    /// The pool of unused connections.
    idle: Mutex<Vec<TcpStream>>,
    answered: AtomicU64,
    failed: AtomicU64,
}

/// The request counts of one server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ServerStats {
    /// Its address.
    pub address: SocketAddr,
    /// Requests that it answered.
    pub answered: u64,
    /// Requests that it got and did not answer.
    pub failed: u64,
}

impl Proxy {
    /// Binds `listen`, to balance requests among these servers.
    ///
    /// # Errors
    /// `InvalidInput` without servers; otherwise the error of binding.
    pub fn new(listen: SocketAddr, servers: &[SocketAddr], rule: Rule) -> io::Result<Proxy> {
        if servers.is_empty() {
            return Err(io::Error::new(ErrorKind::InvalidInput, "a proxy needs servers"));
        }
        let server = |address: &SocketAddr| Server {
            address: *address,
            down: AtomicBool::new(false),
            idle: Mutex::default(),
            answered: AtomicU64::new(0),
            failed: AtomicU64::new(0),
        };
        Ok(Proxy {
            listener: TcpListener::bind(listen)?,
            servers: servers.iter().map(server).collect(),
            balancer: Mutex::new(Balancer::new(rule, servers.len(), Seed(1))),
            began: Instant::now(),
            connections: AtomicUsize::new(0),
            timeout: Proxy::TIMEOUT,
            on_health: Box::new(|_, _| {}),
        })
    }

    /// The default for how long a server may take to respond, or pause within a response.
    pub const TIMEOUT: Duration = Duration::from_secs(60);

    /// Sets the response timeout; the default is [`Proxy::TIMEOUT`].
    #[must_use]
    pub fn with_timeout(self, timeout: Duration) -> Proxy {
        Proxy { timeout, ..self }
    }

    /// Sets a callback for when a server goes down (with the reason) or is up again (`None`).
    #[must_use]
    pub fn on_health_change(self, on_health: impl Fn(SocketAddr, Option<&io::Error>) + Send + Sync + 'static) -> Proxy {
        Proxy { on_health: Box::new(on_health), ..self }
    }

    /// The address that it listens on.
    #[cfg(test)]
    fn address(&self) -> io::Result<SocketAddr> {
        self.listener.local_addr()
    }

    /// The request counts of the servers so far.
    pub fn server_stats(&self) -> Vec<ServerStats> {
        let to_stats = |server: &Server| ServerStats {
            address: server.address,
            answered: server.answered.load(Ordering::Relaxed),
            failed: server.failed.load(Ordering::Relaxed),
        };
        self.servers.iter().map(to_stats).collect()
    }

    /// Serves until `stop` returns true.
    ///
    /// # Errors
    /// If no more threads can be started.
    pub fn run(&self, stop: &(dyn Fn() -> bool + Sync)) -> io::Result<()> {
        self.listener.set_nonblocking(true)?;
        base::thread::scope(|scope| {
            scope.spawn(|| {
                while !stop() {
                    self.check_health();
                    sleep(HEALTH_CHECK_INTERVAL, stop);
                }
            });
            while !stop() {
                let limit = Timespec { tv_sec: 0, tv_nsec: 200_000_000 };
                let _ = poll(&mut [PollFd::new(&self.listener, PollFlags::IN)], Some(&limit));
                let Ok((client, from)) = self.listener.accept() else { continue };
                if self.connections.fetch_add(1, Ordering::Relaxed) >= MAX_CONNECTIONS {
                    self.connections.fetch_sub(1, Ordering::Relaxed);
                    continue; // it is closed
                }
                base::thread::Builder::named("connection").stack_size(256 << 10).spawn_scoped(scope, move || {
                    // An error affects only this client.
                    let _ = self.serve(client, from, stop);
                    self.connections.fetch_sub(1, Ordering::Relaxed);
                })?;
            }
            Ok(())
        })
    }

    fn balancer(&self) -> MutexGuard<'_, Balancer> {
        base::thread::lock(&self.balancer)
    }

    fn now(&self) -> Time {
        Time(self.began.elapsed().as_nanos() as u64)
    }

    /// Checks the health of each server by connecting to it.
    fn check_health(&self) {
        for (index, server) in self.servers.iter().enumerate() {
            let result = TcpStream::connect_timeout(&server.address, CONNECT_TIMEOUT);
            self.balancer().record_check(index, result.is_ok());
            if server.down.swap(result.is_err(), Ordering::Relaxed) != result.is_err() {
                (self.on_health)(server.address, result.as_ref().err());
            }
        }
    }

    /// Serves the requests of one client connection.
    fn serve(&self, mut client: TcpStream, from: SocketAddr, stop: &dyn Fn() -> bool) -> io::Result<()> {
        client.set_nonblocking(false)?;
        client.set_nodelay(true)?;
        client.set_write_timeout(Some(self.timeout))?;
        let mut incoming = Vec::new();
        while !stop() {
            let request = match RequestStart::read(&incoming) {
                Ok(Some(request)) => request,
                Ok(None) if read_within(&mut client, &mut incoming, Duration::MAX, stop)? > 0 => continue,
                Ok(None) => break,
                Err(why) => return client.write_all(&error_response("400 Bad Request", &why)),
            };
            let length = request.head.length;
            let timeout = self.timeout;
            let mut relay = Relay {
                client: &mut client,
                incoming: &mut incoming,
                request,
                length,
                uploading: false,
                responding: false,
                timeout,
                stop,
            };
            let error = match relay.receive().and_then(|()| self.answer(&mut relay, client_id(from))) {
                Ok(relayed) if relayed.close => break,
                Ok(_) => {
                    relay.incoming.drain(..relay.length);
                    continue;
                }
                Err(error) => error,
            };
            let (status, why) = match error {
                // Closing the connection tells the client that its response is incomplete.
                _ if relay.responding => break,
                RelayError::ClientGone => break,
                RelayError::BadRequest(why) => ("400 Bad Request", why),
                RelayError::Unsent => ("503 Service Unavailable", "no server can be reached".into()),
                RelayError::Timeout(why) => ("504 Gateway Timeout", why),
                RelayError::Unknown(why) => ("502 Bad Gateway", why),
            };
            return client.write_all(&error_response(status, &why));
        }
        Ok(())
    }

    /// Forwards a request to a server, and after a failure to the next one if that is safe.
    fn answer(&self, relay: &mut Relay<'_>, client: u32) -> Result<RelayedResponse, RelayError> {
        // Under affinity, the same path always goes to the same server.
        let end = relay.incoming.iter().position(|byte| *byte == b'\n').unwrap_or(0);
        let key = Fingerprint::of(&&relay.incoming[..end]);
        let mut tried = Vec::new();
        let mut reason = RelayError::Unsent;
        while tried.len() < self.servers.len() {
            let (now, sent) = (self.now(), Instant::now());
            let index = self.balancer().choose_another(RequestInfo { now, client, key }, &tried);
            let server = &self.servers[index];
            let outcome = server.forward(relay);
            // A long stream does not count as a slow server, nor a client that leaves as a failed
            // one.
            let latency = match &outcome {
                Ok(relayed) => Some(relayed.began - sent),
                Err(RelayError::ClientGone | RelayError::BadRequest(_)) => Some(sent.elapsed().min(CONNECT_TIMEOUT)),
                Err(_) => None,
            };
            self.balancer().done(index, self.now(), latency);
            if latency.is_some() { &server.answered } else { &server.failed }.fetch_add(1, Ordering::Relaxed);
            tried.push(index);
            match outcome {
                Err(RelayError::Unsent) => {}
                Err(RelayError::Timeout(_)) => {
                    let why = format!("{}: no answer within {}", server.address, show_duration(self.timeout));
                    return Err(RelayError::Timeout(why));
                }
                Err(RelayError::Unknown(why)) => {
                    reason = RelayError::Unknown(format!("{}: {why}", server.address));
                    if !relay.can_repeat() {
                        break;
                    }
                }
                other => return other,
            }
        }
        Err(reason)
    }
}

/// Why a request got no response.
enum RelayError {
    /// The request was not sent, so another server may get it.
    Unsent,
    /// The server timed out.
    Timeout(String),
    /// The client has closed its connection or stalled.
    ClientGone,
    /// The request's body is malformed.
    BadRequest(String),
    /// The server failed, and may have executed the request.
    Unknown(String),
}

impl From<io::Error> for RelayError {
    fn from(error: io::Error) -> RelayError {
        match error.kind() {
            ErrorKind::WouldBlock | ErrorKind::TimedOut => RelayError::Timeout(error.to_string()),
            _ => RelayError::Unknown(base::io_error::explain(&error)),
        }
    }
}

impl Server {
    fn forward(&self, relay: &mut Relay<'_>) -> Result<RelayedResponse, RelayError> {
        if let Some(pooled) = self.take_idle() {
            match self.exchange(pooled, relay) {
                // The server may have closed the idle connection without reading the request.
                Err(RelayError::Unknown(_)) if relay.can_repeat() => {}
                result => return result,
            }
        }
        let fresh = TcpStream::connect_timeout(&self.address, CONNECT_TIMEOUT).map_err(|_| RelayError::Unsent)?;
        fresh.set_nodelay(true)?;
        fresh.set_write_timeout(Some(relay.timeout))?;
        self.exchange(fresh, relay)
    }

    /// Takes a pooled connection that the server has not closed.
    fn take_idle(&self) -> Option<TcpStream> {
        // An idle connection is readable only if it was closed or has stray bytes.
        let is_open = |server: &TcpStream| {
            matches!(poll(&mut [PollFd::new(server, PollFlags::IN)], Some(&Timespec { tv_sec: 0, tv_nsec: 0 })), Ok(0))
        };
        loop {
            let pooled = base::thread::lock(&self.idle).pop()?;
            if is_open(&pooled) {
                return Some(pooled);
            }
        }
    }

    fn exchange(&self, mut server: TcpStream, relay: &mut Relay<'_>) -> Result<RelayedResponse, RelayError> {
        let relayed = relay.exchange(&mut server)?;
        if !relayed.close && relayed.clean {
            base::thread::lock(&self.idle).push(server);
        }
        Ok(relayed)
    }
}

/// Identifies a client for the balancing rules: all connections from one IP address are one client.
fn client_id(from: SocketAddr) -> u32 {
    Fingerprint::of(&from.ip()) as u32
}

fn error_response(status: &str, why: &str) -> Vec<u8> {
    let body = format!("{why}\n");
    format!(
        "HTTP/1.1 {status}\r\nContent-Type: text/plain; charset=utf-8\r\nContent-Length: {}\r\nConnection: close\r\n\r\n{body}",
        body.len()
    )
    .into_bytes()
}

/// Sleeps, but wakes early when `stop` returns true.
fn sleep(length: Duration, stop: &dyn Fn() -> bool) {
    let until = Instant::now() + length;
    while !stop() && Instant::now() < until {
        thread::sleep(Duration::from_millis(50));
    }
}

#[cfg(test)]
mod tests;
