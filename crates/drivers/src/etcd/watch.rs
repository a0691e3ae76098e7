//! Reads etcd's responses for the workload `watch`. A poll opens a watch at a revision, and closes
//! it after [`WATCH_SPAN`].

use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use history::{Answer, Completion, Datum, ErrorKind, Invocation};
use proto::padding::Padding;
use serde_json::Value;

/// The object of the workload's operations.
pub(crate) const OBJECT: &str = "watch";

/// etcd serves watchers that are behind every 100 ms. So a watch gets past events, and then live ones.
pub(crate) const WATCH_SPAN: Duration = Duration::from_millis(250);

/// The result of a put or a delete that etcd has acknowledged.
pub(crate) fn read_write(write: &Invocation, response: &Value) -> Answer {
    // Deleting an absent key makes no revision and no event.
    if write.value().is_nil() && number(&response["deleted"]).unwrap_or(0) == 0 {
        return Completion::fail(ErrorKind::Precondition).into();
    }
    match number(&response["header"]["revision"]) {
        Some(revision) => Answer::ok([Datum::from(revision), write.value()]),
        None => Completion::info(ErrorKind::Malformed).into(),
    }
}

/// The result of a poll, from the messages of its stream. Events count even if an error follows.
pub(crate) fn read_stream(messages: &[Value], padding: &Padding) -> Answer {
    // The gateway wraps each message.
    let messages = Vec::from_iter(messages.iter().map(|message| message.get("result").unwrap_or(message)));
    let events = messages.iter().filter_map(|message| message["events"].as_array()).flatten();
    match events.map(|event| read_event(event, padding)).collect::<Result<Vec<Datum>, Answer>>() {
        Ok(events) if events.is_empty() => without_events(messages.last().copied()),
        Ok(events) => Answer::ok(Datum::list(events)),
        Err(failure) => failure,
    }
}

fn without_events(last_message: Option<&Value>) -> Answer {
    let Some(message) = last_message else { return Completion::fail(ErrorKind::Timeout).into() };
    if let Some(revision) = number(&message["compact_revision"]).filter(|revision| *revision > 0) {
        return Answer::ok(Datum::map([("compacted", revision.into())]));
    }
    if message["canceled"] == true || message.get("header").is_none() {
        return Completion::fail(ErrorKind::Unavailable).into();
    }
    Answer::ok(Datum::list([]))
}

fn read_event(event: &Value, padding: &Padding) -> Result<Datum, Answer> {
    let malformed = || Answer::from(Completion::fail(ErrorKind::Malformed));
    let revision = Datum::from(number(&event["kv"]["mod_revision"]).ok_or_else(malformed)?);
    if event["type"] == "DELETE" {
        return Ok([revision, Datum::Nil].into());
    }
    let bytes = BASE64.decode(event["kv"]["value"].as_str().unwrap_or_default()).map_err(|_| malformed())?;
    let value = padding.read(&bytes).map_err(|bad| bad.into_answer(&bytes))?;
    Ok([revision, Datum::from(value as i64)].into())
}

/// The gateway writes 64-bit numbers as text.
fn number(value: &Value) -> Option<i64> {
    value.as_i64().or_else(|| value.as_str()?.parse().ok())
}

#[cfg(test)]
mod tests {
    use history::Function;
    use serde_json::json;

    use super::*;

    fn show(answer: &Answer) -> String {
        format!("{} {}", answer.completion.outcome, answer.value())
    }

    #[test]
    fn a_stream_has_events_a_compaction_or_an_error() {
        let after_creation = |message| {
            show(&read_stream(&[json!({ "result": { "header": {}, "created": true } }), message], &Padding::default()))
        };
        let put = json!({ "kv": { "mod_revision": "2", "value": "Nw==" } });
        let delete = json!({ "type": "DELETE", "kv": { "mod_revision": "3" } });
        assert_eq!(after_creation(json!({ "result": { "events": [put, delete] } })), "ok [[2,7],[3,null]]");
        assert_eq!(after_creation(json!({ "canceled": true, "compact_revision": "9" })), r#"ok {"compacted":9}"#);
        assert_eq!(after_creation(json!({ "header": {} })), "ok []");
        assert_eq!(after_creation(json!({ "error": { "grpc_code": 14 } })), "fail null");
    }

    #[test]
    fn a_delete_of_an_absent_key_has_no_revision() {
        let delete = Invocation::new(OBJECT, Function::Write, 0, Datum::Nil);
        let header = json!({ "revision": "4" });
        assert_eq!(show(&read_write(&delete, &json!({ "header": header, "deleted": "1" }))), "ok [4,null]");
        assert_eq!(show(&read_write(&delete, &json!({ "header": header }))), "fail null");
    }
}
