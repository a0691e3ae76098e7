//! What moves cost and how often they fail, and so how many share a run.

use std::collections::BTreeMap;
use std::time::Duration;

use virtual_backend::cost::CostPart;

use crate::coverage::costs::RUN_COST;
use crate::search_run::{Outcome, SearchRun};

/// The moves of a run should cost this many times its start and its end.
const MOVE_FACTOR: u64 = 5;
/// A longer run keeps its settings for too long, and is slow to minimise.
const MAX_MOVES: u64 = 24;
const MIN_MOVES: u64 = 8;
/// A start that takes this long is mostly computing, which its system calls do not show.
const DEAR_BOOT_SECONDS: f64 = 3.0;
const MAX_MOVES_AFTER_DEAR_BOOT: u64 = 64;
/// Enough to leave one move.
const MAX_HALVINGS: u32 = MAX_MOVES.ilog2();
/// A move that has ended a run with a failure again waits for this many turns.
const TURNS_PER_FAILURE: u64 = 4;

/// Sums over the runs with moves.
#[derive(Default)]
pub(crate) struct MoveCosts {
    pub runs: u64,
    /// Whether all waits of any move have ended before their limits.
    pub has_move_without_timeout: bool,
    begun: u64,
    calls_in_moves: u64,
    other_calls: u64,
    seconds_in_moves: f64,
    other_seconds: f64,
    /// How often the number of moves is halved. A common failure comes in every long run, and hides the others.
    halvings: u32,
    /// By the name of a move, how many failed runs it was the last of.
    failures: BTreeMap<String, u64>,
}

impl MoveCosts {
    pub(crate) fn add(&mut self, run: &SearchRun) {
        if !run.case.has_moves() {
            return;
        }
        let until_load_end = run.work.cost.calls_until_load_end.unwrap_or(run.calls);
        let in_moves = until_load_end.saturating_sub(run.work.cost.calls_before_load);
        self.runs += 1;
        self.has_move_without_timeout |= run.effects.moves.iter().any(|it| it.timeouts.is_empty());
        self.begun += run.effects.moves.len() as u64;
        self.calls_in_moves += in_moves;
        self.other_calls += RUN_COST as u64 + run.calls.saturating_sub(in_moves);
        // A run in real time records no costs.
        let seconds_in_moves =
            if run.work.cost.calls.is_empty() { run.seconds } else { run.work.cost.of(CostPart::Load) };
        self.seconds_in_moves += seconds_in_moves;
        self.other_seconds += run.seconds - seconds_in_moves;
        if let (Outcome::Failed(_) | Outcome::Excused, Some(last)) = (&run.outcome, run.effects.moves.last()) {
            *self.failures.entry(last.name.clone()).or_default() += 1;
        }
        self.halvings = match run.outcome {
            Outcome::Failed(_) | Outcome::Excused => (self.halvings + 1).min(MAX_HALVINGS),
            Outcome::Passed => self.halvings.saturating_sub(1),
            Outcome::Undecided(_) | Outcome::Error(_) => self.halvings,
        };
    }

    /// How many turns a move gives up, so that a bug which keeps coming leaves time for the others.
    pub(crate) fn skipped_turns(&self, name: &str) -> u64 {
        self.failures.get(name).map_or(0, |failures| (failures - 1) * TURNS_PER_FAILURE)
    }

    /// The wall clock only keeps a run from outlasting the search.
    pub(crate) fn moves_per_run(&self, time_left: Duration) -> u64 {
        let wanted = (MOVE_FACTOR * self.other_calls * self.begun).checked_div(self.runs * self.calls_in_moves);
        let wanted = wanted.unwrap_or(0).clamp(MIN_MOVES, MAX_MOVES);
        if self.begun == 0 {
            return wanted;
        }
        let boot = self.other_seconds / self.runs as f64;
        let one_move = self.seconds_in_moves / self.begun as f64;
        let for_boot = if boot < DEAR_BOOT_SECONDS { 0 } else { (MOVE_FACTOR as f64 * boot / one_move) as u64 };
        let wanted = wanted.max(for_boot.min(MAX_MOVES_AFTER_DEAR_BOOT));
        let fitting = (time_left.as_secs_f64() - boot) / one_move;
        (wanted >> self.halvings).min(fitting as u64).max(1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::passed_run;

    /// The number of moves after one more run, whose moves were cheap.
    fn moves_after(costs: &mut MoveCosts, outcome: Outcome) -> u64 {
        let mut run = SearchRun { outcome, calls: 10, ..passed_run() };
        run.effects.moves = vec![Default::default()];
        run.case.sequence.push(Default::default());
        costs.add(&run);
        costs.moves_per_run(Duration::from_secs(100))
    }

    #[test]
    fn a_dear_boot_is_used_up_as_far_as_the_time_allows() {
        let mut run = SearchRun { calls: 1_000_000, ..passed_run() };
        run.effects.moves = vec![Default::default(); 2];
        run.case.sequence.push(Default::default());
        run.work.cost.calls.insert("n1".into(), run.calls);
        run.seconds = 0.0;
        run.add_seconds(CostPart::Boot, 40.0);
        run.add_seconds(CostPart::Load, 10.0);
        let mut costs = MoveCosts::default();
        costs.add(&run);
        assert_eq!([400, 100].map(|seconds| costs.moves_per_run(Duration::from_secs(seconds))), [40, 12]);
    }

    #[test]
    fn a_move_that_keeps_failing_gives_up_turns() {
        let costs = &mut MoveCosts::default();
        let mut turns_after = |outcome| {
            moves_after(costs, outcome);
            costs.skipped_turns("")
        };
        let failed = || Outcome::Failed(["a lost write".into()].into());
        assert_eq!([failed(), Outcome::Passed, failed(), failed()].map(&mut turns_after), [0, 0, 4, 8]);
        assert_eq!(costs.skipped_turns("another move"), 0);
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
