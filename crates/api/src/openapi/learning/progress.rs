//! Between two steps of learning: saves what is known so far, and tests the first pairs of it.

use std::ops::ControlFlow;

use crate::engine::abort::ApiResult;
use crate::engine::file::{ApiOperation, LEARNT_FILE};
use crate::openapi::proposing::pairs;
use crate::results::record::learning::LearningRecord;
use crate::script::session::ApiSession;
use crate::script::testing;

/// Pairs get about one in so many requests, so that they do not keep a large API from being learnt.
const PAIR_SHARE_DIVISOR: u64 = 3;
/// Until so many writes have been tried, every step is saved.
const FREQUENT_SAVES: usize = 32;
/// Saving takes longer as more is learnt. So after that, the requests must grow by one in so many between two saves.
const SAVE_DIVISOR: u64 = 10;

/// The run's objects must be removed, and `session.app.api` consistent. Breaks if learning has to end.
pub(super) async fn step_done(
    session: &mut ApiSession,
    writes_tried: usize,
    writes: usize,
) -> ApiResult<ControlFlow<()>> {
    // An interrupt makes requests fail, so the last step may have dropped what works.
    session.channel.check_stage()?;
    let has_tried_all = writes_tried >= writes && session.record.learning.writes_tried < writes;
    let is_save_due = session.channel.requests() >= session.requests_at_save + session.requests_at_save / SAVE_DIVISOR;
    session.record.learning.writes_tried = writes_tried.min(writes);
    session.record.learning.writes = writes;
    session.record.learning.is_unfinished = true;
    if is_save_due || writes_tried < FREQUENT_SAVES || has_tried_all {
        save(session);
    }
    while let Some(pair) = next_pair(session) {
        test_pair(session, &pair).await?;
    }
    let must_end =
        session.record.has_working_resources() && session.files.folder.file(LearningRecord::END_FILE).exists();
    session.record.learning.is_cut_short = must_end;
    Ok(if must_end { ControlFlow::Break(()) } else { ControlFlow::Continue(()) })
}

/// Writes the API file and the record.
pub(crate) fn save(session: &mut ApiSession) {
    session.requests_at_save = session.channel.requests();
    let mut api = session.app.api.clone();
    if session.record.learning.is_unfinished {
        api.remove_unused_objects();
    }
    session.files.write(LEARNT_FILE, &api.to_toml());
    session.record.add_learnt(&api);
    session.save_record();
}

/// None comes after a finding: each bug may damage the data on which learning goes on.
fn next_pair(session: &ApiSession) -> Option<[ApiOperation; 2]> {
    let learning = &session.record.learning;
    let is_wanted = session.settings.tests_while_learning && learning.finding.is_none();
    let has_had_share = learning.pair_requests * PAIR_SHARE_DIVISOR > session.channel.requests();
    if !is_wanted || has_had_share || session.record.has_left_too_many() {
        return None;
    }
    pairs::basic(&session.app.api).into_iter().find(|pair| !learning.tried_pairs.contains(&pairs::names(pair)))
}

async fn test_pair(session: &mut ApiSession, pair: &[ApiOperation]) -> ApiResult<()> {
    let requests_before = session.channel.requests();
    testing::objects::test_pair(session, pair).await;
    let learning = &mut session.record.learning;
    learning.pair_requests += session.channel.requests() - requests_before;
    learning.tried_pairs.insert(pairs::names(pair));
    learning.pairs.clone_from(&session.record.pairs);
    if let Some(finding) = session.record.findings.first() {
        learning.finding = Some((session.files.folder.id(), finding.clone()));
        // The finding may need operations that are not saved yet.
        save(session);
    }
    session.save_record();
    session.channel.check_stage()
}
