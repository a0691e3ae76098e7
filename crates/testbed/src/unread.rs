//! Counts the connections on which a server has not read what it was sent.

use std::collections::BTreeSet;
use std::fs;

const ESTABLISHED: &str = "01";
const LISTENING: &str = "0A";
/// The state of a UDP socket without a peer.
const UNCONNECTED: &str = "07";

/// A line of `/proc/net/tcp`.
pub struct SocketRow<'a> {
    port: u16,
    is_local: bool,
    state: &'a str,
    has_data: bool,
}

/// In the network of a process: on these ports, or else from other hosts to any listening port.
/// Connections that it has not accepted count too. It takes milliseconds.
pub fn unread_connections(pid: u32, ports: Option<&[u16]>) -> u32 {
    let read = |file: &str| fs::read_to_string(format!("/proc/{pid}/net/{file}")).unwrap_or_default();
    // For each table, the kernel walks through the slots for all connections of the machine.
    let tables = [("sockstat", "TCP: inuse 0", "tcp"), ("sockstat6", "TCP6: inuse 0", "tcp6")];
    let in_use = tables.into_iter().filter(|(counts, none, _)| !read(counts).contains(none));
    in_use.map(|(.., table)| count_unread(&read(table), ports)).sum()
}

fn count_unread(table: &str, ports: Option<&[u16]>) -> u32 {
    let rows = Vec::from_iter(table.lines().filter_map(SocketRow::parse));
    let listening = BTreeSet::from_iter(rows.iter().filter(|row| row.state == LISTENING).map(|row| row.port));
    let is_served = |row: &SocketRow<'_>| match ports {
        Some(ports) => ports.contains(&row.port),
        None => listening.contains(&row.port) && !row.is_local,
    };
    rows.iter().filter(|row| row.state == ESTABLISHED && row.has_data && is_served(row)).count() as u32
}

impl SocketRow<'_> {
    /// `None` if the line describes no socket.
    pub fn parse(line: &str) -> Option<SocketRow<'_>> {
        let mut fields = line.split_ascii_whitespace().skip(1);
        let (address, port) = fields.next()?.split_once(':')?;
        let is_local = fields.next()?.starts_with(address);
        let state = fields.next()?;
        let has_data = !fields.next()?.ends_with(":00000000");
        Some(SocketRow { port: u16::from_str_radix(port, 16).ok()?, is_local, state, has_data })
    }

    /// Its port, if it waits for clients.
    pub(crate) fn waiting_port(&self) -> Option<u16> {
        [LISTENING, UNCONNECTED].contains(&self.state).then_some(self.port)
    }
}

#[cfg(test)]
mod tests {
    use std::io::{Read, Write};
    use std::net::{TcpListener, TcpStream};

    use super::*;

    #[test]
    fn a_request_is_unread_before_and_after_its_connection_is_accepted() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        // The table is no snapshot, so a reading can miss a row while others come and go.
        let shows = |count| (0..100).any(|_| unread_connections(std::process::id(), Some(&[address.port()])) == count);
        let mut client = TcpStream::connect(address).unwrap();
        client.write_all(b"?").unwrap();
        assert!(shows(1));
        let (mut server, _) = listener.accept().unwrap();
        assert!(shows(1));
        server.read_exact(&mut [0]).unwrap();
        assert!(shows(0));
    }
}
