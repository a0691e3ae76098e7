//! A further port that leads to a server. It is forwarded inside the server's own network, where no
//! fault is in the way. So a fault on one of the two ports spares the connections of the other.

use std::io;
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};

use rustix::io::Errno;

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
        base::thread::spawn(move || accept_all(&accepting, port));
        Ok(PortAlias { listener })
    }
}

impl Drop for PortAlias {
    fn drop(&mut self) {
        // This makes `accept` fail, which ends its thread.
        let _ = rustix::net::shutdown(&self.listener, rustix::net::Shutdown::Both);
    }
}

fn accept_all(listener: &TcpListener, port: u16) {
    for client in listener.incoming() {
        match client {
            Ok(client) => drop(base::thread::spawn(move || forward(&client, port))),
            Err(error) if Errno::from_io_error(&error) == Some(Errno::INVAL) => return,
            // Other connections may soon give their descriptors back.
            Err(_) => std::thread::sleep(std::time::Duration::from_millis(10)),
        }
    }
}

/// As in Toxiproxy, the client sees a close if the server refuses or resets the connection.
fn forward(client: &TcpStream, port: u16) -> io::Result<()> {
    let server = TcpStream::connect((client.local_addr()?.ip(), port))?;
    client.set_nodelay(true)?;
    server.set_nodelay(true)?;
    base::thread::scope(|scope| {
        scope.spawn(|| copy(client, &server, Shutdown::Write));
        copy(&server, client, Shutdown::Both);
    });
    Ok(())
}

fn copy(mut from: &TcpStream, mut to: &TcpStream, at_end: Shutdown) {
    let how = if io::copy(&mut from, &mut to).is_ok() { at_end } else { Shutdown::Both };
    let _ = to.shutdown(how);
}
