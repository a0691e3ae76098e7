//! Accepts TCP connections and joins them, with a thread for each.

use std::io;
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::Arc;
use std::time::Duration;

use rustix::io::Errno;

/// Calls `serve` on a thread for each connection. Returns when the listener is shut down.
pub(crate) fn accept_all(listener: &TcpListener, serve: impl Fn(TcpStream) + Send + Sync + 'static) {
    let serve = Arc::new(serve);
    for client in listener.incoming() {
        let serve = Arc::clone(&serve);
        match client {
            Ok(client) => drop(base::thread::spawn(move || serve(client))),
            Err(error) if Errno::from_io_error(&error) == Some(Errno::INVAL) => return,
            // Other connections may soon give their descriptors back.
            Err(_) => std::thread::sleep(Duration::from_millis(10)),
        }
    }
}

/// Copies in both directions until the server closes the connection.
pub(crate) fn join(client: &TcpStream, server: &TcpStream) -> io::Result<()> {
    client.set_nodelay(true)?;
    server.set_nodelay(true)?;
    base::thread::scope(|scope| {
        scope.spawn(|| copy(client, server, Shutdown::Write));
        copy(server, client, Shutdown::Both);
    });
    Ok(())
}

fn copy(mut from: &TcpStream, mut to: &TcpStream, at_end: Shutdown) {
    let how = if io::copy(&mut from, &mut to).is_ok() { at_end } else { Shutdown::Both };
    let _ = to.shutdown(how);
}
