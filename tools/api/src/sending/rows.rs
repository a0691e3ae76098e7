//! Reads the rows of a trial's objects, for the writes whose effect no request returns.
//!
//! The journal of the database is installed when it is first needed. That takes virtual time, where the
//! run has created the database. Nothing is undone: each trial has fresh objects.

use std::collections::BTreeMap;

use serde_json::Value;
use stores::{Mark, RowChange, Stores};

use super::TestedApp;
use crate::abort::{Sent, attempt};
use crate::channel::sandbox::Sandbox;
use crate::judging::bookkeeping::is_named_like_bookkeeping;
use crate::judging::observation::Observation;
use crate::judging::own_rows;

const NO_ROWS: &str = "its effect shows only in rows, which are seen in virtual time, in PostgreSQL or MariaDB";

#[derive(Default)]
pub(crate) enum RowJournal {
    #[default]
    Unopened,
    Unavailable,
    /// With the state before the oldest trial that is still observed.
    Open(Stores, Mark),
}

/// The tables that can be compared; none where no rows are seen. Call it before a trial's objects are created.
pub(crate) async fn tables(app: &mut TestedApp) -> Sent<Vec<String>> {
    if matches!(app.rows, RowJournal::Unopened) {
        app.rows = attempt(open(app).await)?.unwrap_or(RowJournal::Unavailable);
    }
    let RowJournal::Open(stores, mark) = &mut app.rows else { return Ok(Vec::new()) };
    if app.objects.sets().is_empty() {
        *mark = stores.mark().await?;
    }
    Ok(stores.tables().keys().filter(|table| !is_named_like_bookkeeping(table)).cloned().collect())
}

/// Fails unless these tables are watched.
pub(crate) async fn require(app: &mut TestedApp, needed: &[&String]) -> Sent<()> {
    tables(app).await?;
    let RowJournal::Open(stores, _) = &app.rows else { return Err(NO_ROWS.into()) };
    match needed.iter().find(|table| !stores.tables().contains_key(**table)) {
        Some(table) => Err(format!("the database has no table `{table}`").into()),
        None => Ok(()),
    }
}

async fn open(app: &mut TestedApp) -> Sent<RowJournal> {
    let sandbox = Sandbox::new(app.client.settings.hook.clone(), app.channel.clone());
    let services = sandbox.running_services().await?;
    let mut stores = Stores::open(Box::new(sandbox), &services).await?;
    if !stores.has_rows() {
        return Ok(RowJournal::Unavailable);
    }
    let mark = stores.mark().await?;
    Ok(RowJournal::Open(stores, mark))
}

/// The rows of the observed trial, by their tables.
pub(crate) async fn of_trial(app: &mut TestedApp, observation: &Observation) -> Sent<BTreeMap<String, Vec<Value>>> {
    let (stores, changes) = changes(app).await?;
    Ok(own_rows::select(stores.tables(), &changes, observation))
}

/// The first new row that has this text, with its table.
pub(crate) async fn with_text(app: &mut TestedApp, text: &str) -> Sent<Option<(String, Value)>> {
    let (_, changes) = changes(app).await?;
    let inserted =
        changes.into_iter().filter(|change| change.before.is_none() && !is_named_like_bookkeeping(&change.table));
    let mut rows = inserted.filter_map(|change| Some((change.table, Value::from(change.after?))));
    Ok(rows.find(|(_, row)| row.to_string().contains(text)))
}

async fn changes(app: &mut TestedApp) -> Sent<(&mut Stores, Vec<RowChange>)> {
    let RowJournal::Open(stores, mark) = &mut app.rows else { return Err(NO_ROWS.into()) };
    let changes = stores.changes(mark).await?;
    Ok((stores, changes))
}
