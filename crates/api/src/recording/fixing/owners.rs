//! Finds the columns that are no part of the application's rule, although both rows of a double click agree in them.
//!
//! An index on a seat and its user would end the double click, and still let two users book that seat.

use std::collections::{BTreeMap, BTreeSet};

use super::variations::Variation;
use crate::engine::abort::ApiResult;
use crate::engine::file::recording::StepId;
use crate::recording::replaying::replay::Replay;
use crate::recording::replaying::visits;
use crate::stores::{Mark, RowChange};

/// The names of the columns, by table.
pub(crate) type OwnerColumns = BTreeMap<String, BTreeSet<String>>;

/// Sends a step as the second user, with the first user's deciding input. If the first user is then refused, the
/// columns in which their new rows differ only say whose row it is.
pub(crate) async fn find(replay: &mut Replay, index: usize, variations: &[Variation]) -> ApiResult<OwnerColumns> {
    let [first, second] = [StepId::first(index), StepId::second(index)];
    replay.go_to(second).await?;
    let deciding = BTreeSet::from_iter(variations.iter().filter_map(Variation::only_value));
    let mut input = replay.fill(first).request.values();
    input.retain(|(_, value)| deciding.contains(value));
    let users = replay.users.clone();
    let start = replay.stores.mark().await?;

    let of_first = send(replay, first, &[], &start).await?;
    replay.users = users.clone();
    replay.undo(&start).await?;

    let input = Vec::from_iter(input.into_iter().map(|(context, value)| (context.name, value)));
    let of_second = send(replay, second, &input, &start).await?;
    let is_first_refused = send(replay, first, &[], &start).await?.is_none();
    replay.users = users;
    replay.undo(&start).await?;

    Ok(match (of_first, of_second) {
        (Some(one), Some(other)) if is_first_refused => differing_columns(&one, &other),
        _ => OwnerColumns::new(),
    })
}

/// Returns the changes since `start`, unless the request is refused. `input` has the names and values of fields.
async fn send(
    replay: &mut Replay,
    id: StepId,
    input: &[(String, String)],
    start: &Mark,
) -> ApiResult<Option<Vec<RowChange>>> {
    let fill = |replay: &mut Replay| {
        let mut sent = replay.fill(id);
        sent.request = sent.request.with_values(&mut |context, _| {
            input.iter().find(|(name, _)| *name == context.name).map(|(_, value)| value.clone())
        });
        sent
    };
    if visits::repeat_with(replay, id, &fill).await?.is_accepted {
        replay.changes(Some(start)).await.map(Some)
    } else {
        Ok(None)
    }
}

fn differing_columns(one: &[RowChange], other: &[RowChange]) -> OwnerColumns {
    let mut found = OwnerColumns::new();
    for change in one.iter().filter(|change| change.before.is_none()) {
        let rivals = other.iter().filter(|it| it.table == change.table && it.before.is_none()).flat_map(|it| &it.after);
        let rivals = Vec::from_iter(rivals);
        for (column, value) in change.after.iter().flatten() {
            if !rivals.is_empty() && rivals.iter().all(|row| row.get(column) != Some(value)) {
                found.entry(change.table.clone()).or_default().insert(column.clone());
            }
        }
    }
    found
}
