//! Generates transaction histories that satisfy snapshot isolation but are not serializable.

use base::{Rng, Seed, Time};
use history::Outcome;
use history::txn::{Builder, Transactions};

/// Transactions of a store with snapshot isolation: four micro-operations each, half of them reads,
/// twenty processes. They are not serializable.
#[derive(Clone, Copy, Debug)]
pub struct Snapshots {
    /// Transactions.
    pub transactions: u64,
    /// Keys in use at a time.
    pub keys: u64,
    /// Lists, each retired after 32 appends; or registers, each read before it is written.
    pub lists: bool,
    /// The maximum age of a snapshot, in commits.
    pub stale: u64,
    /// With 1, all reads use the snapshot. With n, only every n-th key does, and the others are
    /// read at their latest version, which breaks snapshot isolation.
    pub torn: u64,
}

impl Snapshots {
    /// 200 000 list-append transactions on a hundred live keys.
    pub const LISTS: Snapshots = Snapshots { transactions: 200_000, keys: 100, lists: true, stale: 8, torn: 1 };
    /// 200 000 transactions that update a thousand registers.
    pub const REGISTERS: Snapshots = Snapshots { transactions: 200_000, keys: 1000, lists: false, stale: 8, torn: 1 };

    /// Commits are sequential. Each transaction reads what was committed before its snapshot, which
    /// is taken inside its interval.
    pub fn history(self) -> Transactions {
        let mut rng = Rng::new(Seed(1).derive("snapshots"));
        let mut builder = Builder::new(true);
        let mut live: Vec<LiveKey> = (0..self.keys).map(|key| LiveKey::new(builder.key(&key.to_string()))).collect();
        let mut next = self.keys;
        for at in 0..self.transactions {
            let instant = at * 100 + 10_000;
            let plan: Vec<(usize, bool)> = (0..4).map(|_| (rng.below(self.keys) as usize, rng.chance(0.5))).collect();
            let latest =
                plan.iter().filter(|(_, write)| *write).map(|(slot, _)| live[*slot].newest()).max().unwrap_or(0);
            let snapshot = at.saturating_sub(rng.below(self.stale + 1)).max(latest);
            builder.begin((at % 20) as u32, snapshot * 100 + 10_000 - 1 - rng.below(90), Time(instant));
            for (index, (slot, write)) in plan.iter().enumerate() {
                let torn = !(*slot as u64 + 1).is_multiple_of(self.torn);
                let until = if torn { at } else { snapshot };
                if !self.lists || !write {
                    self.read(&mut builder, &live[*slot], (at, until));
                }
                if *write {
                    let version = builder.fresh(live[*slot].key, (at * 4) as i64 + index as i64);
                    if self.lists {
                        builder.append(version)
                    } else {
                        builder.write(version)
                    }
                    live[*slot].versions.push((at, version));
                }
            }
            builder.end(instant + rng.below(90), Time(instant + 900), Outcome::Ok);
            for slot in live.iter_mut().filter(|slot| slot.versions.len() >= 32) {
                if self.lists {
                    *slot = LiveKey::new(builder.key(&next.to_string()));
                    next += 1;
                } else {
                    slot.versions.drain(..16);
                }
            }
        }
        builder.finish().expect("below the limits")
    }

    /// Reads the versions committed before the snapshot, and the transaction's own.
    fn read(self, builder: &mut Builder, live: &LiveKey, (own, snapshot): (u64, u64)) {
        let seen = live.versions.iter().filter(|(at, _)| *at < snapshot || *at == own);
        let versions: Vec<u32> = seen.map(|(_, version)| *version).collect();
        if self.lists {
            builder.read_list(live.key, &versions)
        } else {
            builder.read(live.key, versions.last().copied())
        }
    }
}

/// A key and its versions, each with the number of its commit.
struct LiveKey {
    key: u32,
    versions: Vec<(u64, u32)>,
}

impl LiveKey {
    fn new(key: u32) -> LiveKey {
        LiveKey { key, versions: Vec::new() }
    }

    /// The number of commits up to the key's last write.
    fn newest(&self) -> u64 {
        self.versions.last().map_or(0, |(at, _)| at + 1)
    }
}
