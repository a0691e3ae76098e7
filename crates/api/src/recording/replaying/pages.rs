//! Reads what the users of a recording see after some of its steps.

use std::collections::BTreeSet;

use import::values::without_origin;

use super::replay::Replay;
use crate::engine::abort::ApiResult;
use crate::engine::file::recording::{StepId, StepRole, endpoint_of};
use crate::engine::judging::answers::ApiResponse;
use crate::engine::judging::observation::Observation;
use crate::engine::judging::pages;
use crate::engine::judging::state::ApiState;

const MAX_PAGES: usize = 6;

/// The recorded pages that show the effect of some steps.
pub(super) struct RecordedPages {
    pages: Vec<StepId>,
    /// Those of the users who come only after the steps.
    later_logins: Vec<StepId>,
}

impl RecordedPages {
    /// Those that read most of the compared tables, and of those the nearest.
    pub fn choose(replay: &Replay, steps: &[StepId]) -> RecordedPages {
        let Replay { file, recording, .. } = replay;
        let user_of = |index: usize| recording.steps[index].user;
        let present = BTreeSet::from_iter((0..steps[0].index).chain(steps.iter().map(|id| id.index)).map(user_of));
        let is_login = |index: usize| recording.steps[index].has_password && file.step(index).role == StepRole::Setup;
        let is_sign_up = |index: usize| !file.step(index).renames.is_empty();
        // Somebody who logs in later is a reader. One who signs up later would change the state.
        let later_login = |page: usize| {
            let has_signed_up = (steps[0].index..page).any(|it| user_of(it) == user_of(page) && is_sign_up(it));
            if has_signed_up || present.contains(&user_of(page)) {
                return None;
            }
            (steps[0].index..page).rfind(|index| user_of(*index) == user_of(page) && is_login(*index))
        };
        let is_page = |index: &usize| {
            replay.is_plain_read(*index) && (present.contains(&user_of(*index)) || later_login(*index).is_some())
        };
        let mut all = Vec::from_iter((0..recording.steps.len()).filter(is_page));
        all.sort_by_key(|&index| {
            // Earlier pages count as further away.
            let distance = |id: &StepId| id.index.abs_diff(index) * if index < id.index { 3 } else { 1 };
            let tables = file.step(index).tables.iter().filter(|table| !file.ignore.contains(table)).count();
            (std::cmp::Reverse(tables), steps.iter().map(distance).min())
        });
        let mut seen = BTreeSet::new();
        all.retain(|index| seen.insert((user_of(*index), endpoint_of(&recording.steps[*index].name))));
        all.truncate(MAX_PAGES);
        let later_logins = BTreeSet::from_iter(all.iter().copied().filter_map(later_login).map(StepId::first));
        let mut pages = Vec::from_iter(all.iter().copied().map(StepId::first));
        if steps.iter().any(|id| id.is_second_user) {
            let is_own = |index: &usize| file.step(*index).is_repeated && present.contains(&user_of(*index));
            pages.extend(all.into_iter().filter(is_own).map(StepId::second));
        }
        RecordedPages { pages, later_logins: Vec::from_iter(later_logins) }
    }

    pub fn only(page: StepId) -> RecordedPages {
        RecordedPages { pages: vec![page], later_logins: Vec::new() }
    }

    /// Call it once for each execution, before its pages are read.
    pub async fn log_in(&self, replay: &mut Replay) -> ApiResult<()> {
        for &login in &self.later_logins {
            replay.reload_pages(login).await?;
            replay.send(login).await?;
        }
        Ok(())
    }

    pub async fn read(&self, replay: &mut Replay) -> ApiResult<ApiState> {
        let mut observation = Observation::default();
        let mut users = BTreeSet::new();
        for &id in &self.pages {
            let step = &replay.recording.steps[id.index];
            // The first page of a user shows the messages of the requests, which are no state.
            let may_have_messages = step.response.json.is_null() && users.insert((step.user, id.is_second_user));
            let mut response = ApiResponse::default();
            for _ in 0..=usize::from(may_have_messages) {
                let request = replay.fill(id);
                response = replay.exchange(&request).await?;
                replay.store_cookies(id, &response);
            }
            observation.clock = response.headers("date").find_map(drivers::http::cookies::unix_seconds);
            if !response.is_inconclusive() {
                observation.readings.push(pages::reading(&replay.file.name(id), &response));
            }
        }
        Ok(observation.into())
    }
}

/// The shapes of the lines that the user of a step sees: in its response, or where that leads. If it leads
/// nowhere, then where the response of a trial has led.
pub(super) async fn messages(
    replay: &mut Replay,
    id: StepId,
    response: &ApiResponse,
    in_trial: Option<&ApiResponse>,
) -> ApiResult<Vec<String>> {
    replay.store_cookies(id, response);
    let mut page = response.clone();
    let location = response.redirect().or(in_trial.and_then(ApiResponse::redirect));
    if let Some(target) = location.and_then(|location| own_target(replay, id, location)) {
        page = replay.visit(id, &target).await?;
        replay.store_cookies(id, &page);
    }
    if page.json.is_null() {
        Ok(import::html::lines(&page.text).iter().map(|line| pages::line_shape(line)).collect())
    } else {
        Ok(Vec::from_iter(pages::has_errors(&page.json).then(|| "errors".into())))
    }
}

/// The path of a redirect; `None` if it leads to another host.
fn own_target(replay: &mut Replay, id: StepId, location: &str) -> Option<String> {
    let request = replay.fill(id).request;
    let base = url::Url::parse(&format!("http://{}{}", request.header("host")?, request.target)).ok()?;
    let mut url = base.join(location).ok()?;
    url.set_fragment(None);
    let host = &url[url::Position::BeforeHost..url::Position::AfterPort];
    let is_other_service = url.port() != base.port() && replay.recording.steps.iter().any(|step| step.host() == host);
    (url.host() == base.host() && !is_other_service).then(|| without_origin(url.as_str()).into())
}
