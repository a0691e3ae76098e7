//! The servers under load: an HTTP key-value store with a known capacity, and other programs.

use std::net::TcpStream;
use std::process::{Child, Command};
use std::sync::{Mutex, PoisonError};
use std::thread::sleep;
use std::time::{Duration, Instant};

use testkit::http::{Server, Store, Then};

/// Starts a store that serves one request at a time, each in the time `service`. A sleep that is
/// too long by chance is made up for by the next one, so the limit is exact.
pub fn start(service: Duration) -> Server {
    let (store, free_from) = (Store::default(), Mutex::new(Instant::now()));
    Server::start(move |request| {
        let (done, (status, body)) = {
            let mut free_from = free_from.lock().unwrap_or_else(PoisonError::into_inner);
            *free_from = (*free_from).max(Instant::now()) + service;
            (*free_from, store.carry_out(request))
        };
        sleep(done.saturating_duration_since(Instant::now()));
        (format!("HTTP/1.1 {status} X\r\nContent-Length: {}\r\n\r\n{body}", body.len()).into(), Then::Keep)
    })
}

/// A program that listens; ended when dropped.
pub struct Listener(pub Child);

impl Listener {
    pub fn start(mut command: Command, address: &str) -> Result<Listener, String> {
        let name = command.get_program().display().to_string();
        let served = Listener(command.spawn().map_err(|error| format!("`{name}` does not start: {error}"))?);
        for _ in 0..100 {
            if TcpStream::connect(address).is_ok() {
                return Ok(served);
            }
            sleep(Duration::from_millis(50));
        }
        Err(format!("`{name}` does not listen at {address}"))
    }
}

impl Drop for Listener {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}
