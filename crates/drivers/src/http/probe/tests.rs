//! Tests HTTP probes against servers that respond in pieces, break off or are not there.

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};

use super::*;

const LIMIT: Duration = Duration::from_secs(5);

fn status_of(address: SocketAddr) -> Probe<u16> {
    request(address, "GET", "/health", b"", LIMIT, |response| Ok(response.status))
}

fn nobody() -> SocketAddr {
    "127.0.0.1:1".parse().unwrap()
}

/// A server for one connection: it sends these pieces after the request, then ends the connection.
fn server(pieces: &'static [&'static str]) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    std::thread::spawn(move || {
        let (mut stream, _) = listener.accept().unwrap();
        stream.set_nodelay(true).unwrap();
        let mut invocation = Vec::new();
        while !invocation.ends_with(b"\r\n\r\n") {
            let mut byte = [0];
            stream.read_exact(&mut byte).unwrap();
            invocation.extend(byte);
        }
        for piece in pieces {
            stream.write_all(piece.as_bytes()).unwrap();
            std::thread::sleep(Duration::from_millis(5));
        }
    });
    address
}

fn read<T>(probe: &Probe<T>, bytes: &[u8], closed: bool) -> Option<Result<T, String>> {
    Some(probe.read(bytes, closed)?.map_err(|error| error.to_string()))
}

#[test]
fn an_answer_may_come_in_pieces() {
    let answer = b"HTTP/1.1 204 No Content\r\n\r\n";
    let probe = status_of(nobody()).and_then(|status| if status < 300 { Ok(()) } else { Err("not yet".into()) });
    for cut in 0..answer.len() {
        assert_eq!(read(&probe, &answer[..cut], false), None, "after {cut} bytes");
    }
    assert_eq!(read(&probe, answer, false), Some(Ok(())));
    assert_eq!(read(&probe, b"HTTP/1.1 503 No\r\nContent-Length: 0\r\n\r\n", false), Some(Err("not yet".into())));
    assert_eq!(status_of(server(&["HTTP/1.1 2", "00 OK\r\nContent-Length: 2\r\n\r\no", "k"])).send().unwrap(), 200);
}

#[test]
fn an_answer_that_breaks_off_is_an_error() {
    let broken_off = |address| Err(format!("{address} closed the connection in the middle of its answer"));
    assert_eq!(read(&status_of(nobody()), b"HTTP/1.1 200 OK\r\n", true), Some(broken_off(nobody())));
    let address = server(&["HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\no"]);
    assert_eq!(status_of(address).send().map_err(|error| error.to_string()), broken_off(address));
}

#[test]
fn an_open_port_is_answer_enough_where_nothing_is_asked() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let probe = Probe::open_port(listener.local_addr().unwrap(), LIMIT);
    assert!(probe.request.is_empty());
    assert_eq!(read(&probe, &[], false), Some(Ok(())));
    probe.send().expect("an open port is enough");
    // The port of a connected client is taken, and nobody listens on it.
    let client = TcpStream::connect(probe.address).unwrap();
    let closed = client.local_addr().unwrap();
    let refused = Probe::open_port(closed, LIMIT).send().unwrap_err();
    assert!(matches!(refused, ProbeError::Unreachable { .. }), "{refused}");
    assert!(refused.to_string().starts_with(&format!("{closed} does not answer: ")), "{refused}");
}
