//! What moves cost, and so how many share a run.

use std::time::Duration;

use crate::coverage::costs::RUN_COST;
use crate::trial::Trial;

/// The moves of a run should cost this many times its start and its end.
const MOVE_FACTOR: u64 = 5;
/// A longer run keeps its settings for too long, and is slow to minimise.
const MAX_MOVES: u64 = 24;
const MIN_MOVES: u64 = 8;

/// Sums over the trials with moves.
#[derive(Default)]
pub(crate) struct MoveCosts {
    pub runs: u64,
    /// Whether all waits of any move have ended before their limits.
    pub has_move_without_timeout: bool,
    begun: u64,
    calls_in_moves: u64,
    other_calls: u64,
    seconds: f64,
}

impl MoveCosts {
    pub(crate) fn add(&mut self, trial: &Trial) {
        if !trial.case.has_moves() {
            return;
        }
        let until_load_end = trial.cost.calls_until_load_end.unwrap_or(trial.calls);
        let in_moves = until_load_end.saturating_sub(trial.cost.calls_before_load);
        self.runs += 1;
        self.has_move_without_timeout |= trial.moves.iter().any(|it| it.timeouts.is_empty());
        self.begun += trial.moves.len() as u64;
        self.calls_in_moves += in_moves;
        self.other_calls += RUN_COST as u64 + trial.calls.saturating_sub(in_moves);
        self.seconds += trial.seconds;
    }

    /// The wall clock only keeps a run from outlasting the search.
    pub(crate) fn moves_per_run(&self, time_left: Duration) -> u64 {
        let wanted = (MOVE_FACTOR * self.other_calls * self.begun).checked_div(self.runs * self.calls_in_moves);
        let wanted = wanted.unwrap_or(0).clamp(MIN_MOVES, MAX_MOVES);
        if self.begun == 0 {
            return wanted;
        }
        let fitting = time_left.as_secs_f64() * self.begun as f64 / self.seconds;
        wanted.min(fitting as u64).max(1)
    }
}
