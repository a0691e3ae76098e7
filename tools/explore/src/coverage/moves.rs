//! What moves cost and how often they fail, and so how many share a run.

use std::time::Duration;

use crate::coverage::costs::RUN_COST;
use crate::trial::{Outcome, Trial};

/// The moves of a run should cost this many times its start and its end.
const MOVE_FACTOR: u64 = 5;
/// A longer run keeps its settings for too long, and is slow to minimise.
const MAX_MOVES: u64 = 24;
const MIN_MOVES: u64 = 8;
/// Enough to leave one move.
const MAX_HALVINGS: u32 = MAX_MOVES.ilog2();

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
    /// How often the number of moves is halved. A common failure comes in every long run, and hides the others.
    halvings: u32,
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
        self.halvings = match trial.outcome {
            Outcome::Failed(_) | Outcome::Excused => (self.halvings + 1).min(MAX_HALVINGS),
            Outcome::Passed => self.halvings.saturating_sub(1),
            Outcome::Undecided(_) | Outcome::Error(_) => self.halvings,
        };
    }

    /// The wall clock only keeps a run from outlasting the search.
    pub(crate) fn moves_per_run(&self, time_left: Duration) -> u64 {
        let wanted = (MOVE_FACTOR * self.other_calls * self.begun).checked_div(self.runs * self.calls_in_moves);
        let wanted = wanted.unwrap_or(0).clamp(MIN_MOVES, MAX_MOVES);
        if self.begun == 0 {
            return wanted;
        }
        let fitting = time_left.as_secs_f64() * self.begun as f64 / self.seconds;
        (wanted >> self.halvings).min(fitting as u64).max(1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::passed_run;

    /// The number of moves after one more run, whose moves were cheap.
    fn moves_after(costs: &mut MoveCosts, outcome: Outcome) -> u64 {
        let mut trial = Trial { outcome, calls: 10, moves: vec![Default::default()], ..passed_run() };
        trial.case.sequence.push(Default::default());
        costs.add(&trial);
        costs.moves_per_run(Duration::from_secs(100))
    }

    #[test]
    fn runs_get_shorter_while_they_fail_and_longer_when_they_pass() {
        let costs = &mut MoveCosts::default();
        assert_eq!(moves_after(costs, Outcome::Passed), 24);
        for expected in [12, 6, 3, 1, 1, 1] {
            assert_eq!(moves_after(costs, Outcome::Failed(["a lost write".into()].into())), expected);
        }
        assert_eq!(moves_after(costs, Outcome::Undecided("no reads".into())), 1);
        for expected in [3, 6, 12, 24, 24] {
            assert_eq!(moves_after(costs, Outcome::Passed), expected);
        }
    }
}
