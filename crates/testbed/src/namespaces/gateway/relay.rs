//! Serves a socket of the run's network on threads that have the network of the machine.

use std::collections::BTreeMap;
use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener, TcpStream, ToSocketAddrs as _, UdpSocket};
use std::os::fd::OwnedFd;
use std::sync::{Arc, Weak};
use std::time::Duration;

use rustix::net::Shutdown;

use crate::connections::{accept_all, join};

const MAX_DATAGRAM_BYTES: usize = 1 << 16;
/// How long a sender's replies are waited for.
const UDP_IDLE_TIMEOUT: Duration = Duration::from_secs(10);

/// A host and its port.
type Target = (String, u16);

/// It serves until it is dropped.
pub(super) struct Relay(OwnedFd);

impl Relay {
    /// Calls `serve` on a thread for each connection.
    pub fn for_connections(
        listener: TcpListener,
        serve: impl Fn(TcpStream) + Send + Sync + 'static,
    ) -> io::Result<Relay> {
        let relay = Relay(listener.try_clone()?.into());
        base::thread::Builder::named("relay").spawn(move || accept_all(&listener, serve))?;
        Ok(relay)
    }

    /// Calls `serve` for each datagram, with its sender.
    pub fn for_datagrams(
        socket: UdpSocket,
        mut serve: impl FnMut(&Arc<UdpSocket>, &[u8], SocketAddr) + Send + 'static,
    ) -> io::Result<Relay> {
        let relay = Relay(socket.try_clone()?.into());
        let socket = Arc::new(socket);
        base::thread::Builder::named("relay").spawn(move || {
            let mut buffer = vec![0; MAX_DATAGRAM_BYTES];
            // A socket that was shut down returns no sender.
            while let Ok((length, _, Some(sender))) =
                rustix::net::recvfrom(&*socket, &mut buffer[..], rustix::net::RecvFlags::empty())
            {
                sender.try_into().into_iter().for_each(|sender| serve(&socket, &buffer[..length], sender));
            }
        })?;
        Ok(relay)
    }

    /// The client sees a close if the target refuses the connection.
    pub fn connections_to(listener: TcpListener, target: Target) -> io::Result<Relay> {
        Relay::for_connections(listener, move |client| {
            let _ = TcpStream::connect(&target).and_then(|server| join(&client, &server));
        })
    }

    /// Each sender gets a socket of its own, so that it gets its replies.
    pub fn datagrams_to(socket: UdpSocket, target: Target) -> io::Result<Relay> {
        let mut upstreams: BTreeMap<SocketAddr, Weak<UdpSocket>> = BTreeMap::new();
        Relay::for_datagrams(socket, move |socket, datagram, sender| {
            let known = upstreams.get(&sender).and_then(Weak::upgrade);
            let Some(upstream) = known.or_else(|| open_upstream(&target, socket, sender).ok()) else { return };
            upstreams.insert(sender, Arc::downgrade(&upstream));
            let _ = upstream.send(datagram);
        })
    }
}

impl Drop for Relay {
    fn drop(&mut self) {
        // This wakes its thread, which then ends.
        let _ = rustix::net::shutdown(&self.0, Shutdown::Both);
    }
}

/// A thread holds the socket, and passes its replies on until there are none for a while.
fn open_upstream(target: &Target, socket: &Arc<UdpSocket>, sender: SocketAddr) -> io::Result<Arc<UdpSocket>> {
    let address = target.to_socket_addrs()?.min_by_key(SocketAddr::is_ipv6).ok_or(io::ErrorKind::NotFound)?;
    let any: SocketAddr =
        if address.is_ipv4() { (Ipv4Addr::UNSPECIFIED, 0).into() } else { (Ipv6Addr::UNSPECIFIED, 0).into() };
    let upstream = Arc::new(UdpSocket::bind(any)?);
    upstream.connect(address)?;
    upstream.set_read_timeout(Some(UDP_IDLE_TIMEOUT))?;
    let replies = Arc::clone(&upstream);
    let socket = Arc::clone(socket);
    base::thread::Builder::named("relay").spawn(move || {
        let mut buffer = vec![0; MAX_DATAGRAM_BYTES];
        while let Ok(length) = replies.recv(&mut buffer) {
            let _ = socket.send_to(&buffer[..length], sender);
        }
    })?;
    Ok(upstream)
}
