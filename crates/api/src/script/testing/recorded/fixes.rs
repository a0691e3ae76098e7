//! Tries the candidates for a confirmed race in the run's own database, until one passes.
//!
//! A candidate passes if:
//!
//! 1. the trial that has shown the race is legal, and one of its requests succeeds;
//! 2. the serial orders get the responses and rows that they get without it;
//! 3. all other timings are legal;
//! 4. for a unique index, the request still works twice with any other input that works without it;
//! 5. the whole recording replays for both users, as well as it does without it.

use std::collections::BTreeSet;

use calls::CallKind;

use super::steps::{StepEngine, StepTest};
use crate::engine::abort::{ApiResult, attempt};
use crate::engine::judging::evidence::Evidence;
use crate::engine::judging::model::{Execution, SerialModel};
use crate::engine::judging::verdict::{TestKind, UndecidedReason};
use crate::engine::trials::schedule::FirstTrial;
use crate::engine::trials::{TestReport, Thoroughness};
use crate::recording::analysis::browsers::LiveRequest;
use crate::recording::fixing::owners::{self, OwnerColumns};
use crate::recording::fixing::variations::{self, Variation};
use crate::recording::fixing::{Fix, Race};
use crate::recording::replaying::replay::{Mismatches, Replay};
use crate::recording::replaying::subject::state_before;
use crate::results::output::fix::{FixOutcome, Rejection, TestedFix};
use crate::results::output::recorded_finding::wrong_tables;

/// Without a hold, the two requests may miss each other.
const BLIND_TRIES: usize = 3;

/// A race that a fresh run has shown.
pub(super) struct ConfirmedRace<'a> {
    pub trial: &'a FirstTrial,
    pub evidence: Evidence,
    pub requests: Vec<LiveRequest>,
}

struct FixTester<'t, 's> {
    test: &'t mut StepTest<'s>,
    replay: &'t mut Replay,
    race: &'t ConfirmedRace<'t>,
    /// These four are what happens without any fix.
    serial: SerialModel,
    variations: Vec<Variation>,
    owner_columns: OwnerColumns,
    mismatches: Option<Mismatches>,
}

pub(super) async fn test(
    test: &mut StepTest<'_>,
    replay: &mut Replay,
    race: &ConfirmedRace<'_>,
) -> ApiResult<FixOutcome> {
    if !test.session.settings.tests_fixes {
        return Ok(FixOutcome::SwitchedOff);
    }
    replay.sandbox.set_testing_fixes(true).await?;
    let mut tester = FixTester {
        test,
        replay,
        race,
        serial: SerialModel::default(),
        variations: Vec::new(),
        owner_columns: OwnerColumns::new(),
        mismatches: None,
    };
    let outcome = attempt(tester.find_fix().await)?.unwrap_or_else(FixOutcome::BrokenOff);
    replay.sandbox.set_testing_fixes(false).await.map(|()| outcome)
}

impl FixTester<'_, '_> {
    async fn find_fix(&mut self) -> ApiResult<FixOutcome> {
        if !self.comes_again().await? {
            return Ok(FixOutcome::NotRepeatable);
        }
        if self.facts().has_duplicates() {
            let index = self.test.steps[0].index;
            self.variations = variations::find_accepted(self.replay, index).await?;
            if self.test.kind == TestKind::Twice && self.replay.file.step(index).is_repeated {
                match attempt(owners::find(self.replay, index, &self.variations).await)? {
                    Ok(columns) => self.owner_columns = columns,
                    // The second user may not get that far. The double click still has its fixes.
                    Err(_) => self.replay.forget_position(),
                }
            }
        }
        let mut rejected = Vec::new();
        for fix in self.facts().candidates() {
            let tested = attempt(self.try_fix(&fix).await)?.unwrap_or_else(|why| Err(Rejection::BrokenOff(why)));
            self.remove(&fix).await?;
            let rejection = match tested {
                Ok((tested, mismatches)) if self.are_usual(&mismatches).await? => return Ok(FixOutcome::Found(tested)),
                Ok(_) => Rejection::BreaksRecording,
                Err(rejection) => rejection,
            };
            rejected.push((fix, rejection));
        }
        Ok(FixOutcome::NonePassed(rejected))
    }

    /// The control: after an undo, the race must still be there for a fix to end it.
    async fn comes_again(&mut self) -> ApiResult<bool> {
        let orders = self.test.kind.whole_orders();
        let mut engine = self.test.quick_engine(self.replay, self.race.trial).await?;
        let work = async {
            engine.run_in_turn(&orders, 1).await?;
            send_race(&mut engine, self.race.trial).await
        };
        let result = work.await;
        let is_illegal = !engine.report.violations.is_empty();
        self.serial = engine.model;
        engine.subject.finish().await.and(result).map(|_| is_illegal)
    }

