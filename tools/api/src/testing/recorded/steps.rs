//! A race of two steps of a recording, or one step with faults at its calls.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::abort::{Sent, attempt};
use crate::engine::schedule::FirstTrial;
use crate::engine::{Engine, Pacing, Reset, TestReport, Thoroughness, Violation};
use crate::file::recording::StepId;
use crate::judging::answers::AnswerStyle;
use crate::judging::model::{Execution, NEVER};
use crate::judging::state::STATUS;
use crate::judging::verdict::{Rules, TestKind};
use crate::judging::view::View;
use crate::output::recorded_finding::RecordedViolation;
use crate::record::ApiRecord;
use crate::record::ledger::{TestEnd, TestName};
use crate::record::suspect::ApiSuspect;
use crate::replaying::replay::Replay;
use crate::replaying::subject::{PartnerState, RecordedSteps};
use crate::session::ApiSession;
use crate::testing::end_without_violation;

/// A job that runs once a minute may repair what a race has left.
const PERIODIC_JOB_WAIT: Duration = Duration::from_secs(60);
/// Queues often deliver a lost task again after five minutes.
const REDELIVERY_WAIT: Duration = Duration::from_secs(300);
const RETRY_WAITS: [Duration; 3] = [Duration::ZERO, Duration::from_secs(5), Duration::from_secs(60)];
const INVISIBLE: &str = "no recorded page shows its effect. Record a visit of such a page";

type StepEngine<'a> = Engine<RecordedSteps<'a>>;

struct StepTest<'a> {
    session: &'a mut ApiSession,
    steps: &'a [StepId],
    names: Vec<String>,
}

pub(super) async fn test(session: &mut ApiSession, replay: &mut Replay, steps: &[StepId], is_repeat: bool) {
    let names = Vec::from_iter(steps.iter().map(|id| replay.file.name(*id)));
    if session.record.findings.iter().any(|finding| finding.operations == names) {
        return;
    }
    let mut test = StepTest { session, steps, names };
    if let Err(why) = test.run(replay, is_repeat).await {
        test.end(end_without_violation(&TestReport::default(), Err(why), &test.names[0]));
    }
    let StepTest { session, names, .. } = test;
    if session.record.ledger.end_of(&TestName::from_steps(&names)).is_some_and(TestEnd::is_judged) {
        session.record.writes.extend(steps.iter().map(|id| replay.file.step(id.index).name.clone()));
    }
}

