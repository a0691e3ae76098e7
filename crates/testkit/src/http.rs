//! A scriptable HTTP server for tests: the test supplies each response's raw bytes, and decides
//! whether the connection stays open.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::{JoinHandle, sleep};
use std::time::{Duration, Instant};

/// One request.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HttpRequest {
    /// `GET`, `PUT`, ...
    pub method: String,
    /// The path with its query.
    pub path: String,
    /// Headers by name in lower case.
    pub headers: BTreeMap<String, String>,
    /// The body as text.
    pub body: String,
    /// The number of earlier requests on the connection.
    pub before: usize,
}

/// What the server does with the connection after a response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Then {
    /// It waits for the next request.
    Keep,
    /// The server closes it.
    Close,
}

/// A server on 127.0.0.1, with a thread for each connection. It ends when dropped.
pub struct Server {
    /// Where it listens.
    pub address: SocketAddr,
    stopped: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

impl Server {
    /// Starts a server that answers with what `answer` returns.
    ///
    /// # Panics
    /// If no port is free.
    pub fn start(answer: impl Fn(&HttpRequest) -> (Vec<u8>, Then) + Send + Sync + 'static) -> Server {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
        let address = listener.local_addr().expect("its address");
        let stopped = Arc::new(AtomicBool::new(false));
        let answer = Arc::new(answer);
        let stop = stopped.clone();
        let thread = std::thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                if stop.load(Ordering::Relaxed) {
                    return;
                }
                let answer = answer.clone();
                std::thread::spawn(move || serve(&stream, &*answer));
            }
        });
        Server { address, stopped, thread: Some(thread) }
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.stopped.store(true, Ordering::Relaxed);
        // Wakes the listener.
        let _ = TcpStream::connect(self.address);
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

fn serve(mut stream: &TcpStream, answer: &dyn Fn(&HttpRequest) -> (Vec<u8>, Then)) {
    let _ = stream.set_nodelay(true);
    let mut reader = BufReader::new(stream);
    for before in 0.. {
        let Some(request) = read(&mut reader, before) else { return };
        let (bytes, then) = answer(&request);
        if stream.write_all(&bytes).is_err() || then == Then::Close {
            let _ = stream.shutdown(Shutdown::Both);
            return;
        }
    }
}

fn read(reader: &mut impl BufRead, before: usize) -> Option<HttpRequest> {
    let mut line = || {
        let mut line = String::new();
        let length = reader.read_line(&mut line).ok()?;
        (length > 0).then(|| line.trim_end().to_string())
    };
    let first = line()?;
    let (method, path) = first.strip_suffix(" HTTP/1.1")?.split_once(' ')?;
    let mut request = HttpRequest { method: method.into(), path: path.into(), before, ..HttpRequest::default() };
    while let Some((name, value)) = line()?.split_once(':') {
        request.headers.insert(name.to_lowercase(), value.trim().to_string());
    }
    let length = request.headers.get("content-length").map_or(0, |length| length.parse().expect("a length"));
    let mut body = vec![0; length];
    reader.read_exact(&mut body).ok()?;
    request.body = String::from_utf8(body).ok()?;
    Some(request)
}

/// A correct single-node store, keyed by path.
#[derive(Debug, Default)]
pub struct Store(Mutex<BTreeMap<String, String>>);

impl Store {
    /// Stores the body of a `PUT`, and reads for other methods. Returns the status and body.
    pub fn handle(&self, request: &HttpRequest) -> (u16, String) {
        let mut values = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if request.method == "PUT" {
            values.insert(request.path.clone(), request.body.clone());
            return (200, String::new());
        }
        values.get(&request.path).map_or((404, String::new()), |value| (200, value.clone()))
    }
}

/// Starts a store that serves one request at a time, each taking `service`. The next request
/// compensates for an oversleep, so the throughput limit is exact.
pub fn slow_store(service: Duration) -> Server {
    let store = Store::default();
    let free_from = Mutex::new(Instant::now());
    Server::start(move |request| {
        let (done, (status, body)) = {
            let mut free_from = free_from.lock().unwrap_or_else(PoisonError::into_inner);
            *free_from = (*free_from).max(Instant::now()) + service;
            (*free_from, store.handle(request))
        };
        sleep(done.saturating_duration_since(Instant::now()));
        (format!("HTTP/1.1 {status} X\r\nContent-Length: {}\r\n\r\n{body}", body.len()).into(), Then::Keep)
    })
}
