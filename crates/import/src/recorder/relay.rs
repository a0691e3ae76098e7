//! Copies the bytes of connections in both directions, and shows them to a tap.

use std::io::{self, ErrorKind, Read as _, Write as _};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use base::thread::lock;

use crate::recorder::recording::Recording;
use crate::recorder::tap::{HttpTap, TappedExchange};

/// Of one listener. Further ones wait.
const MAX_CONNECTIONS: usize = 256;
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
const RETRY_INTERVAL: Duration = Duration::from_millis(20);

/// The server behind a port of the recorder.
#[derive(Clone, Debug)]
pub struct Upstream {
    service: String,
    address: SocketAddr,
}

impl Upstream {
    /// Its entries have the name `service` in their field `_service`.
    pub fn new(service: String, address: SocketAddr) -> Upstream {
        Upstream { service, address }
    }
}

/// Relays and records the listener's connections in the background, until the process ends. The
/// server is reached from the network namespace of the calling thread.
pub fn forward(listener: TcpListener, upstream: Upstream, recording: Recording) {
    let relay = Arc::new(RecordingRelay { upstream, recording });
    base::thread::spawn(move || {
        loop {
            // Each connection holds one reference.
            if Arc::strong_count(&relay) <= MAX_CONNECTIONS
                && let Ok((client, _)) = listener.accept()
            {
                let relay = Arc::clone(&relay);
                base::thread::spawn(move || relay.serve(&client));
            } else {
                std::thread::sleep(RETRY_INTERVAL);
            }
        }
    });
}

struct RecordingRelay {
    upstream: Upstream,
    recording: Recording,
}

impl RecordingRelay {
    fn serve(&self, client: &TcpStream) -> io::Result<()> {
        let server = TcpStream::connect_timeout(&self.upstream.address, CONNECT_TIMEOUT)?;
        server.set_nodelay(true)?;
        client.set_nodelay(true)?;
        let tap = Mutex::new(HttpTap::default());
        let port = client.peer_addr()?.port();
        base::thread::scope(|scope| {
            scope.spawn(|| {
                copy(client, &server, |bytes| self.record(&tap, port, |tap| tap.client_sent(bytes, now_ms())))
            });
            copy(&server, client, |bytes| self.record(&tap, port, |tap| tap.server_sent(bytes, now_ms())));
        });
        Ok(())
    }

    fn record(&self, tap: &Mutex<HttpTap>, client_port: u16, read: impl FnOnce(&mut HttpTap) -> Vec<TappedExchange>) {
        let tap = &mut *lock(tap);
        for exchange in read(tap) {
            self.recording.add(&exchange, &self.upstream.service, client_port);
        }
        if let Some(protocol) = tap.take_unread_protocol() {
            self.recording.add_unread(protocol, &self.upstream.service, now_ms());
        }
    }
}

/// `observe` sees the bytes before their receiver does, so a response that a client has is in the
/// file. At the end it gets no bytes.
fn copy(mut from: &TcpStream, mut to: &TcpStream, observe: impl Fn(&[u8])) {
    let mut block = [0; 32 << 10];
    loop {
        let bytes = match from.read(&mut block) {
            Err(error) if error.kind() == ErrorKind::Interrupted => continue,
            Ok(0) | Err(_) => break,
            Ok(length) => &block[..length],
        };
        observe(bytes);
        if to.write_all(bytes).is_err() {
            break;
        }
    }
    observe(&[]);
    let _ = to.shutdown(Shutdown::Write);
}

fn now_ms() -> i64 {
    jiff::Timestamp::now().as_millisecond()
}
