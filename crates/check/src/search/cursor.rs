//! A cursor that moves the search space forwards and backwards over the returns of a history.

use super::depth_first::Events;
use super::space::Space;

/// The space and its position. A level is the index of a return.
pub(super) struct Cursor<'s, 'a> {
    pub(super) space: &'s mut Space<'a>,
    pub(super) events: &'s Events,
    pub(super) level: usize,
    /// The slots of the operations that returned, from level `start` on.
    slots: Vec<u8>,
    start: usize,
    /// The highest level so far.
    pub(super) reached: usize,
    /// More operations were open at once than there are slots.
    pub(super) overfull: bool,
}

impl<'s, 'a> Cursor<'s, 'a> {
    /// The space must be at `level`.
    pub(super) fn new(space: &'s mut Space<'a>, events: &'s Events, level: usize) -> Self {
        Cursor { space, events, level, slots: Vec::new(), start: level, reached: level, overfull: false }
    }

    /// Moves the space to a level.
    pub(super) fn seek(&mut self, level: usize) {
        while self.level < level {
            let Some((_, operation)) = self.events.returned(self.level) else { return };
            let slot = self.space.close(operation);
            let at = self.level - self.start;
            self.slots.truncate(at);
            self.slots.push(slot);
            self.level += 1;
            self.overfull |= self.events.enter(self.space, self.level).is_err();
        }
        while self.level > level {
            self.events.leave(self.space, self.level);
            self.level -= 1;
            if let Some((_, operation)) = self.events.returned(self.level) {
                self.space.reopen(operation, self.slots[self.level - self.start]);
            }
        }
        self.reached = self.reached.max(level);
    }
}
