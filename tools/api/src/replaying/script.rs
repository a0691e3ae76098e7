//! What a run with a recording does in each of its stages.

use std::collections::BTreeMap;

use runner::{ScriptOutcome, ScriptStage};

use super::experiment::{StepExperiment, state_before};
use super::replay::Replay;
use super::schedule::FirstTrial;
use super::{examination, faults, learning, races};
use crate::file::LEARNT_FILE;
use crate::file::recording::{RecordingFile, StepId};
use crate::file::template::RequestTemplate;
use crate::observing::restarts::RestartOutcome;
use crate::recording::source::Recording;
use crate::sending::channel::{Abort, Sent};
use crate::session::ApiSession;
use crate::settings::ApiSource;

pub(crate) async fn run(mut session: ApiSession) {
    let session = &mut session;
    session.record.has_recording = true;
    let prepared = prepare(session).await.inspect_err(|why| session.channel.fail(why.to_string()));
    session.enter(ScriptStage::Load).await;
    if let Ok((mut replay, tests)) = prepared {
        if tests.is_empty() && !session.settings.learns {
            let replayed = replay_whole(session, &mut replay).await;
            note_failure(session, "the recording", replayed);
        }
        let mut failures = BTreeMap::new();
        for steps in &tests {
            if let Err(why) = test(session, &mut replay, steps).await {
                failures.insert(steps, why.to_string());
            }
        }
        // A run cannot pass with so little, and so neither can a regression test without its one pair.
        if failures.len() * 2 > tests.len() {
            session
                .record
                .never_worked
                .extend(failures.into_iter().map(|(steps, why)| (replay.file.name(steps[0]), why)));
        }
    }
    session.enter(ScriptStage::Check).await;
    flush_results(session).await;
    session.enter(ScriptStage::CleanUp).await;
}

/// Results reach the history only with a response that is no server error.
async fn flush_results(session: &mut ApiSession) {
    for path in ["/robots.txt", "/"] {
        if session.channel.has_unrecorded_results() {
            let _ = session.client.send("read", &RequestTemplate::new("GET", path)).await;
        }
    }
    if session.channel.has_unrecorded_results() && !session.record.findings.is_empty() {
        session.channel.fail("a trial has left a wrong state, and the application no longer answers".into());
    }
}

/// Returns the replay, and the steps of each test.
async fn prepare(session: &mut ApiSession) -> Sent<(Replay, Vec<Vec<StepId>>)> {
    let given = match &session.settings.source {
        ApiSource::Unusable(why) => return Err(why.as_str().into()),
        ApiSource::File { name, text } => Some(RecordingFile::parse(name, text).map_err(String::from)?),
        _ => None,
    };
    let recording = Recording::read(&session.settings.recordings)?;
    let host = recording.steps[0].request.header("host").unwrap_or_default();
    session.client.settings.headers.push(format!("Host: {host}"));
    let keeps_ignored = given.is_some();
    let file = given.unwrap_or(RecordingFile { undo: true, ..RecordingFile::default() });
    let mut replay = Replay::open(session, recording, file).await?;
    if session.settings.learns {
        learn(session, &mut replay, keeps_ignored).await?;
    }
    let is_recorded = |index: usize, name: &str| replay.recording.steps.get(index).is_some_and(|it| it.name == name);
    if let Some((_, step)) = replay.file.steps.iter().find(|(index, step)| !is_recorded(**index, &step.name)) {
        return Err(format!("this plan was made with another recording: `api.har` has no step {}", step.name).into());
    }
    let tests = named_tests(session, &replay.file)?;
    Ok((replay, tests))
}

