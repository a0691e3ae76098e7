//! Tests of the proxy against small HTTP servers on loopback.

use std::io::Read;
use std::sync::atomic::AtomicBool;

use drivers::http::http1::{ResponseContext, read_final_response};

use super::*;

/// Answers every request with its own name, until it is stopped; the connection stays open.
fn server(listener: TcpListener, name: &'static str, stop: &'static AtomicBool) {
    thread::spawn(move || {
        for client in listener.incoming() {
            let Ok(mut client) = client else { return };
            if stop.load(Ordering::Relaxed) {
                return;
            }
            thread::spawn(move || {
                let mut block = [0; 4096];
                while client.read(&mut block).is_ok_and(|length| length > 0) {
                    let answer = format!("HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n{name}", name.len());
                    if stop.load(Ordering::Relaxed) || client.write_all(answer.as_bytes()).is_err() {
                        return;
                    }
                }
            });
        }
    });
}

/// One request on a connection that stays open.
fn get(client: &mut TcpStream) -> String {
    client.write_all(b"GET / HTTP/1.1\r\nHost: x\r\n\r\n").unwrap();
    let mut bytes = Vec::new();
    loop {
        let mut block = [0; 4096];
        let length = client.read(&mut block).unwrap();
        bytes.extend_from_slice(&block[..length]);
        if let Some((answer, _)) =
            read_final_response(&bytes, ResponseContext { head: false, ended: length == 0 }).unwrap()
        {
            return format!("{} {}", answer.status, String::from_utf8_lossy(&answer.body));
        }
    }
}

#[test]
fn requests_of_one_connection_are_shared_and_who_is_gone_is_left_out() {
    static ONE: AtomicBool = AtomicBool::new(false);
    static OTHER: AtomicBool = AtomicBool::new(false);
    let listeners = [(); 3].map(|()| TcpListener::bind("127.0.0.1:0").unwrap());
    let addresses = listeners.each_ref().map(|listener| listener.local_addr().unwrap());
    let [one, other, nobody] = listeners;
    server(one, "one", &ONE);
    server(other, "other", &OTHER);
    drop(nobody);
    let proxy = Proxy::new("127.0.0.1:0".parse().unwrap(), &addresses, Rule::RoundRobin).unwrap();
    let stopped = AtomicBool::new(false);
    thread::scope(|scope| {
        scope.spawn(|| proxy.run(&|| stopped.load(Ordering::Relaxed)).unwrap());
        let mut client = TcpStream::connect(proxy.address().unwrap()).unwrap();
        let answers: Vec<String> = (0..12).map(|_| get(&mut client)).collect();
        for name in ["200 one", "200 other"] {
            assert!(answers.iter().filter(|answer| *answer == name).count() >= 4, "{answers:?}");
        }
        assert!(answers.iter().all(|answer| answer.starts_with("200")), "{answers:?}");
        client.write_all(b"hello\r\n\r\n").unwrap();
        let mut text = String::new();
        client.read_to_string(&mut text).unwrap();
        assert!(text.starts_with("HTTP/1.1 400") && text.ends_with("that is no HTTP request\n"), "{text}");
        stopped.store(true, Ordering::Relaxed);
    });
    let server_stats = proxy.server_stats();
    assert_eq!(server_stats.iter().map(|it| it.answered).sum::<u64>(), 12);
    assert_eq!((server_stats[0].failed, server_stats[1].failed, server_stats[2].answered), (0, 0, 0));
}

/// Serves one request per connection: answers it, or closes without a response.
fn short(listener: TcpListener, answers: bool) {
    thread::spawn(move || {
        for client in listener.incoming() {
            let Ok(mut client) = client else { return };
            let mut block = [0; 4096];
            if client.read(&mut block).is_ok_and(|length| length > 0) && answers {
                let _ = client.write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok");
            }
        }
    });
}

/// The status of one request on a connection of its own.
fn status(proxy: SocketAddr, method: &str) -> String {
    let mut client = TcpStream::connect(proxy).unwrap();
    client.write_all(format!("{method} / HTTP/1.1\r\nHost: x\r\nContent-Length: 0\r\n\r\n").as_bytes()).unwrap();
    let mut bytes = [0; 12];
    client.read_exact(&mut bytes).unwrap();
    String::from_utf8_lossy(&bytes[9..]).into_owned()
}

#[test]
fn requests_outlive_connections_that_servers_close_and_reads_outlive_servers() {
    let listeners = [(); 3].map(|()| TcpListener::bind("127.0.0.1:0").unwrap());
    let [alone, well, ill] = listeners.each_ref().map(|listener| listener.local_addr().unwrap());
    for (listener, answers) in listeners.into_iter().zip([true, true, false]) {
        short(listener, answers);
    }
    let proxy = |servers: &[SocketAddr]| Proxy::new("127.0.0.1:0".parse().unwrap(), servers, Rule::RoundRobin).unwrap();
    let one = proxy(&[alone]);
    let two = proxy(&[well, ill]);
    let stopped = AtomicBool::new(false);
    thread::scope(|scope| {
        for proxy in [&one, &two] {
            scope.spawn(|| proxy.run(&|| stopped.load(Ordering::Relaxed)).unwrap());
        }
        let one = one.address().unwrap();
        let two = two.address().unwrap();
        for _ in 0..5 {
            assert_eq!(status(one, "POST"), "200", "the connection that it kept was closed meanwhile");
            thread::sleep(Duration::from_millis(20));
        }
        assert!((0..20).all(|_| status(two, "GET") == "200"), "another server can answer");
        stopped.store(true, Ordering::Relaxed);
    });
    assert!(two.server_stats()[1].failed > 0);
}

#[test]
fn bodies_pass_in_both_directions_before_they_end() {
    const UPLOAD: usize = 3 << 20;
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let proxy =
        Proxy::new("127.0.0.1:0".parse().unwrap(), &[listener.local_addr().unwrap()], Rule::RoundRobin).unwrap();
    let expect = |stream: &mut TcpStream, expected: &[u8]| {
        let mut bytes = vec![0; expected.len()];
        stream.set_read_timeout(Some(Duration::from_secs(10))).unwrap();
        stream.read_exact(&mut bytes).unwrap();
        assert!(bytes == expected, "{}", String::from_utf8_lossy(&bytes[..bytes.len().min(200)]));
    };
    let mut client = TcpStream::connect(proxy.address().unwrap()).unwrap();
    let (accepted, from) = proxy.listener.accept().unwrap();
    thread::spawn(move || proxy.serve(accepted, from, &|| false));
    let head = format!("PUT / HTTP/1.1\r\nExpect: 100-continue\r\nContent-Length: {}\r\n\r\n", UPLOAD + 1);
    client.write_all(head.as_bytes()).unwrap();
    expect(&mut client, b"HTTP/1.1 100 Continue\r\n\r\n");
    let mut uploader = client.try_clone().unwrap();
    thread::spawn(move || uploader.write_all(&vec![b'x'; UPLOAD]));
    let (mut server, _) = listener.accept().unwrap();
    expect(&mut server, &[head.as_bytes(), &vec![b'x'; UPLOAD]].concat());
    client.write_all(b"!").unwrap();
    expect(&mut server, b"!");
    for piece in ["HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n", "5\r\nfirst\r\n"] {
        server.write_all(piece.as_bytes()).unwrap();
        expect(&mut client, piece.as_bytes());
    }
    drop(server);
    assert_eq!(client.read(&mut [0; 1]).unwrap(), 0, "a stream that breaks off gets no error page inside it");
}
