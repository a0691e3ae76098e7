//! Replays of what one process can have seen: each shows it the operations of others as late as it
//! can, behind everything that they need.

use super::causes::Causes;

/// Operations reached in all replays of an order.
const MOST: usize = 1_000_000_000;

/// Something that operations are shown to.
pub(super) trait Viewer {
    /// Adds what has to be shown before an operation.
    fn before(&self, op: u32, needed: &mut Vec<u32>);

    /// The next operation; `false`: that cannot be.
    fn show(&mut self, op: u32) -> bool;
}

/// What has been shown in the replay at hand.
pub(super) struct Walk {
    /// The number of the replay, from 1.
    pub replay: u32,
    /// By operation, twice the last replay in which it was shown; one less if it waited for others.
    state: Vec<u32>,
    waiting: Vec<u32>,
    left: usize,
}

impl Walk {
    pub fn new(causes: &Causes) -> Walk {
        Walk { replay: 0, state: vec![0; causes.key.len()], waiting: Vec::new(), left: MOST }
    }

    /// Whether too much has been reached.
    pub fn is_too_long(&self) -> bool {
        self.left == 0
    }

    /// Whatever else would be shown is too much.
    pub fn give_up(&mut self) {
        self.left = 0;
    }

    /// Another replay begins. Nothing has been shown.
    pub fn begin(&mut self) {
        self.replay += 1;
    }

    /// Shows an operation behind everything that it needs. False: that cannot be, or takes too
    /// long.
    pub fn to(&mut self, op: u32, viewer: &mut impl Viewer) -> bool {
        let (open, shown) = (self.replay * 2 - 1, self.replay * 2);
        self.waiting.clear();
        self.waiting.push(op);
        while let Some(&op) = self.waiting.last() {
            if self.state[op as usize] == shown {
                self.waiting.pop();
                continue;
            }
            self.state[op as usize] = open;
            let length = self.waiting.len();
            viewer.before(op, &mut self.waiting);
            let mut left = length;
            for at in length..self.waiting.len() {
                let before = self.waiting[at];
                match self.state[before as usize] {
                    // It waits for this one.
                    state if state == open => return false,
                    state if state == shown => {}
                    _ => {
                        self.waiting[left] = before;
                        left += 1;
                    }
                }
            }
            self.waiting.truncate(left);
            if left == length {
                self.state[op as usize] = shown;
                self.left = self.left.saturating_sub(1);
                if self.left == 0 || !viewer.show(op) {
                    return false;
                }
            }
        }
        true
    }
}
