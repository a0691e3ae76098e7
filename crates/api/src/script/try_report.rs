//! `assize try` for an API: says which requests work, after each has been sent.

use runner::ScriptOutcome;

use crate::engine::abort::ApiResult;
use crate::engine::file::{ApiFile, ApiOperation, OperationKind};
use crate::openapi::learning::verified;
use crate::openapi::proposing::obstacles::NO_CHANGE;
use crate::openapi::sending::TestedApp;
use crate::script::session::ApiSession;
use crate::script::settings::ApiSource;

/// The name of an operation, and why it does not work.
type OperationFailure = (String, String);

/// Reports what the session has learnt. A run does without the guesses from an OpenAPI file that do not
/// work. It needs the operations of an API file and those that the plan names, so these must work.
pub(crate) async fn conclude(session: &mut ApiSession, named: &[&ApiOperation]) -> ApiResult<()> {
    let mut failures = dropped_operations(&session.app.api);
    failures.extend(try_reads_and_deletions(&mut session.app).await?);
    session.save_record();
    let written = match &session.settings.source {
        ApiSource::File { name, text } => ApiFile::parse(name, text).map_err(String::from)?,
        _ => ApiFile::default(),
    };
    let is_needed =
        |name: &str| written.usable_operations().any(|it| it.name == name) || named.iter().any(|it| it.name == name);
    let fatal = failures.iter().filter(|(name, why)| is_needed(name) && why != NO_CHANGE);
    let fatal = String::from_iter(fatal.map(|(name, why)| format!("\n  `{name}`: {why}")));
    if !fatal.is_empty() {
        return Err(format!("these operations do not work{fatal}").into());
    }
    let outcome = ScriptOutcome { tried: lines(session, &failures), ..ScriptOutcome::default() };
    session.channel.set_outcome(outcome);
    Ok(())
}

fn dropped_operations(api: &ApiFile) -> Vec<OperationFailure> {
    let creations = api.resources.iter().filter_map(|it| Some((format!("create {}", it.name), it.dropped.clone()?)));
    let others = api.operations.iter().filter_map(|it| Some((it.name.clone(), it.dropped.clone()?)));
    creations.chain(others).collect()
}

/// Learning keeps a resource even if its list or its deletion fails.
async fn try_reads_and_deletions(app: &mut TestedApp) -> ApiResult<Vec<OperationFailure>> {
    let is_untried = |it: &ApiOperation| it.kind != OperationKind::Create && !app.api.operations.contains(it);
    let untried = Vec::from_iter(app.api.usable_operations().filter(is_untried));
    let mut failures = Vec::new();
    for operation in untried {
        let ApiOperation { name, dropped, .. } = verified(app, operation).await?;
        failures.extend(dropped.filter(|why| why != NO_CHANGE).map(|why| (name, why)));
    }
    app.remove_objects().await;
    Ok(failures)
}

fn lines(session: &ApiSession, failures: &[OperationFailure]) -> Vec<String> {
    let working = session.app.api.usable_operations().filter(|it| failures.iter().all(|(name, _)| *name != it.name));
    let mut lines = Vec::from_iter(working.map(|it| format!("works      {}: {}", it.name, it.request.endpoint())));
    lines.extend(failures.iter().map(|(name, why)| format!("fails      {name}: {why}")));
    lines.extend(session.app.api.skipped.iter().map(|(endpoint, why)| format!("not tried  {endpoint}: {why}")));
    lines.extend(session.record.notes.iter().map(|note| format!("note: {note}")));
    lines.extend(session.record.left_behind());
    lines
}
