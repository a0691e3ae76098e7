//! Reads a response as a stream of events, and times them.
//!
//! The events of `text/event-stream` are those of the HTML standard (§9.2.6). Any other body has an
//! event on each line, and the messages of gRPC and WebSocket are events as they are. The exchange
//! gets all events as one JSON array.

use std::sync::Arc;
use std::time::Duration;

use base::Time;
use proto::client::{Effect, Effects};

use crate::http::http1::MAX_BODY;

/// Which events count, and when the client stops reading. Without a limit it reads to the end.
#[derive(Clone, Debug, Default)]
pub struct EventRules {
    /// Stop after so many events.
    pub count: Option<u64>,
    /// Stop at the event that contains this text. It is not one of the events.
    pub until: Option<String>,
    /// Stop this long after the request.
    pub lasts: Option<Duration>,
    /// Only server-sent events of this type count.
    pub name: Option<String>,
    /// Whether the exchange needs the events.
    pub(crate) are_kept: bool,
    /// What the report calls the stream, like `` of `chat: ask` ``.
    pub(crate) label: String,
}

impl EventRules {
    /// Keeps every event that arrives within this time after the request.
    pub fn keep_for(span: Duration) -> EventRules {
        EventRules { lasts: Some(span), are_kept: true, ..EventRules::default() }
    }
}

/// The events of a stream that has ended as it should.
#[derive(Clone, Debug, Default)]
pub struct Events {
    /// The data of each, if they are kept.
    pub data: Vec<String>,
    /// How many there were.
    pub count: u64,
    /// From the request to the first, or to the end if there was none.
    pub first: Duration,
    /// The longest time without an event after the first.
    pub longest_gap: Duration,
}

impl Events {
    /// A JSON array. Data that is not JSON becomes a string.
    pub(crate) fn to_json(&self) -> Vec<u8> {
        let item = |data: &String| match serde_json::from_str::<serde_json::Value>(data) {
            Ok(_) => data.clone(),
            Err(_) => serde_json::Value::from(&**data).to_string(),
        };
        format!("[{}]", Vec::from_iter(self.data.iter().map(item)).join(",")).into_bytes()
    }
}

/// A stream that is being read.
pub(crate) struct EventStream {
    rules: EventRules,
    /// The names of the histograms of first events and of gaps.
    histograms: [Arc<str>; 2],
    /// The status of the response, once it has begun as a stream.
    pub status: Option<u16>,
    is_server_sent: bool,
    line: Vec<u8>,
    follows_return: bool,
    /// The fields of the server-sent event under way.
    data: String,
    name: String,
    /// When the last event came, or else when the request was made.
    last: Time,
    events: Events,
    kept_bytes: usize,
    /// Whether a limit of the rules is reached.
    pub is_done: bool,
}

impl EventStream {
    pub fn new(rules: EventRules, now: Time) -> EventStream {
        let histograms = ["first event", "gap between events"].map(|name| format!("{name}{}", rules.label).into());
        let (line, data, name, events) = Default::default();
        let (status, is_server_sent, follows_return, kept_bytes, is_done) = Default::default();
        EventStream {
            rules,
            histograms,
            status,
            is_server_sent,
            line,
            follows_return,
            data,
            name,
            last: now,
            events,
            kept_bytes,
            is_done,
        }
    }

    /// The response has begun, with this head.
    pub fn begin(&mut self, status: u16, head: &[u8]) {
        self.status = Some(status);
        self.is_server_sent = is_server_sent(head);
    }

    /// Takes the next bytes of the body.
    pub fn feed(&mut self, now: Time, bytes: &[u8], effects: &mut Effects) -> Result<(), String> {
        let is_end = |byte: &u8| matches!(byte, b'\r' | b'\n');
        for piece in bytes.split_inclusive(is_end) {
            if std::mem::replace(&mut self.follows_return, piece.ends_with(b"\r")) && piece == b"\n" {
                continue;
            }
            self.line.extend_from_slice(piece);
            if self.line.pop_if(|byte| is_end(byte)).is_some() {
                self.end_line(now, effects)?;
            }
        }
        self.check_size()
    }

    fn end_line(&mut self, now: Time, effects: &mut Effects) -> Result<(), String> {
        let bytes = std::mem::take(&mut self.line);
        let line = String::from_utf8_lossy(&bytes);
        let line = line.trim_start_matches('\u{feff}');
        let (field, value) = line.split_once(':').unwrap_or((line, ""));
        let value = value.strip_prefix(' ').unwrap_or(value);
        match field {
            _ if !self.is_server_sent && !line.trim().is_empty() => return self.push(now, line, effects),
            _ if line.is_empty() => {
                let data = std::mem::take(&mut self.data);
                let name = std::mem::take(&mut self.name);
                let name = if name.is_empty() { "message" } else { &name };
                self.is_done |= self.rules.until.as_ref().is_some_and(|until| until == name);
                match data.strip_suffix('\n') {
                    Some(data) if self.rules.name.as_ref().is_none_or(|it| it == name) || self.is_last(data) => {
                        return self.push(now, data, effects);
                    }
                    _ => {}
                }
            }
            "data" => self.data.extend([value, "\n"]),
            "event" => self.name = value.into(),
            _ => {}
        }
        Ok(())
    }

    fn is_last(&self, data: &str) -> bool {
        self.rules.until.as_ref().is_some_and(|until| data.contains(until))
    }

