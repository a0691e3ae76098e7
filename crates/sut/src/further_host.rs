//! Hosts other than the nodes that a plan's scenarios may contact, such as a login service.

use std::net::{SocketAddr, TcpStream, ToSocketAddrs};
use std::time::Duration;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// One origin of `workload.hosts`.
#[derive(Clone, Debug)]
pub struct FurtherHost {
    /// Whether it uses TLS.
    pub is_secure: bool,
    /// `host` or `host:port`, as requests name it.
    pub authority: String,
}

impl FurtherHost {
    /// Reads `https://host:port`; `None` if the text is no such origin.
    pub fn parse(origin: &str) -> Option<FurtherHost> {
        let (scheme, rest) = origin.split_once("://")?;
        let is_secure = scheme.eq_ignore_ascii_case("https");
        let authority = rest.strip_suffix('/').unwrap_or(rest).to_ascii_lowercase();
        let authority = authority.strip_suffix(if is_secure { ":443" } else { ":80" }).unwrap_or(&authority);
        let host = FurtherHost { is_secure, authority: authority.into() };
        let is_plain = authority.chars().all(|c| c.is_ascii_alphanumeric() || "-._:[]".contains(c));
        let has_name = host.name_and_port().is_some_and(|(name, _)| !name.is_empty());
        ((is_secure || scheme.eq_ignore_ascii_case("http")) && is_plain && has_name).then_some(host)
    }

    /// Its origin, without a default port.
    pub fn origin(&self) -> String {
        format!("{}://{}", if self.is_secure { "https" } else { "http" }, self.authority)
    }

    /// Its addresses. This connects to none of them.
    ///
    /// # Errors
    /// If the name does not resolve.
    pub fn addresses(&self) -> Result<Vec<SocketAddr>, String> {
        let addresses = self.name_and_port().ok_or("it has no address")?.to_socket_addrs();
        addresses.map(Vec::from_iter).map_err(|error| error.to_string())
    }

    /// The first of its addresses that accepts a connection.
    ///
    /// # Errors
    /// If the name does not resolve, or no address accepts.
    pub fn find_address(&self) -> Result<SocketAddr, String> {
        let mut error = "it has no address".to_string();
        for address in self.addresses()? {
            match TcpStream::connect_timeout(&address, CONNECT_TIMEOUT) {
                Ok(_) => return Ok(address),
                Err(failure) => error = base::io_error::explain(&failure),
            }
        }
        Err(error)
    }

    /// Its name or address, and its port.
    pub fn name_and_port(&self) -> Option<(&str, u16)> {
        let (name, port) = match self.authority.rsplit_once(':').filter(|_| !self.authority.ends_with(']')) {
            Some((name, port)) => (name, port.parse().ok()?),
            None => (&*self.authority, if self.is_secure { 443 } else { 80 }),
        };
        Some((name.trim_matches(['[', ']']), port))
    }
}
