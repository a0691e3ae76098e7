//! A small proxy in front of several HTTP servers: each request gets a server by a rule, also when
//! many come over one connection.
//!
//! Bodies of any length pass while they arrive (`relay`). A thread serves each client connection;
//! connections to servers are kept and used again.

#![forbid(unsafe_code)]

use std::io::{self, ErrorKind, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use balance::{Ask, Balancer, Rule};
use base::units::show_duration;
use base::{Fingerprint, Seed, Time};
use http_driver::http_request::RequestStart;
use rustix::event::{PollFd, PollFlags, Timespec, poll};

mod relay;

use relay::{Relay, Relayed, read_within};

/// Most client connections at once.
pub const MAX_CONNECTIONS: usize = 2000;
/// How often servers are dialled to see whether they are there.
const CHECKS: Duration = Duration::from_secs(1);
/// How long a connection may take to be made.
const DIAL: Duration = Duration::from_secs(1);

/// A proxy; [`run`](Proxy::run) serves.
pub struct Proxy {
    listener: TcpListener,
    servers: Vec<Server>,
    balancer: Mutex<Balancer>,
    began: Instant,
    connections: AtomicUsize,
    timeout: Duration,
    tell: Box<Tell>,
}

/// Hears that a server is down, and why, or that it is up again.
type Tell = dyn Fn(SocketAddr, Option<&str>) + Send + Sync;

struct Server {
    address: SocketAddr,
    /// It could not be dialled when somebody last looked.
    down: AtomicBool,
    /// Connections that nobody uses at the moment.
    idle: Mutex<Vec<TcpStream>>,
    answered: AtomicU64,
    failed: AtomicU64,
}

/// What a server did so far.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ServerStats {
    /// Where it is.
    pub address: SocketAddr,
    /// Requests that it answered.
    pub answered: u64,
    /// Requests that it got and did not answer.
    pub failed: u64,
}

