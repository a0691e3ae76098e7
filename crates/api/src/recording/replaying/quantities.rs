//! Learns from the rows of the first replay which writes may meet a limit, and which numbers may be one.
//!
//! These are only guesses. The control of a test decides.

use std::collections::{BTreeMap, BTreeSet};

use crate::stores::{Row, RowChange};
use base::names::is_id;
use serde_json::Value;

use super::ownership::inserted_rows;
use super::replay::Replay;
use super::watching::WatchedStep;
use crate::engine::abort::ApiResult;
use crate::engine::file::limits::LimitingNumber;
use crate::engine::file::template::plain_text;
use crate::engine::judging::rows::{RowReader, is_version};

const MAX_NUMBERS_PER_WRITE: usize = 4;
/// A larger number is a time or an id.
const MAX_QUANTITY: i64 = 100_000_000;

/// A table, and the values of a primary key.
type RowId = (String, Vec<String>);

/// A row as it was when the recording first met it.
struct KnownRow {
    cells: Row,
    creator: Option<[usize; 2]>,
}

/// A column that may limit a write.
struct Guess {
    row: RowId,
    column: String,
    lowest: i64,
    /// Whether new rows refer to its row. They may count only once a later step has finished them.
    is_of_parent: bool,
}

struct QuantityReader<'a> {
    reader: RowReader<'a>,
    rows: &'a BTreeMap<RowId, KnownRow>,
    changes: Vec<&'a RowChange>,
    /// The values of the request.
    sent: BTreeSet<String>,
}

pub(super) async fn assign(replay: &mut Replay, watched: &[WatchedStep]) -> ApiResult<()> {
    let writes = Vec::from_iter(replay.file.writes().filter(|index| !replay.recording.steps[*index].is_read));
    let mut rows = written_rows(&replay.row_reader(), watched);
    let parents_of = |index: &usize| parents(&replay.row_reader(), &watched[*index].activity.changes);
    for id in BTreeSet::from_iter(writes.iter().flat_map(parents_of).map(|(id, _)| id)) {
        // A reference that we have guessed from a name may not fit the key.
        if !rows.contains_key(&id)
            && let Ok(Some(cells)) = replay.stores.find_row(&id.0, &id.1).await
        {
            rows.insert(id, KnownRow { cells, creator: None });
        }
    }
    let last_repeated = writes.iter().copied().rfind(|index| replay.file.step(*index).is_repeated);
    for index in writes {
        let reader = replay.row_reader();
        let changes = Vec::from_iter(watched[index].activity.changes.iter().filter(|it| reader.is_compared(it)));
        let quantities = QuantityReader { reader, rows: &rows, changes, sent: sent_values(&watched[index]) };
        let is_cumulative = quantities.is_cumulative() && !replay.recording.steps[index].has_password;
        let is_edit = quantities.is_edit();
        let number = |guess| limiting_number(replay, watched, &rows, guess, [index, last_repeated.unwrap_or(index)]);
        let mut numbers = Vec::from_iter(quantities.guesses().into_iter().filter_map(number));
        let mut seen = BTreeSet::new();
        numbers.retain(|number| seen.insert(number.name()));
        numbers.truncate(MAX_NUMBERS_PER_WRITE);
        let learnt = replay.file.step_mut(index);
        learnt.is_cumulative = is_cumulative;
        learnt.is_edit = is_edit;
        learnt.numbers = numbers;
    }
    Ok(())
}

/// Takes the index of the write, and that of the last one which the second user repeats.
fn limiting_number(
    replay: &Replay,
    watched: &[WatchedStep],
    rows: &BTreeMap<RowId, KnownRow>,
    Guess { row, column, lowest, is_of_parent }: Guess,
    [index, last_repeated]: [usize; 2],
) -> Option<LimitingNumber> {
    let KnownRow { cells, creator } = rows.get(&row)?;
    let usual = whole_number(cells.get(&column)?).filter(|usual| lowest > 0 && *usual >= lowest)?;
    // The application has computed it, as it does the total of an order.
    if creator.is_some_and(|[step, _]| step == index || !sent_values(&watched[step]).contains(&usual.to_string())) {
        return None;
    }
    let is_own = creator.is_some_and(|[step, _]| replay.file.step(step).is_sent_twice());
    let is_shared = replay.file.step(index).is_repeated && !is_own;
    let mut last_steps = vec![index];
    last_steps.extend((is_shared && is_of_parent && last_repeated > index).then_some(last_repeated));
    let key = if creator.is_some() { Vec::new() } else { row.1 };
    Some(LimitingNumber { table: row.0, column, key, creator: *creator, usual, lowest, last_steps, is_shared })
}

fn written_rows(reader: &RowReader<'_>, watched: &[WatchedStep]) -> BTreeMap<RowId, KnownRow> {
    let mut all = BTreeMap::new();
    for (index, step) in watched.iter().enumerate() {
        let mut counts: BTreeMap<&String, usize> = BTreeMap::new();
        for (table, row) in inserted_rows(&step.activity.changes) {
            let count = counts.entry(table).or_default();
            all.insert(row_id(reader, table, row), KnownRow { cells: row.clone(), creator: Some([index, *count]) });
            *count += 1;
        }
        for change in &step.activity.changes {
            if let Some(row) = &change.before {
                all.entry(row_id(reader, &change.table, row)).or_insert(KnownRow { cells: row.clone(), creator: None });
            }
        }
    }
    all
}

