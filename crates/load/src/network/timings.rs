//! Times the handshakes of connections, and counts reconnects.

use base::{NodeId, Time};
use history::Incident;

use super::Network;
use crate::connection::ConnectionState;
use crate::transport::Transport;

impl<W: Transport> Network<W> {
    /// A connection has come up.
    pub(super) fn time_connect(&mut self, connection: u32) {
        let now = self.transport.now();
        let link = &mut self.connections[connection as usize];
        self.stats.connect.record(now.since(std::mem::replace(&mut link.since, now)).as_nanos() as u64);
        link.is_handshaking = matches!(&link.state, ConnectionState::Up(end) if self.transport.is_handshaking(end));
        if std::mem::take(&mut link.was_lost) {
            self.stats.count(Incident::Reconnect, String::new);
        }
    }

    /// A connection has been read during its TLS handshake.
    pub(super) fn time_handshake(&mut self, connection: u32) {
        let now = self.transport.now();
        let link = &mut self.connections[connection as usize];
        if matches!(&link.state, ConnectionState::Up(end) if !self.transport.is_handshaking(end)) {
            self.stats.tls.record(now.since(std::mem::replace(&mut link.since, now)).as_nanos() as u64);
            link.is_handshaking = false;
        }
    }

    /// Since when requests can leave on this connection.
    pub(super) fn ready_since(&self, group: u32, node: NodeId) -> Time {
        self.connections[self.connection(group, node) as usize].since
    }
}
