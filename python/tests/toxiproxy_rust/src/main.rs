//! A test command that breaks the checkout service's database through Toxiproxy's client for Rust.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::{Duration, Instant};

use toxiproxy_rust::client::Client;
use toxiproxy_rust::proxy::ProxyPack;

fn main() -> Result<(), String> {
    let url = std::env::var("TOXIPROXY_URL").expect("the plan has `[toxiproxy]`");
    let client = Client::new(url.trim_start_matches("http://"));
    client.populate(vec![ProxyPack::new("db".into(), "localhost:15432".into(), "db:5432".into())])?;
    let app = client.find_proxy("app")?.proxy_pack.listen;
    let database = client.find_and_reset_proxy("db")?;
    assert!(is_healthy(&app));

    database.with_latency("downstream".into(), 300, 0, 1.0).apply(|| {
        let start = Instant::now();
        assert!(is_healthy(&app));
        assert!(start.elapsed() >= Duration::from_millis(300));
    })?;
    database.with_down(|| assert!(!is_healthy(&app)))?;
    database.with_timeout("upstream".into(), 0, 1.0);
    assert!(!is_healthy(&app));
    client.reset()?;
    assert!(is_healthy(&app));
    Ok(())
}

fn is_healthy(app: &str) -> bool {
    let mut connection = TcpStream::connect(app).expect("the application runs");
    connection.write_all(b"GET /health HTTP/1.0\r\n\r\n").expect("it takes a request");
    let mut response = String::new();
    connection.read_to_string(&mut response).expect("it answers");
    response.split(' ').nth(1) == Some("200")
}