impl StepTest<'_> {
    async fn run(&mut self, replay: &mut Replay, is_repeat: bool) -> Sent<()> {
        let mut subject = RecordedSteps::begin(replay, self.steps).await?;
        if let Some(trial) = self.session.settings.trial.clone() {
            subject.reloads_pages = trial.reloads_pages;
            subject.forbid_undo(trial.tables.clone()).await;
            let mut engine = self.engine(subject, &trial.masks);
            if self.examine_suspect(&mut engine, &trial).await? {
                return Ok(());
            }
            subject = engine.subject;
            subject.allow_undo();
        }
        let mut engine = self.engine(subject, &BTreeSet::new());
        let result = self.send_trials(&mut engine, is_repeat).await;
        self.add_report(&engine);
        let end = if !engine.report.violations.is_empty() {
            Some(self.add_violations(&engine))
        } else if engine.subject.partner == PartnerState::Impossible {
            Some(TestEnd::Impossible)
        } else {
            let culprit = usize::from(engine.subject.partner == PartnerState::Blocked);
            end_without_violation(&engine.report, result, &self.names[culprit])
        };
        self.end(end);
        // A failed undo is followed by a new start.
        attempt(engine.subject.finish().await).map(drop)
    }

    /// Undoes nothing. Returns whether the suspect is confirmed.
    async fn examine_suspect(&mut self, engine: &mut StepEngine<'_>, trial: &FirstTrial) -> Sent<bool> {
        let is_legal = engine.test_suspect(&trial.schedule).await;
        self.add_report(engine);
        if !engine.report.violations.is_empty() {
            let end = self.add_violations(engine);
            self.end(Some(end));
            return Ok(true);
        }
        if is_legal? {
            self.session.record.has_cleared_suspect = true;
        }
        Ok(false)
    }

    async fn send_trials(&mut self, engine: &mut StepEngine<'_>, is_repeat: bool) -> Sent<()> {
        let kind = self.kind();
        // The partner goes first, since it often does not work in this state.
        let orders = Vec::from_iter(kind.whole_orders().into_iter().rev());
        engine.run_in_turn(&orders, 1).await?;
        // Where pages are the state, a step that none of them shows would pass every trial.
        if !engine.subject.replay.file.undo {
            engine.run_in_turn(&[NEVER.into()], 1).await?;
            let creates = |run: &Execution| run.outgoing.iter().any(|call| call.id.is_some());
            if engine.model.runs.iter().all(|run| engine.has_state_of(run, &[NEVER.into()]) && !creates(run)) {
                return Err(INVISIBLE.into());
            }
        }
        let ApiSession { settings, rng, .. } = self.session;
        if kind == TestKind::Fault {
            return engine.test_faults(&settings.calls.allowed, rng).await;
        }
        let is_symmetric = self.steps[0].index == self.steps[1].index;
        engine.test_race(Thoroughness { is_symmetric, is_repeat }, rng).await
    }

    fn kind(&self) -> TestKind {
        match self.steps {
            [_] => TestKind::Fault,
            [one, other] if one == other => TestKind::Twice,
            _ => TestKind::Pair,
        }
    }

    fn engine<'r>(&self, subject: RecordedSteps<'r>, masks: &BTreeSet<String>) -> StepEngine<'r> {
        let Replay { file, recording, .. } = &*subject.replay;
        let pages = file.steps.iter().filter(|(index, _)| recording.steps[**index].is_read);
        let rules = Rules {
            kind: self.kind(),
            style: AnswerStyle::Recorded,
            may_stay_refused: true,
            shown_tables: pages.flat_map(|(_, page)| page.tables.iter().cloned()).collect(),
            ..Rules::default()
        };
        let reset = subject.reset();
        let long_wait = match (reset, self.kind().is_race()) {
            (Reset::Undo, true) => None,
            (Reset::NewStart, false) => Some(REDELIVERY_WAIT),
            _ => Some(PERIODIC_JOB_WAIT),
        };
        let mut waits = vec![self.session.settings.settle];
        waits.extend(long_wait.map(|wait| wait.min(self.session.recovery_timeout)));
        let pacing = Pacing { reset, lag: subject.lag(), waits, retry_waits: RETRY_WAITS };
        let mut engine = Engine::new(subject, rules, pacing, masks);
        let (names, ApiRecord { suspects, findings, .. }) = (self.names.clone(), self.session.record.clone());
        engine.is_known = Box::new(move |evidence| {
            let sighting = ApiSuspect::new(&names, evidence.wrong_parts());
            let location = RecordedViolation::location(&names, evidence);
            suspects.iter().any(|it| it.explains(&sighting)) || findings.iter().any(|it| it.location == location)
        });
        engine
    }

    fn add_report(&mut self, Engine { subject, model, report, .. }: &StepEngine<'_>) {
        let ApiSession { channel, record, .. } = self.session;
        channel.count_comparisons(report.judged);
        record.trials += report.judged as u64;
        for (index, fault) in &report.hits {
            record.add_call_fault(&subject.replay.file.step(self.steps[*index].index).name, fault);
        }
        let of_violations = report.violations.iter().filter_map(|it| Some(it.evidence.executions()?.1));
        let masks = of_violations.chain([model]).flat_map(|model| &model.masks).filter_map(|it| View::of_mask(it));
        record.masks.extend(masks.map(|(View { subject: name, .. }, field)| match field {
            _ if !subject.replay.file.undo => format!("a part of step {name}"),
            STATUS => format!("the number of rows in {name}"),
            column => format!("{name}.{column}"),
        }));
    }

    fn add_violations(&mut self, engine: &StepEngine<'_>) -> TestEnd {
        if engine.subject.reset() == Reset::Undo {
            let suspects = engine.report.violations.iter().map(|it| suspect(&self.names, it, engine));
            self.session.record.suspects.extend(suspects);
            return TestEnd::Suspect;
        }
        let steps = &engine.subject.replay.recording.steps[..self.steps[0].index];
        for Violation { evidence, waited, .. } in &engine.report.violations {
            let Some(wait) = *waited else { continue };
            let earlier = steps.iter().filter(|step| !step.is_read).map(|step| step.name.clone()).collect();
            let requests = &engine.subject.trial_requests;
            let violation = RecordedViolation { names: &self.names, requests, earlier, evidence, wait };
            self.session.add_finding(violation.counterexample());
        }
        TestEnd::Failed
    }

    fn end(&mut self, end: Option<TestEnd>) {
        // An interrupt makes requests fail.
        let Some(end) = end.filter(|end| !end.is_blocked() || self.session.channel.check_stage().is_ok()) else {
            return;
        };
        self.session.record.end_test(TestName::from_steps(&self.names), end);
    }
}

fn suspect(names: &[String], Violation { schedule, evidence, .. }: &Violation, engine: &StepEngine<'_>) -> ApiSuspect {
    let (trial, serial) = evidence.executions().expect("a recording has no lists");
    let states = engine.model.states().chain(serial.states()).chain([&trial.state]);
    let tables = states.flat_map(|state| state.views()).map(|(view, _)| view.subject.clone()).collect();
    let trial = FirstTrial {
        schedule: schedule.clone(),
        tables,
        masks: serial.masks.clone(),
        reloads_pages: engine.subject.reloads_pages,
    };
    let description = RecordedViolation::location(names, evidence);
    ApiSuspect { trial: trial.to_json(), description, ..ApiSuspect::new(names, evidence.wrong_parts()) }
}
