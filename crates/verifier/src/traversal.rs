//! A lazy depth-first traversal for replaying one process's view: another process's operation is
//! applied as late as possible, after all its dependencies.

use super::causes::CausalOrder;

/// The maximum number of operations visited in all replays of an order.
const MAX_VISITS: usize = 1_000_000_000;

/// Receives the operations of a traversal.
pub(super) trait Visitor {
    /// Adds the dependencies of `op` to `needed`.
    fn dependencies(&self, op: u32, needed: &mut Vec<u32>);

    /// Applies the next operation; false if that is impossible.
    fn apply(&mut self, op: u32) -> bool;
}

/// Which operations the current replay has applied.
pub(super) struct Traversal {
    /// The number of the replay, from 1.
    pub replay: u32,
    /// Per operation: `2 r` if replay `r` applied it; `2 r - 1` while it waits for dependencies.
    state: Vec<u32>,
    stack: Vec<u32>,
    visits_left: usize,
}

impl Traversal {
    pub fn new(causes: &CausalOrder) -> Traversal {
        Traversal { replay: 0, state: vec![0; causes.key.len()], stack: Vec::new(), visits_left: MAX_VISITS }
    }

    /// Whether the budget is spent.
    pub fn is_too_long(&self) -> bool {
        self.visits_left == 0
    }

    /// Spends the rest of the budget.
    pub fn give_up(&mut self) {
        self.visits_left = 0;
    }

    /// Starts a new replay, with nothing applied.
    pub fn begin(&mut self) {
        self.replay += 1;
    }

    /// Applies `op` after its dependencies. False: that is impossible, or takes too long.
    pub fn visit(&mut self, op: u32, visitor: &mut impl Visitor) -> bool {
        let waiting = self.replay * 2 - 1;
        let applied = self.replay * 2;
        self.stack.clear();
        self.stack.push(op);
        while let Some(&op) = self.stack.last() {
            if self.state[op as usize] == applied {
                self.stack.pop();
                continue;
            }
            self.state[op as usize] = waiting;
            let length = self.stack.len();
            visitor.dependencies(op, &mut self.stack);
            let mut kept_len = length;
            for at in length..self.stack.len() {
                let dependency = self.stack[at];
                match self.state[dependency as usize] {
                    // A dependency cycle.
                    state if state == waiting => return false,
                    state if state == applied => {}
                    _ => {
                        self.stack[kept_len] = dependency;
                        kept_len += 1;
                    }
                }
            }
            self.stack.truncate(kept_len);
            if kept_len == length {
                self.state[op as usize] = applied;
                self.visits_left = self.visits_left.saturating_sub(1);
                if self.visits_left == 0 || !visitor.apply(op) {
                    return false;
                }
            }
        }
        true
    }
}
