//! Reads the rows and the keys of a trial's objects, for the writes whose effect no request returns.
//!
//! The journal of the database is installed when it is first needed. That takes virtual time, where the
//! run has created the database. Nothing is undone: each trial has fresh objects.

use std::collections::BTreeMap;

use crate::stores::{Mark, Stores};
use serde_json::Value;

use super::TestedApp;
use crate::engine::abort::{ApiResult, attempt};
use crate::engine::channel::sandbox::Sandbox;
use crate::engine::judging::bookkeeping::is_named_like_bookkeeping;
use crate::engine::judging::observation::Observation;
use crate::engine::judging::view::{View, ViewKind};
use crate::engine::judging::{keys, own_rows};

const NO_ROWS: &str = "its effect shows only in rows, which are seen in virtual time, in an SQL database";

#[derive(Default)]
pub(crate) enum RowJournal {
    #[default]
    Unopened,
    Unavailable,
    /// With the state before the oldest trial that is still observed.
    Open(Stores, Mark),
}

/// Returns whether any rows are seen. Call it before a trial's objects are created.
pub(crate) async fn watch(app: &mut TestedApp) -> ApiResult<bool> {
    if matches!(app.rows, RowJournal::Unopened) {
        app.rows = attempt(open(app).await)?.unwrap_or(RowJournal::Unavailable);
    }
    let RowJournal::Open(stores, mark) = &mut app.rows else { return Ok(false) };
    if app.objects.sets().is_empty() {
        *mark = stores.mark().await?;
    }
    Ok(true)
}

/// Fails unless these views can be read.
pub(crate) async fn require(app: &mut TestedApp, needed: &[&View]) -> ApiResult<()> {
    watch(app).await?;
    let RowJournal::Open(stores, _) = &app.rows else { return Err(NO_ROWS.into()) };
    let mut tables = needed.iter().filter(|view| view.kind == ViewKind::OwnRows).map(|view| &view.subject);
    match tables.find(|table| !stores.tables().contains_key(*table)) {
        Some(table) => Err(format!("the database has no table `{table}`").into()),
        None => Ok(()),
    }
}

async fn open(app: &mut TestedApp) -> ApiResult<RowJournal> {
    let sandbox = Sandbox::new(app.client.settings.hook.clone(), app.channel.clone());
    let services = sandbox.running_services().await?;
    let mut stores = Stores::open(Box::new(sandbox), &services).await?;
    if !stores.has_rows() {
        return Ok(RowJournal::Unavailable);
    }
    let mark = stores.mark().await?;
    Ok(RowJournal::Open(stores, mark))
}

/// The rows and the keys of the observed trial.
pub(crate) async fn of_trial(app: &mut TestedApp, observation: &Observation) -> ApiResult<BTreeMap<View, Vec<Value>>> {
    let (stores, mark) = journal(app)?;
    let changes = stores.changes(mark).await?;
    let rows = own_rows::select(stores.tables(), &changes, observation);
    let keys = keys::of_trial(&stores.key_changes(mark).await?, observation);
    let rows = rows.into_iter().map(|(table, found)| (ViewKind::OwnRows.of(&table), found));
    Ok(rows.chain(keys.into_iter().map(|(pattern, found)| (ViewKind::Keys.of(&pattern), found))).collect())
}

/// The first new row that has this text, with its table. A log may quote the text too, so it comes last.
pub(crate) async fn with_text(app: &mut TestedApp, text: &str) -> ApiResult<Option<(String, Value)>> {
    let (stores, mark) = journal(app)?;
    let inserted = stores.changes(mark).await?.into_iter().filter(|change| change.before.is_none());
    let rows = inserted.filter_map(|change| Some((change.table, Value::from(change.after?))));
    Ok(rows.filter(|(_, row)| row.to_string().contains(text)).min_by_key(|(table, _)| is_named_like_bookkeeping(table)))
}

fn journal(app: &mut TestedApp) -> ApiResult<(&mut Stores, &Mark)> {
    let RowJournal::Open(stores, mark) = &mut app.rows else { return Err(NO_ROWS.into()) };
    Ok((stores, mark))
}