/// The rows to which new ones refer, each with such a new row.
fn parents<'a>(reader: &RowReader<'_>, changes: impl IntoIterator<Item = &'a RowChange>) -> Vec<(RowId, &'a Row)> {
    let mut all = Vec::new();
    for change in changes.into_iter().filter(|change| reader.is_compared(change)) {
        let Some(row) = &change.after else { continue };
        let is_new = |(column, value): &(&String, &Value)| {
            !value.is_null() && change.before.as_ref().is_none_or(|before| before.get(*column) != Some(value))
        };
        for (column, value) in row.iter().filter(is_new) {
            let parent = reader.tables.keys().find(|parent| reader.refers_to(&change.table, column, parent));
            all.extend(parent.map(|parent| ((parent.clone(), vec![plain_text(value)]), row)));
        }
    }
    all
}

fn row_id(reader: &RowReader<'_>, table: &str, row: &Row) -> RowId {
    (table.into(), reader.key_values(table, row))
}

fn sent_values(step: &WatchedStep) -> BTreeSet<String> {
    let values = step.outcome.sent.request.values().into_iter().map(|(_, value)| value);
    values.map(|value| value.parse::<f64>().map_or(value, |number| number.to_string())).collect()
}

fn whole_number(cell: &Value) -> Option<i64> {
    cell.as_f64().filter(|number| number.fract() == 0.0 && number.abs() < MAX_QUANTITY as f64).map(|it| it as i64)
}

impl QuantityReader<'_> {
    fn is_cumulative(&self) -> bool {
        let is_counted = |(column, cell): (&String, &Value)| {
            cell.is_number() && !is_version(column) && !self.sent.contains(&plain_text(cell))
        };
        self.changes.iter().any(|change| change.before.is_none() || changed_cells(change).any(is_counted))
    }

    fn is_edit(&self) -> bool {
        let is_sent_text = |(_, cell): (&String, &Value)| cell.as_str().is_some_and(|text| self.sent.contains(text));
        !self.is_cumulative() && self.changes.iter().any(|change| changed_cells(change).any(is_sent_text))
    }

    /// The likeliest first: a number that falls, one beside a number that rises, and one of a parent.
    fn guesses(&self) -> Vec<Guess> {
        let mut falling = Vec::new();
        let mut beside = Vec::new();
        for change in &self.changes {
            let (Some(before), Some(after)) = (&change.before, &change.after) else { continue };
            let row = row_id(&self.reader, &change.table, before);
            let Some(first) = self.rows.get(&row) else { continue };
            let guess = |column: &String, lowest| Guess {
                row: row.clone(),
                column: column.clone(),
                lowest,
                is_of_parent: false,
            };
            for (column, new) in self.quantities(&change.table, after) {
                let [old, at_first] =
                    [before, &first.cells].map(|it| it.get(column).and_then(whole_number).unwrap_or(0));
                if new < old {
                    falling.push(guess(column, at_first - new));
                } else if new > old {
                    let others =
                        self.quantities(&change.table, after).filter(|(it, _)| before.get(*it) == after.get(*it));
                    beside.extend(others.map(|(other, _)| guess(other, new)));
                }
            }
        }
        let parents = parents(&self.reader, self.changes.iter().copied()).into_iter();
        falling.into_iter().chain(beside).chain(parents.flat_map(|(row, child)| self.of_parent(row, child))).collect()
    }

    /// Its children count once each, or with an amount that the request has sent.
    fn of_parent(&self, row: RowId, child: &Row) -> Vec<Guess> {
        let Some(parent) = self.rows.get(&row) else { return Vec::new() };
        let amounts = child.iter().filter(|(column, _)| !is_id(column)).filter_map(|(_, cell)| whole_number(cell));
        let lowest = amounts.filter(|it| *it > 0 && self.sent.contains(&it.to_string())).min().unwrap_or(1);
        // A 1 is mostly a flag or a position.
        let columns = self.quantities(&row.0, &parent.cells).filter(|(_, value)| *value > 1);
        columns
            .map(|(column, _)| Guess { row: row.clone(), column: column.clone(), lowest, is_of_parent: true })
            .collect()
    }

    /// The whole numbers of a row that are neither keys nor versions.
    fn quantities<'r>(&'r self, table: &'r str, row: &'r Row) -> impl Iterator<Item = (&'r String, i64)> {
        let schema = self.reader.tables.get(table).filter(|schema| !schema.key.is_empty());
        let is_key = move |column: &String| {
            is_id(column) || schema.is_none_or(|it| it.key.contains(column) || it.references.contains_key(column))
        };
        let plain = row.iter().filter(move |(column, _)| !is_key(column) && !is_version(column));
        plain.filter_map(|(column, cell)| Some((column, whole_number(cell)?)))
    }
}

/// Those of an update, with their new values.
pub(super) fn changed_cells(change: &RowChange) -> impl Iterator<Item = (&String, &Value)> {
    let is_changed =
        |(column, cell): &(&String, &Value)| change.before.as_ref().is_some_and(|it| it.get(*column) != Some(cell));
    change.after.iter().flatten().filter(is_changed)
}
