//! Parses and resolves the address of a node that is already running.

use std::net::{SocketAddr, TcpStream, ToSocketAddrs};
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use base::Problem;

/// One node, as the plan names it, and every address behind that name: `localhost` has two, and a
/// server may listen on one only.
pub(crate) struct Endpoint {
    /// `host:port` as written, which names the server in requests.
    pub host: String,
    /// Whether it uses TLS.
    pub secure: bool,
    /// Set for `unix:PATH`. The address is then a dummy.
    pub unix_socket: Option<PathBuf>,
    /// Invariant: at least one.
    addresses: Vec<SocketAddr>,
    /// The index of the address that answered last.
    answering: AtomicUsize,
}

impl Endpoint {
    /// Reads `host:port`, `http://host:port`, `https://host:port` or `unix:PATH`.
    ///
    /// # Errors
    /// If the address is invalid or does not resolve.
    pub fn parse(text: &str) -> Result<Endpoint, Problem> {
        let text = text.trim();
        let unix_socket = text.strip_prefix("unix:").map(|path| PathBuf::from(path.strip_prefix("//").unwrap_or(path)));
        // The plan of a finished run is read without its environment, and nobody connects.
        if unix_socket.is_some() || plan::variables(text).next().is_some() {
            let host = if unix_socket.is_some() { "localhost" } else { text }.to_string();
            let addresses = vec![SocketAddr::from(([127, 0, 0, 1], 0))];
            return Ok(Endpoint { host, secure: false, unix_socket, addresses, answering: AtomicUsize::new(0) });
        }
        let default_ports = [("http://", 80), ("https://", 443)];
        let url = default_ports.iter().find_map(|(scheme, port)| Some((text.strip_prefix(scheme)?, *port)));
        let host = url.map_or(text, |(rest, _)| rest).trim_end_matches('/');
        if host.contains('/') {
            return Err(Problem::new(format!("`{text}` has a path"), "write the path into the requests of `[client]`"));
        }
        // A URL may leave out the usual port.
        let addresses = host.to_socket_addrs().or_else(|error| match url {
            Some((_, port)) => (host.trim_matches(['[', ']']), port).to_socket_addrs(),
            None => Err(error),
        });
        match addresses.map(Vec::from_iter) {
            Ok(addresses) if !addresses.is_empty() => {
                let secure = url.is_some_and(|(_, port)| port == 443);
                Ok(Endpoint {
                    host: host.to_string(),
                    secure,
                    unix_socket: None,
                    addresses,
                    answering: AtomicUsize::new(0),
                })
            }
            _ => Err(Problem::new(
                format!("`{text}` is not an address that can be resolved"),
                "write it like `127.0.0.1:8080`",
            )),
        }
    }

    /// The address that answered last; before that, the first.
    pub fn address(&self) -> SocketAddr {
        self.addresses[self.answering.load(Ordering::Relaxed)]
    }

    /// Tries each address in turn, and remembers the first that accepts a connection.
    ///
    /// # Errors
    /// The error of each address, if none accepts.
    pub fn find(&self, limit: Duration) -> Result<(), String> {
        if let Some(path) = &self.unix_socket {
            return UnixStream::connect(path)
                .map(drop)
                .map_err(|error| format!("`{}` does not answer: {error}", path.display()));
        }
        let mut reasons = Vec::new();
        for (index, address) in self.addresses.iter().enumerate() {
            match TcpStream::connect_timeout(address, limit / self.addresses.len() as u32) {
                Ok(_) => {
                    self.answering.store(index, Ordering::Relaxed);
                    return Ok(());
                }
                Err(error) => reasons.push(format!("{address} does not answer: {error}")),
            }
        }
        Err(reasons.join("; "))
    }
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use super::*;

    #[test]
    fn every_address_of_a_name_is_tried() {
        let server = TcpListener::bind("127.0.0.1:0").unwrap();
        let listening = server.local_addr().unwrap();
        let deaf = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
        let addresses = vec![deaf, listening];
        let endpoint = Endpoint {
            host: "store:80".into(),
            secure: false,
            unix_socket: None,
            addresses,
            answering: AtomicUsize::new(0),
        };
        assert_eq!(endpoint.address(), deaf);
        assert_eq!(endpoint.find(Duration::from_secs(1)), Ok(()));
        assert_eq!(endpoint.address(), listening);
        drop(server);
        let reasons = endpoint.find(Duration::from_secs(1)).unwrap_err();
        assert!(reasons.contains(&deaf.to_string()) && reasons.contains(&listening.to_string()), "{reasons}");
    }

    #[test]
    fn people_also_write_urls() {
        let host = |text| Endpoint::parse(text).map(|endpoint| (endpoint.host.clone(), endpoint.address().port()));
        assert_eq!(host("127.0.0.1:81"), Ok(("127.0.0.1:81".into(), 81)));
        assert_eq!(host("http://127.0.0.1:81/"), Ok(("127.0.0.1:81".into(), 81)));
        assert_eq!(host("http://127.0.0.1"), Ok(("127.0.0.1".into(), 80)));
        assert_eq!(host("[::1]:81"), Ok(("[::1]:81".into(), 81)));
        assert_eq!(host("https://127.0.0.1"), Ok(("127.0.0.1".into(), 443)));
        assert!(Endpoint::parse("https://127.0.0.1:81").is_ok_and(|endpoint| endpoint.secure));
        for wrong in ["127.0.0.1", "ftp://127.0.0.1:81", "http://127.0.0.1:81/kv", "", "not an address"] {
            assert!(host(wrong).is_err(), "{wrong}");
        }
    }
}
