//! Describes traced messages: a short label for each arrow of the diagram, and sentences about how
//! a value spread.

use serde_json::Value;

use super::{MessageRecord, ValueSpread, at, is_client, mentions};

/// The longest label of an arrow, in characters.
const MAX_LABEL_CHARACTERS: usize = 34;
/// The most links whose losses are described individually.
const MAX_LOSSY_LINKS: usize = 4;

/// A message's type and fields, shortened around a traced value.
pub(super) fn text(body: &Value, values: &[Value]) -> String {
    let kind = body["type"].as_str().unwrap_or("?");
    let fields = body.as_object().into_iter().flatten();
    let content: Vec<String> = fields
        .filter(|(name, _)| !["type", "msg_id", "in_reply_to", "node_ids", "topology"].contains(&name.as_str()))
        .map(|(_, field)| field.as_str().map_or_else(|| field.to_string(), str::to_string))
        .collect();
    let content = content.join(" ");
    let missing = values.iter().find(|value| !mentions(body, value));
    if let (Some(missing), Some(list)) = (missing, list(body)) {
        return format!("{kind} of {}, without {missing}", list.len());
    }
    let room = MAX_LABEL_CHARACTERS.saturating_sub(kind.chars().count() + 1);
    if content.chars().count() <= room {
        return format!("{kind} {content}").trim_end().to_string();
    }
    match values.iter().find(|value| mentions(body, value)) {
        Some(value) => format!("{kind} … {value} …"),
        None => format!("{kind} {}…", content.chars().take(room).collect::<String>()),
    }
}

/// The elements that a read of a set returned.
fn list(body: &Value) -> Option<&Vec<Value>> {
    let found = || ["messages", "value"].into_iter().find_map(|name| body[name].as_array());
    (body["type"] == "read_ok").then(found)?
}

/// Explains how the value spread, and which nodes it never reached.
pub(super) fn explain(all: &[MessageRecord], spread: &ValueSpread) -> Vec<String> {
    let [value] = &spread.values[..] else { return Vec::new() };
    let mut received: Vec<usize> = spread.received.values().copied().collect();
    received.sort_by_key(|index| (all[*index].came_ns, *index));
    let describe_receipt = |index: &usize| {
        let MessageRecord { from, to, came_ns, .. } = &all[*index];
        let source = if is_client(from) { "a client".to_string() } else { from.clone() };
        format!("{to} had it from {source} at {}", at(came_ns.unwrap_or_default()))
    };
    let mut lines = Vec::new();
    if !received.is_empty() {
        lines.push(format!(
            "the way of {value}: {}",
            received.iter().map(describe_receipt).collect::<Vec<_>>().join(", ")
        ));
    }
    let mut links: Vec<(&String, &String)> =
        spread.lost.iter().map(|index| (&all[*index].from, &all[*index].to)).collect();
    links.sort_unstable();
    links.dedup();
    for (from, to) in links.iter().take(MAX_LOSSY_LINKS) {
        let of_link = |index: &&usize| (&all[**index].from, &all[**index].to) == (*from, *to);
        let lost: Vec<&usize> = spread.lost.iter().filter(of_link).collect();
        let first = &all[*lost[0]];
        let more = match lost.len() {
            1 => String::new(),
            2 => ", and once more".into(),
            all => format!(", and {} times more", all - 1),
        };
        lines.push(format!("{from} sent it to {to} at {}{more}, which was lost: {}", at(first.sent_ns), first.lost));
    }
    if links.len() > MAX_LOSSY_LINKS {
        lines.push(format!("it was lost on {} more links", links.len() - MAX_LOSSY_LINKS));
    }
    let mut unreached: Vec<&String> =
        spread.targets.iter().filter(|node| !spread.received.contains_key(*node)).collect();
    unreached.dedup();
    for node in unreached {
        let tried = spread.lost.iter().any(|index| all[*index].to == *node);
        lines.push(if tried { format!("{node} never got it") } else { format!("nobody sent it to {node}") });
    }
    lines
}
