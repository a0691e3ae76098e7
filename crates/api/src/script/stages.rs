//! What a run does in each of its stages.

use runner::{ScriptInput, ScriptStage, WorkloadScript};

use crate::engine::abort::ApiResult;
use crate::engine::channel::RequestChannel;
use crate::engine::channel::generator::ApiGenerator;
use crate::engine::file::{ApiFile, ApiOperation};
use crate::openapi::learning;
use crate::results::output::logs::NodeLogs;
use crate::script::session::ApiSession;
use crate::script::settings::{ApiSettings, ApiSource};
use crate::script::testing::durability::{self, Acknowledged};
use crate::script::testing::objects::{test_calls, test_pair};
use crate::script::testing::{recorded, restarts};
use crate::script::try_report;

/// Those of `api.pairs` and `api.calls`.
#[derive(Default)]
struct NamedOperations {
    pairs: Vec<Vec<ApiOperation>>,
    with_call_faults: Vec<ApiOperation>,
}

pub(crate) fn start(mut settings: ApiSettings, input: &ScriptInput<'_>) -> Box<dyn WorkloadScript> {
    settings.learns |= input.is_trial;
    let channel = RequestChannel::default();
    let session = ApiSession::new(channel.clone(), settings, input);
    if session.settings.has_recording() {
        return Box::new(ApiGenerator::new(channel, recorded::run(session)));
    }
    Box::new(ApiGenerator::new(channel, run(session, NodeLogs::new(input))))
}

async fn run(mut session: ApiSession, logs: NodeLogs) {
    let session = &mut session;
    let named = prepare(session).await.unwrap_or_else(|why| {
        fail(session, why.to_string(), &logs);
        NamedOperations::default()
    });
    session.enter(ScriptStage::Load).await;
    let mut acknowledged = Vec::new();
    if !session.settings.names_operations() {
        acknowledged = durability::send_load(&mut session.app, &mut session.rng).await;
    }
    if !session.settings.restarts.is_empty() {
        session.record.restart = restarts::test(&mut session.app, session.recovery_timeout).await;
    }
    for pair in &named.pairs {
        test_pair(session, pair).await;
    }
    for operation in &named.with_call_faults {
        test_calls(session, operation).await;
    }
    // After the last fault, the application must still work.
    let last_hit = named.with_call_faults.iter().rfind(|it| session.record.call_faults.contains_key(&it.name));
    acknowledged.extend(last_hit.map(|operation| Acknowledged::new(&session.app.api, operation)));
    session.enter(ScriptStage::Check).await;
    durability::check(session, &acknowledged).await;
    session.app.client.flush_results().await;
    session.enter(ScriptStage::CleanUp).await;
    session.app.remove_objects().await;
    session.save_record();
}

/// Ends a run that could not be prepared, unless an interrupt is the cause.
fn fail(session: &mut ApiSession, mut why: String, logs: &NodeLogs) {
    if session.channel.check_stage().is_err() {
        return;
    }
    // Learning may have stopped at harm, so no search must go on with its earlier steps.
    if session.record.learning.is_unfinished {
        session.record.learnt = None;
    }
    let is_application_in_doubt = session.channel.requests() > 0 && !session.record.has_working_resources();
    if is_application_in_doubt && !session.settings.is_attached {
        why += &logs.quote();
    }
    session.channel.fail(why);
}

/// Reads or learns the API, and logs in.
async fn prepare(session: &mut ApiSession) -> ApiResult<NamedOperations> {
    match session.settings.source.clone() {
        ApiSource::Unusable(why) => return Err(why.into()),
        ApiSource::Recording => unreachable!("a recording has its own script"),
        ApiSource::OpenApi { name, text } => {
            let text = learning::source::read_openapi(session, &name, &text).await?;
            learning::from_openapi(session, &text).await?;
        }
        ApiSource::Served(path) => {
            let text = learning::source::fetch_openapi(session, &path).await?;
            learning::from_openapi(session, &text).await?;
        }
        ApiSource::File { name, text } => {
            session.app.api = ApiFile::parse(&name, &text).map_err(String::from)?;
            session.app.client.login = session.app.api.login.clone();
            session.app.client.success = session.app.api.success.clone();
            // A fault may have hit the start. The first request then logs in.
            let logged_in = session.app.client.log_in("").await;
            if session.settings.learns || (400..500).contains(&session.app.client.last_status) {
                logged_in?;
            }
            if session.settings.learns {
                learning::from_file(session).await?;
            } else {
                learning::answers::learn_if_unknown(&mut session.app).await?;
            }
        }
    }
    if session.settings.learns {
        session.channel.check_stage()?;
        session.record.learning.is_unfinished = session.record.learning.is_cut_short;
        learning::progress::save(session);
    }
    if session.app.api.usable_resources().next().is_none() {
        let notes = String::from_iter(session.record.notes.iter().map(|note| format!("\nnote: {note}")));
        return Err((learning::why_nothing_works(session) + &notes).into());
    }
    let find = |name: &String| session.app.api.operation(name).ok_or(format!("the API has no operation `{name}`"));
    let find_pair = |names: &Vec<String>| match names.len() {
        1 | 2 => names.iter().map(find).collect(),
        _ => Err("each of `api.pairs` has one or two names".to_string()),
    };
    let named = NamedOperations {
        pairs: session.settings.pairs.iter().map(find_pair).collect::<Result<_, _>>()?,
        with_call_faults: session.settings.calls.operations.iter().map(find).collect::<Result<_, _>>()?,
    };
    if session.is_trial {
        let operations = Vec::from_iter(named.pairs.iter().flatten().chain(&named.with_call_faults));
        try_report::conclude(session, &operations).await?;
    }
    Ok(named)
}
