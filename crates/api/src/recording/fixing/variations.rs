//! Sends a write twice in turn, with other input. What the application accepts without an index, it must accept with it.

use std::collections::BTreeSet;

use import::values::{ValueContext, is_token};

use crate::engine::abort::ApiResult;
use crate::engine::file::recording::StepId;
use crate::recording::analysis::second_user::numbered;
use crate::recording::replaying::replay::Replay;
use crate::recording::replaying::visits;

const MAX_FIELDS: usize = 5;

/// How two requests of one step differ from the recorded one.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Variation {
    /// The second has another text or id wherever the first has one of these.
    Other(BTreeSet<String>),
    /// Both have half of the number in this field, as two parts of a payment do.
    Halved(String),
}

/// Those with which both requests of a step succeed. Call it in the state before that step.
pub(crate) async fn find_accepted(replay: &mut Replay, index: usize) -> ApiResult<Vec<Variation>> {
    let request = replay.fill(StepId::first(index)).request;
    let mut fields = [request.body_fields(), request.query_fields()].concat();
    let in_path = request.values().into_iter().filter(|(context, _)| context.is_in_path() && context.is_id);
    fields.extend(in_path);
    let is_input = |(context, value): &(ValueContext, String)| {
        let is_typed =
            replay.recording.inventor_of(value).is_some() || value.parse::<u64>().is_ok() || !is_token(value);
        is_typed && !value.is_empty() && !context.is_secret() && context.name != "query"
    };
    fields.retain(is_input);
    let mut accepted = Vec::new();
    for variation in propose(&fields) {
        if is_accepted(replay, index, &variation).await? {
            accepted.push(variation);
        }
    }
    Ok(accepted)
}

/// Leaves the state as it is.
pub(crate) async fn is_accepted(replay: &mut Replay, index: usize, variation: &Variation) -> ApiResult<bool> {
    let users = replay.users.clone();
    let start = replay.stores.mark().await?;
    let mut are_accepted = true;
    for is_second in [false, true] {
        let fill = |replay: &mut Replay| {
            let mut sent = replay.fill(StepId::first(index));
            sent.request = sent.request.with_values(&mut |context, value| variation.apply(context, value, is_second));
            sent
        };
        are_accepted = are_accepted && visits::repeat_with(replay, StepId::first(index), &fill).await?.is_accepted;
    }
    replay.users = users;
    replay.undo(&start).await.map(|()| are_accepted)
}

/// Each value alone, all texts together, and each amount in two parts.
fn propose(fields: &[(ValueContext, String)]) -> Vec<Variation> {
    let mut values = Vec::from_iter(BTreeSet::from_iter(fields.iter().map(|(_, value)| value.clone())));
    // A longer text is likelier to be the user's own than a choice.
    values.sort_by_key(|value| std::cmp::Reverse(value.len()));
    let texts = BTreeSet::from_iter(values.iter().filter(|value| value.parse::<f64>().is_err()).cloned());
    let mut all = Vec::from_iter(values.into_iter().take(MAX_FIELDS).map(|value| Variation::Other([value].into())));
    all.extend((texts.len() > 1).then_some(Variation::Other(texts)));
    let amounts = fields.iter().filter(|(context, value)| !context.is_id && halved(value).is_some());
    all.extend(amounts.take(MAX_FIELDS).map(|(context, _)| Variation::Halved(context.name.clone())));
    all
}

fn halved(value: &str) -> Option<String> {
    let number = value.parse::<f64>().ok().filter(|number| *number >= 2.0)?;
    Some((number / 2.0).floor().to_string())
}

impl Variation {
    /// The one value that it changes, if so.
    pub fn only_value(&self) -> Option<&String> {
        match self {
            Variation::Other(values) if values.len() == 1 => values.first(),
            _ => None,
        }
    }

    fn apply(&self, context: &ValueContext, value: &str, is_second: bool) -> Option<String> {
        match self {
            Variation::Other(values) if is_second && values.contains(value) && !context.is_secret() => Some(
                value.parse::<u32>().map_or_else(|_| numbered(value, 0), |number| (u64::from(number) + 1).to_string()),
            ),
            Variation::Halved(field) if *field == context.name => halved(value),
            _ => None,
        }
    }
}
