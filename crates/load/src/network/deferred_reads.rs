//! Decides whether responses may stay unread for a moment, so that the engine need not wake up for
//! each one.

use std::io;
use std::time::Duration;

use base::{NodeId, Time};
use proto::client::Effect;

use super::{Network, Timer};
use crate::connection::ConnectionState;
use crate::transport::Transport;

/// After a response that led to another request, responses are read immediately for this long. The
/// client may be following a redirect or running a multi-step operation.
const EAGER_READ_PERIOD: Duration = Duration::from_secs(1);

impl<W: Transport> Network<W> {
    /// Turns receive timestamps on or off.
    pub(crate) fn set_timestamps(&mut self, wanted: bool) {
        self.wants_timestamps = wanted;
        self.is_timestamped = false;
        for link in &self.connections {
            if let ConnectionState::Connecting(end) | ConnectionState::Up(end) = &link.state {
                self.transport.note_arrivals(end, wanted);
            }
        }
    }

    /// Whether responses can safely be read a little later: they are timestamped, no client seems
    /// likely to follow up on them, and no connection is being made.
    pub(crate) fn can_leave_unread(&self, now: Time) -> bool {
        self.is_timestamped && now >= self.eager_until && !self.timers.any_from(Timer::Connect(0))
    }

    /// Reads responses immediately for the next `EAGER_READ_PERIOD`.
    pub(crate) fn read_eagerly(&mut self) {
        self.eager_until = self.transport.now() + EAGER_READ_PERIOD;
    }

    /// Performs the effects of a client that has just received data from `node`, or lost it. The
    /// operations that end are credited to that node.
    pub(super) fn perform_effects_after_read(&mut self, group: u32, node: NodeId, now: Time) -> io::Result<()> {
        let has_more =
            |effect: &Effect| matches!(effect, Effect::Write { .. } | Effect::SetTimer(..) | Effect::Progress(_));
        if self.effects.effects.iter().any(has_more) {
            self.read_eagerly();
        }
        let before = self.completed.len();
        let endpoint = self.endpoint(node);
        let connected = self.ready_since(group, node);
        self.perform_effects(group, now)?;
        for completion in &mut self.completed[before..] {
            completion.node.get_or_insert(endpoint);
            completion.connected = connected;
        }
        Ok(())
    }
}
