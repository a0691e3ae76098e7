//! Messages in words.

use serde_json::Value;

use super::{MessageRecord, News, at, is_client, mentions};

/// Most letters beside an arrow.
const WIDTH: usize = 34;
/// Most losses that are told one by one.
const LOSSES: usize = 4;

/// Its type and what it says, cut to where a value stands.
pub(super) fn text(body: &Value, values: &[Value]) -> String {
    let kind = body["type"].as_str().unwrap_or("?");
    let fields = body.as_object().into_iter().flatten();
    let said: Vec<String> = fields
        .filter(|(name, _)| !["type", "msg_id", "in_reply_to", "node_ids", "topology"].contains(&name.as_str()))
        .map(|(_, field)| field.as_str().map_or_else(|| field.to_string(), str::to_string))
        .collect();
    let said = said.join(" ");
    let missing = values.iter().find(|value| !mentions(body, value));
    if let (Some(missing), Some(list)) = (missing, list(body)) {
        return format!("{kind} of {}, without {missing}", list.len());
    }
    let room = WIDTH.saturating_sub(kind.chars().count() + 1);
    if said.chars().count() <= room {
        return format!("{kind} {said}").trim_end().to_string();
    }
    match values.iter().find(|value| mentions(body, value)) {
        Some(value) => format!("{kind} … {value} …"),
        None => format!("{kind} {}…", said.chars().take(room).collect::<String>()),
    }
}

/// What a read of a set returned.
fn list(body: &Value) -> Option<&Vec<Value>> {
    let found = || ["messages", "value"].into_iter().find_map(|name| body[name].as_array());
    (body["type"] == "read_ok").then(found)?
}

/// How the value got about, and where it did not.
pub(super) fn story(all: &[MessageRecord], news: &News) -> Vec<String> {
    let [value] = &news.values[..] else { return Vec::new() };
    let mut told: Vec<usize> = news.told.values().copied().collect();
    told.sort_by_key(|place| (all[*place].came_ns, *place));
    let got = |place: &usize| {
        let MessageRecord { from, to, came_ns, .. } = &all[*place];
        let source = if is_client(from) { "a client".to_string() } else { from.clone() };
        format!("{to} had it from {source} at {}", at(came_ns.unwrap_or_default()))
    };
    let mut story = Vec::new();
    if !told.is_empty() {
        story.push(format!("the way of {value}: {}", told.iter().map(got).collect::<Vec<_>>().join(", ")));
    }
    let mut links: Vec<(&String, &String)> =
        news.lost.iter().map(|place| (&all[*place].from, &all[*place].to)).collect();
    links.sort_unstable();
    links.dedup();
    for (from, to) in links.iter().take(LOSSES) {
        let of_link = |place: &&usize| (&all[**place].from, &all[**place].to) == (*from, *to);
        let lost: Vec<&usize> = news.lost.iter().filter(of_link).collect();
        let first = &all[*lost[0]];
        let more = match lost.len() {
            1 => String::new(),
            2 => ", and once more".into(),
            all => format!(", and {} times more", all - 1),
        };
        story.push(format!("{from} sent it to {to} at {}{more}, which was lost: {}", at(first.sent_ns), first.lost));
    }
    if links.len() > LOSSES {
        story.push(format!("it was lost on {} more links", links.len() - LOSSES));
    }
    let mut without: Vec<&String> = news.asked.iter().filter(|node| !news.told.contains_key(*node)).collect();
    without.dedup();
    for node in without {
        let tried = news.lost.iter().any(|place| all[*place].to == *node);
        story.push(if tried { format!("{node} never got it") } else { format!("nobody sent it to {node}") });
    }
    story
}
