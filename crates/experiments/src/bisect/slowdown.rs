//! Decides whether a commit is slower than the good revision.
//!
//! The two run in turn, as in `assize compare`, so a machine that changes its speed during the
//! bisection affects both. Rounds are added until the gates are decided.

use report::compare::{CompareMethod, CompareTable};
use report::{ObjectiveStatus, RunResults, Verdict};

use crate::bisect::bench::{BisectBench, Checkout, TestResult};
use crate::bisect::request::{BisectError, CommitVerdict, Decision};

/// With fewer rounds no difference is significant.
const MIN_ROUNDS: usize = 6;
/// The gates are checked only after these rounds and the last, to limit false positives.
const CHECKED_ROUNDS: [usize; 3] = [MIN_ROUNDS, 10, 15];
/// A commit is skipped after this many rounds with a run that is not valid.
const MAX_UNUSABLE: u32 = 3;

pub(crate) fn decide(
    bench: &BisectBench<'_>,
    baseline: &Checkout,
    candidate: &Checkout,
) -> Result<Decision, BisectError> {
    let max_rounds = (bench.request.max_runs as usize).clamp(MIN_ROUNDS, measure::MAX_PAIRS);
    let mut rows = [("good".to_string(), Vec::new()), ("candidate".to_string(), Vec::new())];
    let mut unusable = 0;
    let mut seed = 0;
    loop {
        seed += 1;
        match round(bench, [baseline, candidate], seed)? {
            Ok(pair) => rows.iter_mut().zip(pair).for_each(|(row, results)| row.1.push(results)),
            Err(why) if unusable + 1 == MAX_UNUSABLE => return Ok((CommitVerdict::Skip, why)),
            Err(_) => unusable += 1,
        }
        let rounds = rows[0].1.len();
        let is_checked = rounds == max_rounds || CHECKED_ROUNDS.contains(&rounds);
        let gates =
            CompareTable::from_results("commit", CompareMethod::InTurn, &rows).with_gates(&bench.request.gates).gates;
        let Some(worst) = gates.iter().max_by_key(|gate| gate.standing).filter(|_| is_checked) else {
            continue;
        };
        let verdict = match worst.standing {
            ObjectiveStatus::Met => CommitVerdict::Good,
            ObjectiveStatus::Missed => CommitVerdict::Bad,
            ObjectiveStatus::Unknown if rounds < max_rounds => continue,
            ObjectiveStatus::Unknown => CommitVerdict::Skip,
        };
        return Ok((
            verdict,
            format!("`{}` after {rounds} rounds: {}", worst.gate, worst.reason.replace("`--times`", "`--max-runs`")),
        ));
    }
}

/// Runs both commits with one seed, in alternating order. The inner `Err` says why a run is
/// unusable.
fn round(
    bench: &BisectBench<'_>,
    pair: [&Checkout; 2],
    seed: u64,
) -> Result<Result<[RunResults; 2], String>, BisectError> {
    let mut pair_results = [RunResults::default(), RunResults::default()];
    for side in if seed % 2 == 1 { [0, 1] } else { [1, 0] } {
        let why = match bench.run(pair[side], seed, &format!("round {seed}"))? {
            TestResult::Ended { results: Some(results), .. } if results.info.testbed == "virtual" => {
                return Err(BisectError::Usage("virtual time does not measure speed; add `--set testbed=auto`".into()));
            }
            TestResult::Ended { results: Some(results), .. } if results.verdict == Verdict::Valid => {
                pair_results[side] = *results;
                continue;
            }
            TestResult::Ended { results, .. } => {
                format!(
                    "a run is not valid: {}",
                    results.and_then(|it| it.reasons.into_iter().next()).unwrap_or_default()
                )
            }
            TestResult::Error(error) => error,
        };
        return Ok(Err(if side == 0 { format!("in the good revision, {why}") } else { why }));
    }
    Ok(Ok(pair_results))
}
