//! The trait that all hashing schemes implement.

use crate::hashing::member::Member;

/// Assigns keys to members.
pub trait Placement: Send + Sync {
    /// The members, in no particular order.
    fn members(&self) -> Vec<Member>;

    /// A member joins. One that is there already gets the new weight.
    fn join(&mut self, member: Member);

    /// A member leaves, if it was there.
    fn leave(&mut self, id: u64);

    /// The owner of `key`; `None` if the group is empty.
    fn owner(&self, key: u64) -> Option<u64> {
        self.first(key, &mut |_| true)
    }

    /// The first member in the key's preference order that `accepts`. Each member is offered once,
    /// the owner first. This finds a healthy member, one with room, or the replicas.
    fn first(&self, key: u64, accepts: &mut dyn FnMut(u64) -> bool) -> Option<u64>;

    /// The first `count` members in the key's preference order: its owner, then the fallbacks or
    /// replicas.
    fn owners(&self, key: u64, count: usize) -> Vec<u64> {
        let mut owners = Vec::with_capacity(count);
        if count > 0 {
            self.first(key, &mut |id| {
                owners.push(id);
                owners.len() == count
            });
        }
        owners
    }

    /// Assigns these keys in order: each to its owner, unless the scheme bounds the load.
    ///
    /// Without a member the list is empty.
    fn place(&self, keys: &[u64]) -> Vec<u64> {
        keys.iter().filter_map(|key| self.owner(*key)).collect()
    }

    /// The size of the lookup structure, in bytes.
    fn memory(&self) -> usize;
}

/// The first of the candidates that `accepts` takes. Each member is offered once, and the search
/// ends when all `members` have refused.
pub(crate) fn first_accepted(
    candidates: impl Iterator<Item = u64>,
    members: usize,
    accepts: &mut dyn FnMut(u64) -> bool,
) -> Option<u64> {
    let mut refused = Vec::new();
    for id in candidates {
        if !refused.contains(&id) {
            if accepts(id) {
                return Some(id);
            }
            refused.push(id);
        }
        if refused.len() == members {
            break;
        }
    }
    None
}
