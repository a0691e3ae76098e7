//! An HTTP key-value store with a known capacity: it serves one request at a time, with a fixed
//! service time.

use std::collections::HashMap;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

/// What its connections share.
struct Store {
    service: Duration,
    kept: Mutex<(Instant, HashMap<String, Vec<u8>>)>,
}

/// Listens on loopback until this process ends. Returns the address.
pub fn start(service: Duration) -> io::Result<SocketAddr> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let address = listener.local_addr()?;
    let store = Arc::new(Store { service, kept: Mutex::new((Instant::now(), HashMap::new())) });
    thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            let store = Arc::clone(&store);
            // A client that goes away ends its thread.
            thread::spawn(move || store.serve(stream));
        }
    });
    Ok(address)
}

impl Store {
    fn serve(&self, stream: TcpStream) -> io::Result<()> {
        stream.set_nodelay(true)?;
        let mut reader = BufReader::new(stream);
        loop {
            let (mut first, mut line, mut length) = (String::new(), String::new(), 0);
            if reader.read_line(&mut first)? == 0 {
                return Ok(());
            }
            while reader.read_line(&mut line)? > 2 {
                let header = line.to_ascii_lowercase();
                length = header.strip_prefix("content-length:").and_then(|it| it.trim().parse().ok()).unwrap_or(length);
                line.clear();
            }
            let mut body = vec![0; length];
            reader.read_exact(&mut body)?;
            let (status, body) = self.answer(&first, body);
            let answer =
                [format!("HTTP/1.1 {status} X\r\nContent-Length: {}\r\n\r\n", body.len()).as_bytes(), &body].concat();
            reader.get_mut().write_all(&answer)?;
        }
    }

    /// Does what the request says once it has its turn. A sleep that is too long by chance is made
    /// up for by the next one, so the limit is exact.
    fn answer(&self, request: &str, body: Vec<u8>) -> (u16, Vec<u8>) {
        let mut words = request.split(' ');
        let (method, path) = (words.next().unwrap_or_default(), words.next().unwrap_or_default().to_string());
        let (done, answer) = {
            let (free_from, kept) = &mut *self.kept.lock().unwrap_or_else(PoisonError::into_inner);
            *free_from = (*free_from).max(Instant::now()) + self.service;
            let answer = match method {
                "PUT" => {
                    kept.insert(path, body);
                    (200, Vec::new())
                }
                _ => kept.get(&path).map_or((404, Vec::new()), |value| (200, value.clone())),
            };
            (*free_from, answer)
        };
        thread::sleep(done.saturating_duration_since(Instant::now()));
        answer
    }
}
