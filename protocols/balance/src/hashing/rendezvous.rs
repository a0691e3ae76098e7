//! Rendezvous hashing (Thaler & Ravishankar 1998): each member gets a score for the key, and the
//! highest score owns it.

use base::mix;

use crate::hashing::bugs::PlantedBug;
use crate::hashing::member::Member;
use crate::hashing::placement::Placement;
use crate::hashing::scheme::Settings;

/// The members. A member of weight three gets the best of three scores.
#[derive(Clone, Debug)]
pub struct Rendezvous {
    settings: Settings,
    members: Vec<Member>,
}

impl Rendezvous {
    /// A group with these members.
    pub fn new(settings: Settings, members: &[Member]) -> Self {
        let mut rendezvous = Rendezvous { settings, members: Vec::new() };
        members.iter().for_each(|member| rendezvous.join(*member));
        rendezvous
    }

    #[inline]
    fn score(&self, member: &Member, key: u64) -> u64 {
        let own = mix(key, member.id);
        let more = (1..u64::from(member.weight)).map(|nth| mix(own, nth)).max().unwrap_or(0);
        self.settings.truncate(own.max(more))
    }

    /// The highest score below `limit`. The id breaks ties, because the order of members is
    /// arbitrary.
    #[inline]
    fn highest(&self, key: u64, limit: Option<(u64, u64)>) -> Option<(u64, u64)> {
        let mut highest = None;
        for member in &self.members {
            let candidate = (self.score(member, key), member.id);
            let wins = match highest {
                Some((best_score, _)) if self.settings.has(PlantedBug::TiesByOrder) => candidate.0 > best_score,
                Some(highest) => candidate > highest,
                None => true,
            };
            if wins && limit.is_none_or(|limit| candidate < limit) {
                highest = Some(candidate);
            }
        }
        highest
    }
}

impl Placement for Rendezvous {
    fn members(&self) -> Vec<Member> {
        self.members.clone()
    }

    fn join(&mut self, member: Member) {
        self.leave(member.id);
        self.members.push(Member { weight: member.effective_weight(), ..member });
    }

    fn leave(&mut self, id: u64) {
        self.members.retain(|member| member.id != id);
    }

    #[inline]
    fn owner(&self, key: u64) -> Option<u64> {
        self.highest(key, None).map(|(_, id)| id)
    }

    fn first(&self, key: u64, accepts: &mut dyn FnMut(u64) -> bool) -> Option<u64> {
        let mut next = self.highest(key, None);
        while let Some((_, id)) = next {
            if accepts(id) {
                return Some(id);
            }
            next = self.highest(key, next);
        }
        None
    }

    fn memory(&self) -> usize {
        size_of_val(self.members.as_slice())
    }
}
