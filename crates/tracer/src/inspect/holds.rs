//! The holds in force: at which functions and system calls they wait for threads, and which of those
//! calls they hold.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use base::{Rng, Seed, Time};
use fault::Hold;

use super::sqlite_locks;
use super::symbols::Module;
use crate::arch::{Request, nr};
use crate::data::HoldStats;
use crate::ids::NodeIndex;

/// Longer holds are cut to this, so that sums do not overflow.
const MAX_HOLD_NS: u128 = i64::MAX as u128 / 4;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct FunctionId {
    pub module: usize,
    /// Its index in the module.
    pub function: usize,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum HoldPoint {
    Function(FunctionId),
    /// One of the names in [`CALL_GROUPS`].
    Call(&'static str),
}

pub(super) const LOCK: &str = "syscall:lock";
pub(super) const WAKE: &str = "syscall:wake";

const CALL_GROUPS: [(&str, &[i64]); 10] = [
    // No number of a call shows these two.
    (sqlite_locks::WRITE, &[]),
    (sqlite_locks::END, &[]),
    (LOCK, &[nr::SYS_flock, nr::SYS_fcntl, nr::SYS_semop, nr::SYS_semtimedop]),
    (WAKE, &[nr::SYS_futex, nr::SYS_kill]),
    ("syscall:rename", &[nr::SYS_rename, nr::SYS_renameat, nr::SYS_renameat2, nr::SYS_link, nr::SYS_linkat]),
    ("syscall:unlink", &[nr::SYS_unlink, nr::SYS_unlinkat, nr::SYS_rmdir]),
    ("syscall:open", &[nr::SYS_open, nr::SYS_openat, nr::SYS_creat, nr::SYS_mkdir, nr::SYS_mkdirat]),
    ("syscall:read", &[nr::SYS_read, nr::SYS_pread64]),
    ("syscall:write", &[nr::SYS_write, nr::SYS_pwrite64, nr::SYS_ftruncate]),
    ("syscall:send", &[nr::SYS_sendto, nr::SYS_sendmsg]),
];

/// The name under which a system call can be held.
pub(crate) fn call_group(Request { number, args }: Request) -> Option<&'static str> {
    let command = args[1] as i32;
    let is_wait = matches!(command & libc::FUTEX_CMD_MASK, libc::FUTEX_WAIT | libc::FUTEX_WAIT_BITSET);
    match number {
        nr::SYS_fcntl if command == libc::F_GETFL => None,
        nr::SYS_futex if is_wait => None,
        _ => CALL_GROUPS.iter().find(|(_, calls)| calls.contains(&number)).map(|(name, _)| *name),
    }
}

/// Where the draws of a hold come from.
#[derive(Clone, Copy)]
pub(crate) enum HoldDraws {
    /// One after another.
    InSequence(Seed),
    /// From the name and the number of each call. Holding fewer calls then leaves the others as they were.
    ByCall(Seed),
}

/// By the id of the fault and the node.
#[derive(Default)]
pub(super) struct ActiveHolds(BTreeMap<(u32, NodeIndex), ActiveHold>);

pub(super) struct ActiveHold {
    pub options: Hold,
    pub rng: Rng,
    draws: HoldDraws,
    /// The name by which the options chose each point.
    names: BTreeMap<HoldPoint, String>,
    stats: HoldStats,
    /// When the thread that it has held last goes on.
    held_until: Time,
    /// The calls so far, of each point that is below `options.limit`.
    points: BTreeMap<HoldPoint, u64>,
    /// The modules that have been searched for its names.
    searched: BTreeSet<usize>,
}

impl ActiveHolds {
    pub fn begin(&mut self, id: u32, node: NodeIndex, options: &Hold, draws: HoldDraws) {
        let (HoldDraws::InSequence(seed) | HoldDraws::ByCall(seed)) = draws;
        log::debug!("{node}: hold {id} begins at {} functions", options.functions.len());
        let mut stats = HoldStats::default();
        let mut names = BTreeMap::new();
        for name in &options.functions {
            match CALL_GROUPS.iter().find(|(group, _)| group == name) {
                Some((group, _)) => _ = names.insert(HoldPoint::Call(group), name.clone()),
                None => stats.unknown.push(name.clone()),
            }
        }
        self.0.insert(
            (id, node),
            ActiveHold {
                options: options.clone(),
                rng: seed.rng(),
                draws,
                stats,
                held_until: Time::ZERO,
                points: names.keys().map(|point| (*point, 0)).collect(),
                names,
                searched: BTreeSet::new(),
            },
        );
    }

    pub fn end(&mut self, id: u32, node: NodeIndex) -> HoldStats {
        let stats = self.0.remove(&(id, node)).map(|hold| hold.stats).unwrap_or_default();
        log::debug!("{node}: hold {id} ends, and has held {} of {} calls", stats.held, stats.calls);
        stats
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The latest hold at a point, with the id of its fault.
    pub fn at(&mut self, node: NodeIndex, point: HoldPoint) -> Option<(u32, &mut ActiveHold)> {
        let ((id, _), hold) =
            self.0.iter_mut().rfind(|((_, on), hold)| *on == node && hold.points.contains_key(&point))?;
        Some((*id, hold))
    }

    pub fn count_held(&mut self, id: u32, node: NodeIndex, now: Time, span: i64) {
        if let Some(hold) = self.0.get_mut(&(id, node)) {
            hold.stats.held += 1;
            hold.held_until = Time(now.0 + span as u64);
            hold.stats.held_for = hold.stats.held_for.saturating_add(Duration::from_nanos(span as u64));
            if hold.stats.held_for >= hold.options.total {
                hold.points.clear();
            }
        }
    }

    /// The indices of a module's functions that need breakpoints.
    pub fn functions_in(&mut self, node: NodeIndex, index: usize, module: &Module) -> Vec<usize> {
        let mut functions = Vec::new();
        for hold in self.on(node) {
            hold.search(index, module);
            functions.extend(hold.points.keys().filter_map(|point| match point {
                HoldPoint::Function(id) if id.module == index => Some(id.function),
                _ => None,
            }));
        }
        functions
    }

    fn on(&mut self, node: NodeIndex) -> impl Iterator<Item = &mut ActiveHold> {
        self.0.iter_mut().filter(move |((_, held), _)| *held == node).map(|(_, hold)| hold)
    }
}

impl ActiveHold {
    /// Counts a call, and draws for how many nanoseconds it is held, if at all.
    pub fn draw_span(&mut self, point: HoldPoint, now: Time) -> Option<i64> {
        self.stats.calls += 1;
        if self.options.is_alone && now < self.held_until {
            return None;
        }
        let calls = self.points.entry(point).or_default();
        *calls += 1;
        let number = *calls;
        if number >= self.options.limit {
            self.points.remove(&point);
        }
        if let (HoldDraws::ByCall(seed), Some(name)) = (self.draws, self.names.get(&point)) {
            self.rng = seed.derive(name).nth(number).rng();
        }
        if number <= self.options.skip || !self.rng.chance(self.options.share) {
            return None;
        }
        let span = self.rng.duration(self.options.span.min..=self.options.span.max);
        Some(span.as_nanos().min(MAX_HOLD_NS) as i64)
    }

    /// Draws how many instructions a thread runs before it waits. Small numbers are likelier.
    pub fn draw_steps(&mut self) -> u64 {
        if self.options.steps == 0 {
            return 0;
        }
        let most = self.options.steps >> self.rng.below(3);
        self.rng.within(0..=u64::from(most))
    }

    fn search(&mut self, index: usize, module: &Module) {
        if !self.searched.insert(index) || self.stats.held_for >= self.options.total {
            return;
        }
        // Looking for the name of a system call would demangle every symbol.
        let is_function = |name: &&String| CALL_GROUPS.iter().all(|(group, _)| *group != name.as_str());
        for name in self.options.functions.iter().filter(is_function) {
            for function in module.named(name) {
                self.stats.unknown.retain(|unknown| unknown != name);
                let point = HoldPoint::Function(FunctionId { module: index, function });
                self.points.insert(point, 0);
                self.names.insert(point, name.clone());
            }
        }
    }
}