    /// Takes a whole event.
    pub fn push(&mut self, now: Time, data: &str, effects: &mut Effects) -> Result<(), String> {
        self.is_done |= self.is_last(data);
        if self.is_done {
            return Ok(());
        }
        let waited = self.end_wait(now);
        effects.effects.push(Effect::Measure(self.histograms[usize::from(self.events.count > 0)].clone(), waited));
        self.events.count += 1;
        self.is_done = self.rules.count.is_some_and(|count| self.events.count >= count);
        if self.rules.are_kept {
            self.kept_bytes += data.len() + size_of::<String>();
            self.events.data.push(data.into());
        }
        self.check_size()
    }

    fn end_wait(&mut self, now: Time) -> Duration {
        let waited = now.since(std::mem::replace(&mut self.last, now));
        let longest = if self.events.count == 0 { &mut self.events.first } else { &mut self.events.longest_gap };
        *longest = waited.max(*longest);
        waited
    }

    fn check_size(&self) -> Result<(), String> {
        let is_small = self.kept_bytes + self.data.len() + self.line.len() <= MAX_BODY;
        if is_small { Ok(()) } else { Err(format!("the events are longer than {} MiB", MAX_BODY >> 20)) }
    }

    /// How many events there were so far.
    pub fn count(&self) -> u64 {
        self.events.count
    }

    /// The server has ended the response in order.
    ///
    /// # Errors
    /// If that was too early.
    pub fn end(&mut self, now: Time, effects: &mut Effects) -> Result<(), String> {
        if !self.is_server_sent {
            self.end_line(now, effects)?;
        }
        let EventRules { count, until, lasts, .. } = &self.rules;
        let has_limit = count.is_some() || until.is_some() || lasts.is_some();
        let is_early = has_limit || !self.line.is_empty() || !self.data.is_empty();
        if self.is_done || !is_early { Ok(()) } else { Err("the server ended the stream early".into()) }
    }

    /// The events. The silence at the end counts as a gap.
    pub fn finish(mut self, now: Time) -> Events {
        self.end_wait(now);
        self.events
    }
}

/// Whether a response with this head has server-sent events.
pub(crate) fn is_server_sent(head: &[u8]) -> bool {
    const HEADER: &[u8] = b"content-type:";
    let value = |line: &[u8]| {
        line.split_at_checked(HEADER.len()).is_some_and(|(name, kind)| {
            name.eq_ignore_ascii_case(HEADER)
                && kind.trim_ascii().to_ascii_lowercase().starts_with(b"text/event-stream")
        })
    };
    head.split(|byte| *byte == b'\n').any(value)
}

#[cfg(test)]
mod tests {
    use super::*;

    const SERVER_SENT: &[u8] = b"HTTP/1.1 200 OK\r\nContent-Type: text/event-stream; charset=utf-8\r\n\r\n";

    /// The result is the same wherever the body is cut.
    fn read(head: &[u8], rules: EventRules, body: &str) -> Result<String, String> {
        let in_pieces = |size| {
            let mut stream = EventStream::new(EventRules { are_kept: true, ..rules.clone() }, Time::ZERO);
            let effects = &mut Effects::default();
            stream.begin(200, head);
            body.as_bytes().chunks(size).try_for_each(|piece| stream.feed(Time::ZERO, piece, effects))?;
            stream.end(Time::ZERO, effects)?;
            Ok(String::from_utf8(stream.finish(Time::ZERO).to_json()).expect("text"))
        };
        (1..body.len()).for_each(|size| assert_eq!(in_pieces(size), in_pieces(body.len()), "{size}"));
        in_pieces(body.len())
    }

    #[test]
    fn server_sent_events_are_read_as_browsers_do() {
        let body = "\u{feff}data: {\"a\": 1}\r\n\r\n: comment\n\nevent: ping\ndata\n\nid: 7\rdata:é\rdata:  b\r\r";
        assert_eq!(read(SERVER_SENT, EventRules::default(), body).as_deref(), Ok(r#"[{"a": 1},"","é\n b"]"#));
        let pings = EventRules { name: Some("ping".into()), ..EventRules::default() };
        assert_eq!(read(SERVER_SENT, pings, body).as_deref(), Ok(r#"[""]"#));
        assert_eq!(read(b"", EventRules::default(), "1\n\nx: y\r\n{}").as_deref(), Ok(r#"[1,"x: y",{}]"#));
    }

    #[test]
    fn a_stream_must_reach_its_limit() {
        let until = |text: &str| EventRules { until: Some(text.into()), ..EventRules::default() };
        assert_eq!(read(SERVER_SENT, until("[DONE]"), "data: 1\n\ndata: [DONE]\n\ndata: 2\n\n").as_deref(), Ok("[1]"));
        assert_eq!(read(SERVER_SENT, until("end"), "data: 1\n\nevent: end\n\n").as_deref(), Ok("[1]"));
        assert!(read(SERVER_SENT, until("[DONE]"), "data: 1\n\n").is_err());
        assert!(read(SERVER_SENT, EventRules::default(), "data: 1\n\ndata: 2\n").is_err(), "it ends within an event");
        assert_eq!(
            read(b"", EventRules { count: Some(2), ..EventRules::default() }, "1\n2\n3\n").as_deref(),
            Ok("[1,2]")
        );
    }
}
