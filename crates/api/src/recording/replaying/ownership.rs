//! Learns from the rows of the first replay what is a user's own: which ids name their rows, and which of their
//! values must be unique.

use std::collections::{BTreeMap, BTreeSet};

use crate::stores::{Row, RowChange};
use import::values::{ValueContext, is_variable, may_be_token, names_choice, noun};

use super::replay::Replay;
use super::watching::WatchedStep;
use crate::engine::file::recording::StepRole;
use crate::engine::file::template::plain_text;
use crate::engine::judging::rows::RowReader;
use crate::engine::judging::state::looks_like_id;
use crate::openapi::proposing::recorded_pairs::WriteFootprint;
use crate::recording::analysis::request::RecordedRequest;
use crate::recording::analysis::second_user::{self, UserEvidence};

/// A shorter text is in a row by chance, or is one of a few choices.
const MIN_TEXT_BYTES: usize = 3;
/// A word of this length with digits is random.
const MIN_RANDOM_BYTES: usize = 16;

/// A field with the key of a row that an earlier step has inserted.
struct SentKey {
    field: String,
    table: String,
    creator: usize,
    /// Whether that step has sent the key itself, as it does a slug. That makes nobody its owner.
    is_chosen: bool,
}

/// How likely it is that two users cannot have the same value.
#[derive(PartialEq)]
enum Uniqueness {
    Certain,
    /// Only a refusal shows it. Until then both send the same, so that they race for one name or one seat.
    Possible,
}

/// Fills in all that the file says about the second user, but for `renames`.
pub(super) fn assign(replay: &mut Replay, watched: &[WatchedStep], mut evidence: UserEvidence) {
    let sent_keys = sent_keys(replay, watched);
    for (step, keys) in watched.iter().zip(&sent_keys) {
        let is_created = |(source, id): &&(usize, String)| {
            replay.file.step(*source).role == StepRole::Write && has_created(replay, &watched[*source], id)
        };
        let by_response = step.outcome.sent.received_ids.iter().filter(is_created).map(|(source, _)| *source);
        evidence
            .creators
            .push(by_response.chain(keys.iter().filter(|key| !key.is_chosen).map(|key| key.creator)).collect());
    }
    second_user::assign_steps(&replay.recording, &mut replay.file, &evidence);
    for (index, mut keys) in sent_keys.into_iter().enumerate() {
        if replay.recording.steps[index].is_read {
            continue;
        }
        if replay.file.step(index).is_sent_twice() {
            keys.retain(|key| replay.file.step(key.creator).is_sent_twice());
            replay.file.step_mut(index).row_ids = keys.into_iter().map(|key| [key.field, key.table]).collect();
        }
        if replay.file.step(index).is_sent_twice() || replay.file.step(index).role == StepRole::Write {
            assign_own_values(replay, index, &watched[index]);
        }
    }
}

/// The new rows, each with its table.
pub(super) fn inserted_rows(changes: &[RowChange]) -> impl Iterator<Item = (&String, &Row)> {
    changes.iter().filter(|it| it.before.is_none()).filter_map(|it| Some((&it.table, it.after.as_ref()?)))
}

/// Whether an id in the response to a step is that of something new. A name that it has sent itself is none.
fn has_created(replay: &Replay, step: &WatchedStep, id: &str) -> bool {
    let is_new_key =
        || inserted_rows(&step.activity.changes).any(|(table, row)| replay.row_reader().key(table, row) == id);
    is_generated(id) && (may_be_token(id) || !replay.file.undo || is_new_key())
}

fn is_generated(key: &str) -> bool {
    key.parse::<u64>().is_ok() || is_random(key)
}

fn is_random(text: &str) -> bool {
    text.len() >= MIN_RANDOM_BYTES && is_variable(text) && !text.contains([' ', '@', ':', '/'])
}

/// Without the page on which the user was.
fn own_fields(request: &RecordedRequest) -> Vec<(ValueContext, String)> {
    let mut request = request.clone();
    request.headers.retain(|(name, _)| !["referer", "cookie", "authorization"].contains(&&*name.to_ascii_lowercase()));
    request.values().into_iter().filter(|(context, _)| !context.name.is_empty()).collect()
}

