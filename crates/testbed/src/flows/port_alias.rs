//! A further port that leads to a server. It is forwarded inside the server's own network, where no
//! fault is in the way. So a fault on one of the two ports spares the connections of the other.

use std::io;
use std::net::{SocketAddr, TcpListener, TcpStream};

use crate::connections::{accept_all, join};

/// A line `alias ALIAS PORT` makes a helper open an alias. It answers with an error, or an empty line.
pub const ALIAS_PREFIX: &str = "alias";

/// It accepts connections until it is dropped.
pub(crate) struct PortAlias {
    listener: TcpListener,
}

impl PortAlias {
    /// Leads `alias` to `port` of the same IP address, in this thread's network namespace.
    pub fn open(alias: SocketAddr, port: u16) -> io::Result<PortAlias> {
        let listener = TcpListener::bind(alias)?;
        let accepting = listener.try_clone()?;
        base::thread::spawn(move || accept_all(&accepting, move |client| drop(forward(&client, port))));
        Ok(PortAlias { listener })
    }
}

impl Drop for PortAlias {
    fn drop(&mut self) {
        // This makes `accept` fail, which ends its thread.
        let _ = rustix::net::shutdown(&self.listener, rustix::net::Shutdown::Both);
    }
}

/// As in Toxiproxy, the client sees a close if the server refuses or resets the connection.
fn forward(client: &TcpStream, port: u16) -> io::Result<()> {
    join(client, &TcpStream::connect((client.local_addr()?.ip(), port))?)
}