impl Proxy {
    /// Listens there, and shares requests among these servers.
    ///
    /// # Errors
    /// `InvalidInput` without servers; otherwise what the kernel says of the address.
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
            tell: Box::new(|_, _| {}),
        })
    }

    /// How long a server may take for an answer or pause in it, unless somebody says otherwise.
    pub const TIMEOUT: Duration = Duration::from_secs(60);

    /// The same proxy, whose servers may take so long for an answer.
    #[must_use]
    pub fn with_timeout(self, timeout: Duration) -> Proxy {
        Proxy { timeout, ..self }
    }

    /// The same proxy, which tells when a server cannot be dialled, and why, and when it can be
    /// again (`None`).
    #[must_use]
    pub fn telling(self, tell: impl Fn(SocketAddr, Option<&str>) + Send + Sync + 'static) -> Proxy {
        Proxy { tell: Box::new(tell), ..self }
    }

    /// Where it listens.
    ///
    /// # Errors
    /// What the kernel says.
    pub fn address(&self) -> io::Result<SocketAddr> {
        self.listener.local_addr()
    }

    /// What the servers did so far.
    pub fn served(&self) -> Vec<ServerStats> {
        let of = |server: &Server| ServerStats {
            address: server.address,
            answered: server.answered.load(Ordering::Relaxed),
            failed: server.failed.load(Ordering::Relaxed),
        };
        self.servers.iter().map(of).collect()
    }

    /// Serves until `stop` says so.
    ///
    /// # Errors
    /// What the kernel says when no more threads can be started.
    pub fn run(&self, stop: &(dyn Fn() -> bool + Sync)) -> io::Result<()> {
        self.listener.set_nonblocking(true)?;
        thread::scope(|scope| {
            scope.spawn(|| {
                while !stop() {
                    self.check();
                    nap(CHECKS, stop);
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
                thread::Builder::new().stack_size(256 << 10).spawn_scoped(scope, move || {
                    // A client that breaks off hurts nobody else.
                    let _ = self.serve(client, from, stop);
                    self.connections.fetch_sub(1, Ordering::Relaxed);
                })?;
            }
            Ok(())
        })
    }

    fn balancer(&self) -> MutexGuard<'_, Balancer> {
        self.balancer.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn now(&self) -> Time {
        Time(self.began.elapsed().as_nanos() as u64)
    }

    /// Looks whether the servers are there.
    fn check(&self) {
        for (place, server) in self.servers.iter().enumerate() {
            let found = TcpStream::connect_timeout(&server.address, DIAL);
            self.balancer().checked(place, found.is_ok());
            if server.down.swap(found.is_err(), Ordering::Relaxed) != found.is_err() {
                let why = found.err().map(|error| base::trouble::explain(&error));
                (self.tell)(server.address, why.as_deref());
            }
        }
    }

    /// One client after its connection was accepted: request after request.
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
                Err(why) => return client.write_all(&refusal("400 Bad Request", &why)),
            };
            let (length, timeout) = (request.head.length, self.timeout);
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
            let trouble = match relay.receive().and_then(|()| self.answer(&mut relay, number(from))) {
                Ok(relayed) if relayed.close => break,
                Ok(_) => {
                    relay.incoming.drain(..relay.length);
                    continue;
                }
                Err(trouble) => trouble,
            };
            let (status, why) = match trouble {
                // The end of the connection tells the client that its response is not whole.
                _ if relay.responding => break,
                RelayError::ClientGone => break,
                RelayError::BadRequest(why) => ("400 Bad Request", why),
                RelayError::Unsent => ("503 Service Unavailable", "no server can be reached".into()),
                RelayError::Late(why) => ("504 Gateway Timeout", why),
                RelayError::Unknown(why) => ("502 Bad Gateway", why),
            };
            return client.write_all(&refusal(status, &why));
        }
        Ok(())
    }

    /// Lets a server answer; the next one, if that is safe after the first has failed.
    fn answer(&self, relay: &mut Relay<'_>, client: u32) -> Result<Relayed, RelayError> {
        // The same path always meets the same server, under affinity.
        let end = relay.incoming.iter().position(|byte| *byte == b'\n').unwrap_or(0);
        let key = Fingerprint::of(&&relay.incoming[..end]);
        let (mut tried, mut reason) = (Vec::new(), RelayError::Unsent);
        while tried.len() < self.servers.len() {
            let (now, sent) = (self.now(), Instant::now());
            let place = self.balancer().choose_another(Ask { now, client, key }, &tried);
            let server = &self.servers[place];
            let outcome = server.ask(relay);
            // A long stream does not make a slow server, and a client that leaves no broken one.
            let latency = match &outcome {
                Ok(relayed) => Some(relayed.began - sent),
                Err(RelayError::ClientGone | RelayError::BadRequest(_)) => Some(sent.elapsed().min(DIAL)),
                Err(_) => None,
            };
            self.balancer().done(place, self.now(), latency);
            if latency.is_some() { &server.answered } else { &server.failed }.fetch_add(1, Ordering::Relaxed);
            tried.push(place);
            match outcome {
                Err(RelayError::Unsent) => {}
                Err(RelayError::Late(_)) => {
                    let why = format!("{}: no answer within {}", server.address, show_duration(self.timeout));
                    return Err(RelayError::Late(why));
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

/// Why there is no answer.
enum RelayError {
    /// The request has not left: another server may get it.
    Unsent,
    /// The time is over.
    Late(String),
    /// The client has closed its connection, or does not go on.
    ClientGone,
    /// The body of the request is no HTTP.
    BadRequest(String),
    /// The server may have done what was asked.
    Unknown(String),
}

impl From<io::Error> for RelayError {
    fn from(error: io::Error) -> RelayError {
        match error.kind() {
            ErrorKind::WouldBlock | ErrorKind::TimedOut => RelayError::Late(error.to_string()),
            _ => RelayError::Unknown(base::trouble::explain(&error)),
        }
    }
}

impl Server {
    fn ask(&self, relay: &mut Relay<'_>) -> Result<Relayed, RelayError> {
        if let Some(kept) = self.kept() {
            match self.exchange(kept, relay) {
                // The server may have closed it just then, without a look at the request.
                Err(RelayError::Unknown(_)) if relay.can_repeat() => {}
                found => return found,
            }
        }
        let fresh = TcpStream::connect_timeout(&self.address, DIAL).map_err(|_| RelayError::Unsent)?;
        fresh.set_nodelay(true)?;
        fresh.set_write_timeout(Some(relay.timeout))?;
        self.exchange(fresh, relay)
    }

    /// A connection that nobody uses and that the server has not closed meanwhile.
    fn kept(&self) -> Option<TcpStream> {
        // An end or an answer that nobody asked for can be read at once.
        let is_open = |server: &TcpStream| {
            matches!(poll(&mut [PollFd::new(server, PollFlags::IN)], Some(&Timespec { tv_sec: 0, tv_nsec: 0 })), Ok(0))
        };
        loop {
            let kept = self.idle.lock().unwrap_or_else(PoisonError::into_inner).pop()?;
            if is_open(&kept) {
                return Some(kept);
            }
        }
    }

    fn exchange(&self, mut server: TcpStream, relay: &mut Relay<'_>) -> Result<Relayed, RelayError> {
        let relayed = relay.exchange(&mut server)?;
        if !relayed.close && relayed.clean {
            self.idle.lock().unwrap_or_else(PoisonError::into_inner).push(server);
        }
        Ok(relayed)
    }
}

/// A client, for rules that tell clients apart: all connections of a machine are one.
fn number(from: SocketAddr) -> u32 {
    Fingerprint::of(&from.ip()) as u32
}

fn refusal(status: &str, why: &str) -> Vec<u8> {
    let body = format!("{why}\n");
    format!(
        "HTTP/1.1 {status}\r\nContent-Type: text/plain; charset=utf-8\r\nContent-Length: {}\r\nConnection: close\r\n\r\n{body}",
        body.len()
    )
    .into_bytes()
}

/// Sleeps, but not past the end of everything.
fn nap(length: Duration, stop: &dyn Fn() -> bool) {
    let until = Instant::now() + length;
    while !stop() && Instant::now() < until {
        thread::sleep(Duration::from_millis(50));
    }
}

#[cfg(test)]
mod tests;