    fn facts(&self) -> Race<'_> {
        let ConfirmedRace { evidence, requests, .. } = self.race;
        let sent = requests.iter().flat_map(|it| [it.request.body_fields(), it.request.query_fields()].concat());
        let trial = evidence.executions().expect("a recording has no lists").0;
        let reader = self.replay.row_reader();
        let mut wrong_tables = wrong_tables(evidence);
        wrong_tables.retain(|table| reader.tables.contains_key(table) && !reader.ignore.contains(table));
        Race {
            trial,
            serial: &self.serial,
            wrong_tables,
            reader,
            limit: self.test.limit.as_ref(),
            sent: sent.map(|(_, value)| value.to_lowercase()).collect(),
            deciding: self.variations.iter().filter_map(Variation::only_value).map(|it| it.to_lowercase()).collect(),
            owner_columns: &self.owner_columns,
        }
    }

    /// Unless it fails, also returns the steps that do not replay with it.
    async fn try_fix(&mut self, fix: &Fix) -> ApiResult<Result<(TestedFix, Mismatches), Rejection>> {
        let statement = self.apply(fix).await?;
        let refusal = match self.ends_race(fix).await? {
            Ok(refusal) => refusal,
            Err(rejection) => return Ok(Err(rejection)),
        };
        for variation in self.variations.iter().filter(|_| fix.is_unique_index()) {
            self.replay.go_to(state_before(&self.test.steps)).await?;
            if !variations::is_accepted(self.replay, self.test.steps[0].index, variation).await? {
                return Ok(Err(Rejection::RefusesOtherInput));
            }
        }
        let mismatches = self.replay.find_mismatches().await?;
        Ok(Ok((TestedFix { fix: fix.clone(), statement, refusal }, mismatches)))
    }

    /// Returns the statement of a constraint.
    async fn apply(&mut self, fix: &Fix) -> ApiResult<String> {
        if let Fix::Constraint(constraint) = fix {
            self.replay.go_to(state_before(&self.test.steps)).await?;
            return self.replay.add_constraint(constraint).await;
        }
        if keeps_statements(&self.serial) {
            self.replay.forget_position();
        }
        self.replay.sandbox.edit_sql(fix.edit()).await.map(|()| String::new())
    }

    async fn remove(&mut self, fix: &Fix) -> ApiResult<()> {
        if fix.edit().is_some() && keeps_statements(&self.serial) {
            self.replay.forget_position();
        }
        self.replay.remove_constraint().await;
        self.replay.sandbox.edit_sql(None).await
    }

    /// If so, returns what the losing request gets, unless both succeed.
    async fn ends_race(&mut self, fix: &Fix) -> ApiResult<Result<Option<(u16, String)>, Rejection>> {
        let FixTester { test, replay, race, serial, .. } = self;
        let mut engine = test.quick_engine(replay, race.trial).await?;
        // With a lock, a request without a response may be stuck.
        engine.subject.expects_errors = matches!(fix, Fix::Constraint(_));
        let orders = test.kind.whole_orders();
        let thoroughness = Thoroughness {
            is_symmetric: test.steps[0].index == test.steps[1].index,
            is_repeat: race.trial.schedule.fault().is_some_and(|(_, fault)| !fault.call.may_write()),
        };
        let work = async {
            // Most candidates fail here, and then need no serial run of their own.
            engine.model = serial.clone();
            let is_legal = send_race(&mut engine, race.trial).await?;
            let mut refusals = engine.subject.refusals_in_trial();
            if !is_legal {
                return Ok(Err(rejection(&engine.report)));
            }
            if refusals.len() > 1 {
                return Ok(Err(Rejection::RefusesBoth));
            }
            engine.model = SerialModel::with_masks(&serial.masks);
            engine.run_in_turn(&orders, 1).await?;
            if !engine.model.runs.iter().all(|run| is_like_one_of(run, serial)) {
                return Ok(Err(Rejection::ChangesSerialRuns));
            }
            engine.test_race(thoroughness, &mut test.session.rng).await?;
            let report = &engine.report;
            let has_held = race.trial.schedule.fault().is_none() || !report.hits.is_empty();
            let is_gone = has_held && report.violations.is_empty() && report.undecided.is_empty();
            Ok(if is_gone { Ok(refusals.pop()) } else { Err(rejection(report)) })
        };
        let result: ApiResult<_> = work.await;
        let has_kept_edit = fix.edit().is_some() && keeps_statements(&engine.model);
        let finished = engine.subject.finish().await;
        if has_kept_edit && !matches!(result, Ok(Ok(_))) {
            replay.forget_position();
        }
        finished.and(result)
    }

    /// Whether these steps get the same responses without any fix.
    async fn are_usual(&mut self, mismatches: &Mismatches) -> ApiResult<bool> {
        if !mismatches.is_empty() && self.mismatches.is_none() {
            self.mismatches = Some(self.replay.find_mismatches().await?);
        }
        Ok(mismatches.is_subset(self.mismatches.as_ref().unwrap_or(&BTreeSet::new())))
    }
}

/// For trials that were not all legal.
fn rejection(report: &TestReport) -> Rejection {
    if !report.violations.is_empty() {
        Rejection::RaceRemains
    } else if report.undecided.contains(&UndecidedReason::NotServed) {
        Rejection::LoserNotServed
    } else {
        Rejection::Undecided
    }
}

/// Returns whether it was legal each time.
async fn send_race(engine: &mut StepEngine<'_>, trial: &FirstTrial) -> ApiResult<bool> {
    for _ in 0..if trial.schedule.fault().is_some() { 1 } else { BLIND_TRIES } {
        if !engine.test_schedule(&trial.schedule).await? {
            return Ok(false);
        }
    }
    Ok(true)
}

fn is_like_one_of(run: &Execution, serial: &SerialModel) -> bool {
    let statuses = |run: &Execution| Vec::from_iter(run.responses.iter().map(|it| it.meaning));
    serial.runs_of(&run.order).any(|usual| statuses(usual) == statuses(run))
        && serial.differences(&run.state, std::slice::from_ref(&run.order)).is_empty()
}

/// Whether the application has prepared queries under names. Only a new start changes those.
fn keeps_statements(model: &SerialModel) -> bool {
    let mut reads = model.runs.iter().flat_map(Execution::calls).filter(|call| call.kind == CallKind::Read);
    reads.any(|call| call.sql.as_ref().is_some_and(|sql| sql.is_kept))
}