/// Those of each step.
fn sent_keys(replay: &Replay, watched: &[WatchedStep]) -> Vec<Vec<SentKey>> {
    let reader = replay.row_reader();
    let nouns = BTreeSet::from_iter(reader.tables.keys().map(|table| noun(table)));
    let mut creators: BTreeMap<(String, String), usize> = BTreeMap::new();
    let mut all = Vec::new();
    for (index, WatchedStep { outcome, activity, .. }) in watched.iter().enumerate() {
        let footprint = WriteFootprint::new(&activity.changes, &reader);
        let sent_key = |(context, value): (ValueContext, String)| {
            let tables = footprint.tables_with_key(&value);
            let is_named = |table: &&&String| noun(table) == context.noun;
            let may_be_any = may_be_token(&value) || (context.is_id && !nouns.contains(&context.noun));
            let own =
                Vec::from_iter(tables.iter().filter(|it| creators.contains_key(&(it.to_string(), value.clone()))));
            let table = match (own.iter().copied().find(is_named), &own[..]) {
                (Some(table), _) => table,
                (None, [only]) if may_be_any && tables.len() == 1 => only,
                _ => return None,
            };
            let is_chosen = !is_generated(&value);
            let creator = creators[&(table.to_string(), value)];
            // `/basket/1` may add the product 1 to the basket 1.
            let is_ambiguous = context.name.contains('/') && tables.len() > 1;
            let is_account = !replay.file.step(creator).renames.is_empty();
            (!is_ambiguous || is_account).then(|| SentKey {
                field: context.name,
                table: table.to_string(),
                creator,
                is_chosen,
            })
        };
        all.push(own_fields(&outcome.sent.request).into_iter().filter_map(sent_key).collect());
        let keys = inserted_rows(&activity.changes).map(|(table, row)| (table.clone(), reader.key(table, row)));
        let is_new = |key: &str| is_generated(key) || replay.recording.inventor_of(key) == Some(index);
        creators.extend(keys.filter(|(_, key)| is_new(key)).map(|row| (row, index)));
    }
    all
}

fn assign_own_values(replay: &mut Replay, index: usize, step: &WatchedStep) {
    let recording = replay.recording.clone();
    let mut fields = own_fields(&step.outcome.sent.request);
    // The rows have the name of the account because of its own field, not because of an equal `role`.
    let names = fields.iter().filter(|(context, _)| replay.file.step(index).renames.contains(&context.name));
    let names = BTreeSet::from_iter(names.map(|(_, name)| name.clone()));
    fields.retain(|(context, value)| !(names.contains(value) && names_choice(&context.noun)));
    for (context, value) in fields {
        let is_own =
            recording.inventor_of(&value).is_some_and(|it| it == index || replay.file.step(it).is_sent_twice());
        if !is_own || !recording.values.contains(&value) || value.len() < MIN_TEXT_BYTES || context.is_password() {
            continue;
        }
        let is_new = recording.inventor_of(&value) == Some(index)
            && recording.steps.get(index + 1).is_none_or(|next| next.request.header(&context.name) != Some(&value));
        let is_header = recording.steps[index].request.header(&context.name).is_some();
        // A key of idempotency may be kept in memory, or as a digest. That of an API comes with every request.
        let is_uuid = looks_like_id(&value) && value.contains('-');
        let is_key_of_request = (is_header && is_uuid && is_new) || context.name.contains("dempot");
        let uniqueness =
            if is_key_of_request { Some(Uniqueness::Certain) } else { uniqueness(&replay.row_reader(), step, &value) };
        let learnt = replay.file.step_mut(index);
        let fields = match uniqueness {
            _ if learnt.renames.contains(&context.name) => continue,
            Some(Uniqueness::Certain) => &mut learnt.unique,
            Some(Uniqueness::Possible) => &mut learnt.texts,
            None => continue,
        };
        if !fields.contains(&context.name) {
            fields.push(context.name);
        }
    }
}

fn uniqueness(reader: &RowReader<'_>, step: &WatchedStep, value: &str) -> Option<Uniqueness> {
    let changes = &step.activity.changes;
    let has_value = |row: &Row| row.values().any(|cell| plain_text(cell) == value);
    let written = changes.iter().flat_map(|it| it.after.iter().flatten().map(move |cell| (&it.table, cell)));
    let columns =
        Vec::from_iter(written.filter(|(_, (_, cell))| plain_text(cell) == value).map(|(table, cell)| (table, cell.0)));
    let is_reference = |(table, column): &(&String, &String)| {
        reader.tables.keys().any(|parent| parent != *table && reader.refers_to(table, column, parent))
    };
    // It names something that was there, such as a product.
    let was_there = changes.iter().flat_map(|change| &change.before).any(has_value);
    if was_there || (!columns.is_empty() && columns.iter().all(is_reference)) {
        return None;
    }
    let has_index = |(table, column): &(&String, &String)| {
        reader.tables.get(*table).is_some_and(|it| it.unique.contains(*column) || it.key == [column.as_str()])
    };
    let is_stored = !columns.is_empty() || step.activity.key_changes.iter().any(|change| change.key.contains(value));
    if columns.iter().any(has_index) || (is_stored && is_random(value)) {
        return Some(Uniqueness::Certain);
    }
    is_stored.then_some(Uniqueness::Possible)
}
