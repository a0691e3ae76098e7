//! A write of a recording at its limit: two whole visits in step, or a race for the last one that fits.

use std::collections::BTreeSet;
use std::time::Duration;

use super::steps::StepTest;
use crate::engine::abort::{ApiResult, attempt};
use crate::engine::file::limits::{LimitingNumber, ReachedLimit};
use crate::engine::file::recording::endpoint_of;
use crate::engine::text::excerpt;
use crate::engine::trials::limits::{InStep, Limit, LimitSearch, Pace, Visit, Visitors as _};
use crate::engine::trials::schedule::{FirstTrial, PairTiming, Schedule};
use crate::recording::replaying::replay::Replay;
use crate::recording::replaying::visits::{self, RecordedVisits};
use crate::results::output::visit_finding::VisitViolation;
use crate::results::record::ledger::TestEnd;
use crate::results::record::suspect::ApiSuspect;

/// Without a number, the write is repeated to reach its limit.
pub(super) async fn test(
    test: &mut StepTest<'_>,
    replay: &mut Replay,
    index: usize,
    number: Option<LimitingNumber>,
    is_repeat: bool,
) -> ApiResult<()> {
    let known = test.session.settings.trial.as_ref().and_then(|trial| trial.limit.clone());
    if known.as_ref().is_some_and(|limit| !limit.fits(replay.recording.steps.len())) {
        return Err("`api.trial` names a step that the recording lacks".into());
    }
    let reached = match (known, number) {
        (Some(known), _) => Some(known),
        (None, Some(number)) => match attempt(lower_number(test, replay, &number).await)? {
            Ok(NumberOutcome::Race(reached)) => Some(reached),
            Ok(NumberOutcome::Judged) => return Ok(()),
            Ok(NumberOutcome::NoLimit) => None,
            // A constraint may refuse the value. The number was only our guess, so that blocks no pass.
            Err(why) => {
                test.session.record.ledger.add_limit(format!("`{}` was not tried: {}", number.name(), excerpt(&why)));
                None
            }
        },
        (None, None) => visits::find_repeats(replay, index).await?.map(ReachedLimit::Repeats),
    };
    let Some(reached) = reached else {
        test.end(Some(TestEnd::Impossible));
        return Ok(());
    };
    let step = match reached {
        ReachedLimit::Repeats(_) => index,
        ReachedLimit::Number { race: Some(step), .. } => step,
        ReachedLimit::Number { race: None, .. } => return confirm_visits(test, replay, &reached).await,
    };
    test.session.record.ledger.add_limit(describe(replay, step, &reached));
    test.run_at(replay, reached, step, is_repeat).await
}

enum NumberOutcome {
    NoLimit,
    Race(ReachedLimit),
    /// The visits in step have ended the test.
    Judged,
}

async fn lower_number(
    test: &mut StepTest<'_>,
    replay: &mut Replay,
    number: &LimitingNumber,
) -> ApiResult<NumberOutcome> {
    for &last in &number.last_steps {
        let mut search = search(replay, number, last);
        let Some(limit) = search.find().await? else { continue };
        let reached = |race| ReachedLimit::Number { number: number.clone(), value: limit.value, last, race };
        if !number.is_shared {
            return Ok(NumberOutcome::Race(reached(Some(last))));
        }
        let visits = search.visitors.visit(limit.value, Pace::InStep).await?;
        let mut description = describe(replay, last, &reached(None));
        let end = match limit.judge(&visits) {
            InStep::Refused(step) => return Ok(NumberOutcome::Race(reached(Some(step)))),
            InStep::Otherwise(step, difference) => {
                let observed = format!("in step, one user's step {} {difference}", step + 1);
                description += &format!("; {observed}");
                let reason = format!("{observed}, and only you can tell whether that is right, as on a waiting list");
                TestEnd::Blocked { step: test.operations.last().cloned().unwrap_or_default(), reason }
            }
            InStep::BothServed => {
                let suspect =
                    suspect(test, violation(replay, &reached(None), &limit, &visits).location(), reached(None));
                test.session.record.suspects.push(suspect);
                TestEnd::Suspect
            }
        };
        test.session.record.ledger.add_limit(description);
        count_trial(test);
        test.end(Some(end));
        return Ok(NumberOutcome::Judged);
    }
    Ok(NumberOutcome::NoLimit)
}

/// In a fresh run. The visits in step come before any undo, and their control follows.
async fn confirm_visits(test: &mut StepTest<'_>, replay: &mut Replay, reached: &ReachedLimit) -> ApiResult<()> {
    let ReachedLimit::Number { number, value, last, .. } = reached else { return Ok(()) };
    let mut search = search(replay, number, *last);
    let visits = search.visitors.visit(*value, Pace::InStep).await?;
    let limit = search.control(*value).await?;
    if limit.is_none()
        && let Some(step) = visits[0].iter().find(|step| !step.is_accepted)
    {
        return Err(format!("step {} is refused even to the first visitor", step.index + 1).into());
    }
    count_trial(test);
    match limit.filter(|limit| matches!(limit.judge(&visits), InStep::BothServed)) {
        Some(limit) => {
            let counterexample = violation(replay, reached, &limit, &visits).counterexample(test.operations.clone());
            test.session.add_finding(counterexample);
            test.end(Some(TestEnd::Failed));
        }
        None => {
            test.session.record.has_cleared_suspect = true;
            test.end(Some(TestEnd::Passed));
        }
    }
    Ok(())
}

fn search<'a>(replay: &'a mut Replay, number: &'a LimitingNumber, last: usize) -> LimitSearch<RecordedVisits<'a>> {
    LimitSearch::new(RecordedVisits { replay, number, last }, number.lowest, number.usual)
}

fn violation<'a>(
    replay: &'a Replay,
    reached: &'a ReachedLimit,
    limit: &'a Limit,
    in_step: &'a [Visit; 2],
) -> VisitViolation<'a> {
    VisitViolation { steps: &replay.recording.steps, reached, limit, in_step }
}

fn suspect(test: &StepTest<'_>, description: String, reached: ReachedLimit) -> ApiSuspect {
    let views = BTreeSet::from([format!("visits: {}", reached.describe())]);
    let trial = FirstTrial {
        schedule: Schedule::AtOnce(PairTiming { starts: [Duration::ZERO; 2], delayed: None }),
        tables: BTreeSet::new(),
        masks: BTreeSet::new(),
        reloads_pages: false,
        limit: Some(reached),
    };
    ApiSuspect { trial: trial.to_json(), description, ..ApiSuspect::new(&test.operations, views) }
}

fn describe(replay: &Replay, step: usize, reached: &ReachedLimit) -> String {
    format!("one more `{}` fits if {}", endpoint_of(&replay.file.step(step).name), reached.describe())
}

fn count_trial(test: &mut StepTest<'_>) {
    test.session.channel.count_comparisons(1);
    test.session.record.trials += 1;
}
