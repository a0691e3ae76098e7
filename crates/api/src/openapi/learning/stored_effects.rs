//! Finds the tables and the keys in which an operation stores what no read shows.

use std::collections::{BTreeMap, BTreeSet};

use calls::CallKind;
use runner::calls::CallRecord;
use serde_json::Value;

use crate::engine::abort::ApiResult;
use crate::engine::file::ApiOperation;
use crate::engine::judging::bookkeeping::{TableUse, is_bookkeeping, is_named_like_bookkeeping};
use crate::engine::judging::model::SetId;
use crate::engine::judging::view::{View, ViewKind};
use crate::engine::text::names_table;
use crate::openapi::sending::objects::{self, ACCEPTED_WAIT};
use crate::openapi::sending::{TestedApp, rows};

type Stored = BTreeMap<View, Vec<Value>>;

/// What the stores had of some fresh objects, around one operation.
struct WatchedOperation {
    before: Stored,
    after: Stored,
    /// Once workers have had their time.
    later: Stored,
    calls: Vec<CallRecord>,
}

/// Sends the operation to fresh objects. Returns what it changes, without logs and queues.
pub(super) async fn written_views(app: &mut TestedApp, operation: &ApiOperation) -> ApiResult<Vec<View>> {
    if !rows::watch(app).await? {
        return Ok(Vec::new());
    }
    let set = objects::prepare(app, std::slice::from_ref(operation)).await?;
    let before = read(app, set).await?;
    let filled = objects::fill(app, set, operation, 0).await?;
    let response = objects::send(app, set, operation, &filled).await?.success(&operation.request)?;
    let calls = app.calls.since(response.sent).await?.unwrap_or_default();
    let after = read(app, set).await?;
    if after == before {
        return Ok(Vec::new());
    }
    app.channel.sleep(ACCEPTED_WAIT).await?;
    Ok(WatchedOperation { before, after, later: read(app, set).await?, calls }.data_views(&operation.resource))
}

async fn read(app: &mut TestedApp, set: SetId) -> ApiResult<Stored> {
    let observation = app.objects.observation(&app.api, set);
    rows::of_trial(app, &observation).await
}

impl WatchedOperation {
    fn data_views(&self, resource: &str) -> Vec<View> {
        let mut changed = BTreeSet::from_iter(self.before.keys().chain(self.after.keys()));
        changed.retain(|view| self.before.get(view) != self.after.get(view));
        let is_whole_effect = changed.iter().all(|view| is_named_like_bookkeeping(&view.subject));
        // A parent may have the same id by chance.
        let names_resource = |view: &View| view.subject.contains(&format!("<{resource}>"));
        let has_own_key = changed.iter().any(|view| names_resource(view));
        changed.retain(|view| match view.kind {
            ViewKind::Keys => names_resource(view) || !has_own_key,
            _ => !is_bookkeeping(&view.subject, &TableUse { is_whole_effect, ..self.use_of(view) }),
        });
        changed.into_iter().cloned().collect()
    }

    fn use_of(&self, view: &View) -> TableUse {
        let [before, after, later] =
            [&self.before, &self.after, &self.later].map(|stored| stored.get(view).map_or(&[][..], Vec::as_slice));
        let first_call = self.calls.iter().find(|call| names_table(call, &view.subject));
        TableUse {
            is_written: true,
            is_updated: before.iter().any(|row| !after.contains(row)),
            is_checked: first_call.is_some_and(|call| call.kind == CallKind::Read),
            has_worker: after != later,
            ..TableUse::default()
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_table_is_left_out_for_how_it_is_used() {
        // Each view with its rows before the operation, after it, and later.
        for (views, expected) in [
            (json!({"row of token_balances": [[5], [4], [4]], "row of gifts": [[], [1], [1]]}), "gifts token_balances"),
            (json!({"row of session_bookings": [[], [1], [1]]}), "session_bookings"),
            (json!({"row of audit_log": [[1], [1, 2], [1, 2]], "row of gifts": [[], [1], [1]]}), "gifts"),
            (json!({"row of jobs": [[], [1], []]}), ""),
            (json!({"keys likes:<post>": [[], [1], [1]], "keys likes:<blog>": [[], [1], [1]]}), "likes:<post>"),
        ] {
            let [before, after, later] = [0, 1, 2].map(|time| {
                let all = views.as_object().unwrap().iter();
                all.map(|(view, rows)| (view.as_str().into(), rows[time].as_array().unwrap().clone())).collect()
            });
            let found = WatchedOperation { before, after, later, calls: Vec::new() }.data_views("post");
            assert_eq!(Vec::from_iter(found.into_iter().map(|view| view.subject)).join(" "), expected);
        }
    }
}