async fn learn(session: &mut ApiSession, replay: &mut Replay, keeps_ignored: bool) -> Sent<()> {
    let summary = learning::learn(session, replay, keeps_ignored).await?;
    session.write(LEARNT_FILE, &replay.file.to_toml());
    let mut outcome = ScriptOutcome::default();
    outcome.tried = summary.lines();
    let is_usable = summary.tested_writes > 0;
    session.record.replay = Some(summary);
    // Rows survive a restart of the application.
    session.record.restart = replay.file.undo.then(|| RestartOutcome { keeps_objects: true, ..Default::default() });
    if !is_usable {
        return Err(format!("the recording has no write to test\n{}", outcome.tried.join("\n")).into());
    }
    session.channel.set_outcome(outcome);
    Ok(())
}

/// In the order of the recording, so that one replay serves all.
fn named_tests(session: &ApiSession, file: &RecordingFile) -> Result<Vec<Vec<StepId>>, String> {
    let settings = &session.settings;
    let find = |name: &String| {
        let id = StepId::from_name(name).filter(|id| file.steps.contains_key(&id.index));
        id.ok_or(format!("the recording has no step `{name}`"))
    };
    if settings.pairs.iter().any(|pair| pair.len() != 2) {
        return Err("with a recording, each of `api.pairs` has two names".into());
    }
    let names = settings.pairs.iter().map(Vec::as_slice).chain(settings.calls.operations.chunks(1));
    let mut tests: Vec<Vec<StepId>> = names.map(|names| names.iter().map(find).collect()).collect::<Result<_, _>>()?;
    tests.sort_by_key(|steps| (state_before(steps).is_second_user, steps[0].index));
    if settings
        .trial
        .as_ref()
        .is_some_and(|trial| tests.len() != 1 || trial.schedule.is_race() != (tests[0].len() == 2))
    {
        return Err("`api.trial` needs its one entry in `api.pairs` or `api.calls.operations`".into());
    }
    Ok(tests)
}

/// Shows that the writes replay without the pages that no step needs.
async fn replay_whole(session: &mut ApiSession, replay: &mut Replay) -> Sent<()> {
    for index in 0..=replay.file.writes().last().unwrap_or(0) {
        if replay.advance(index).await? {
            session.channel.count_comparison();
        } else {
            session.record.note(format!("step {} does not replay each time", replay.file.step(index).name));
        }
    }
    Ok(())
}

async fn test(session: &mut ApiSession, replay: &mut Replay, steps: &[StepId]) -> Sent<()> {
    let names = Vec::from_iter(steps.iter().map(|id| replay.file.name(*id)));
    if session.record.findings.iter().any(|finding| finding.operations == names) {
        return Ok(());
    }
    let trial = session.settings.trial.clone();
    let tested = run_experiment(session, replay, steps, trial.as_ref()).await;
    match &tested {
        Ok(true) if steps.len() == 2 => _ = session.record.pairs.insert(names.clone()),
        Ok(false) if steps.len() == 2 => _ = session.record.impossible_pairs.insert(names.clone()),
        _ => {}
    }

    if matches!(tested, Ok(true)) {
        session.record.writes.extend(steps.iter().map(|id| replay.file.step(id.index).name.clone()));
    }
    note_failure(session, &format!("step {}", names[0]), tested.clone().map(drop));
    session.save_record();
    tested.map(drop)
}

/// Returns whether there was anything to test.
async fn run_experiment(
    session: &mut ApiSession,
    replay: &mut Replay,
    steps: &[StepId],
    first_trial: Option<&FirstTrial>,
) -> Sent<bool> {
    let mut experiment = StepExperiment::begin(session, replay, steps).await?;
    if let Some(trial) = first_trial
        && let Some(violation) = examination::examine_first(&mut experiment, trial).await?
    {
        violation.record(experiment.session);
        return Ok(true);
    }
    let tested =
        if steps.len() == 2 { races::test(&mut experiment).await } else { faults::test(&mut experiment).await };
    experiment.finish().await?;
    tested
}

fn note_failure(session: &mut ApiSession, subject: &str, result: Sent<()>) {
    if let Err(Abort::Failed(why)) = result {
        session.record.note(format!("{subject} was not fully tested: {why}"));
    }
}
