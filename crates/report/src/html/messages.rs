//! Draws the relevant messages of a run as a space-time diagram (Lamport 1978): each participant
//! has a lane, time runs down, and each message is an arrow.

use base::draw::{Markup, Point, Svg, html, markup};

use crate::results::{Message, RunResults};

/// The width of the page, which a few lanes share.
const PAGE_WIDTH: f64 = 1004.0;
/// The limits of the distance between lanes, which must hold the label of a message.
const MIN_LANE: f64 = 120.0;
const MAX_LANE: f64 = 190.0;
const ROW: f64 = 26.0;
/// The room for times left of the first lane, and for names above the first row.
const LEFT: f64 = 60.0;
const TOP: f64 = 46.0;

pub(super) fn messages(results: &RunResults) -> Markup {
    if results.trace.messages.is_empty() {
        return Markup::default();
    }
    let about = if results.has_anomalies() {
        "Requests, responses, and the messages between nodes that carried new information."
    } else {
        "How the first written value spread, or else the first messages."
    };
    let about = format!("{about} Time runs down, but not to scale. A lost message ends in a cross.");
    let diagram = markup!("<div class=\"scroll messages\">{}</div>\n", diagram(&results.trace.messages));
    html::section("messages", "Messages", html::paragraph("muted", &about) + diagram)
}

/// The sending or the arrival of a message.
#[derive(Clone, Copy)]
struct Endpoint<'a> {
    at: f64,
    message: usize,
    is_send: bool,
    lane: &'a str,
    /// The message took no time or was lost, so its arrow is level.
    is_flat: bool,
}

fn diagram(messages: &[Message]) -> Markup {
    let lanes = lanes(messages);
    let endpoints = endpoints(messages);
    let rows = rows(&endpoints);
    let gap = ((PAGE_WIDTH - LEFT) / lanes.len() as f64).clamp(MIN_LANE, MAX_LANE);
    let x = |name: &str| LEFT + gap * (lanes.iter().position(|lane| *lane == name).unwrap_or(0) as f64 + 0.5);
    let row_y = |row: usize| TOP + ROW * (1.0 + row as f64);
    let y = |message: usize, is_send: bool| {
        let index = endpoints.iter().position(|it| it.message == message && it.is_send == is_send);
        row_y(index.map_or(0, |index| rows[index]))
    };
    let width = LEFT + gap * lanes.len() as f64;
    let height = row_y(rows.last().map_or(1, |row| row + 1));
    let mut svg = Svg::default();
    for lane in &lanes {
        svg.line("lane", (x(lane), TOP), (x(lane), height));
        svg.text("name middle", (x(lane), TOP - 14.0), lane);
    }
    let mut times: Vec<_> = endpoints.iter().map(|it| format!("{:.3} s", it.at)).zip(&rows).collect();
    times.dedup_by(|next, previous| next.0 == previous.0);
    for (time, row) in times {
        svg.text("time", (0.0, row_y(*row) + 4.0), &time);
    }
    for (index, message) in messages.iter().enumerate() {
        let start = (x(&message.from), y(index, true));
        let end = (x(&message.to), y(index, message.came.is_none()));
        let lost = if message.lost.is_empty() { String::new() } else { format!(" (lost: {})", message.lost) };
        let tooltip = format!("{} to {}: {}{lost}", message.from, message.to, message.text);
        svg.group("", (0.0, 0.0), &arrow(message, start, end)).tooltip(&tooltip);
    }
    svg.to_inline((width, height), "Messages", markup!(r#"width="{}" height="{}""#, width, height))
}

fn arrow(message: &Message, (x1, y1): Point, (mut x2, y2): Point) -> Svg {
    let mut svg = Svg::default();
    if message.came.is_none() {
        x2 = x1 + (x2 - x1) * 0.8;
        svg.line("lost", (x1, y1), (x2, y2));
        svg.cross("drop", (x2, y2), 10.0);
    } else if message.from == message.to {
        svg.path("", markup!("M{} {}h30V{}", x1, y1, y2));
        svg.arrow("arrow", (x1 + 30.0, y2), (x2, y2));
    } else {
        svg.arrow("arrow", (x1, y1), (x2, y2));
    }
    // The label stands beside the tip, which keeps the labels of one sender apart.
    let (class, x) = if x1 <= x2 { ("end", x2 - 12.0) } else { ("", x2 + 12.0) };
    svg.text(class, (x, y2 - 6.0 + (y1 - y2) * 12.0 / (x2 - x1).abs().max(12.0)), &message.text);
    svg
}

/// Clients, nodes and services, each in order of their names.
fn lanes(messages: &[Message]) -> Vec<&str> {
    let mut lanes: Vec<&str> = messages.iter().flat_map(|it| [it.from.as_str(), it.to.as_str()]).collect();
    let sort_group = |name: &str| match name {
        "lin-kv" | "seq-kv" | "lww-kv" | "lin-tso" => 2,
        name if name.strip_prefix('c').is_some_and(|rest| rest.parse::<u32>().is_ok()) => 0,
        _ => 1,
    };
    lanes.sort_by_key(|name| (sort_group(name), name.len(), *name));
    lanes.dedup();
    lanes
}

fn endpoints(messages: &[Message]) -> Vec<Endpoint<'_>> {
    let mut endpoints: Vec<Endpoint<'_>> = Vec::new();
    for (message, it) in messages.iter().enumerate() {
        let came = it.came.unwrap_or(it.sent);
        let is_flat = came <= it.sent;
        endpoints.push(Endpoint { at: it.sent, message, is_send: true, lane: &it.from, is_flat });
        endpoints.push(Endpoint { at: came, message, is_send: false, lane: &it.to, is_flat });
    }
    // Equal times keep the order of the messages.
    endpoints.sort_by(|a, b| a.at.total_cmp(&b.at).then(a.message.cmp(&b.message)).then(b.is_send.cmp(&a.is_send)));
    endpoints
}

/// The row of each endpoint. A broadcast starts in one row, and simultaneous arrivals share a row.
fn rows(endpoints: &[Endpoint<'_>]) -> Vec<usize> {
    let mut rows: Vec<usize> = Vec::new();
    let mut group: Vec<Endpoint<'_>> = Vec::new();
    for endpoint in endpoints {
        let can_share_row = |other: &Endpoint<'_>| {
            let is_simultaneous = (other.at, other.is_send, other.is_flat) == (endpoint.at, endpoint.is_send, false);
            is_simultaneous && (other.lane == endpoint.lane) == endpoint.is_send
        };
        let keeps_row =
            if endpoint.is_flat { !endpoint.is_send } else { !group.is_empty() && group.iter().all(can_share_row) };
        let row = rows.last().map_or(0, |row| if keeps_row { *row } else { row + 1 });
        if !keeps_row {
            group.clear();
        }
        group.push(*endpoint);
        rows.push(row);
    }
    rows
}

#[cfg(test)]
mod tests {
    use super::*;

    fn message(from: &str, to: &str, sent: f64, came: Option<f64>) -> Message {
        Message { from: from.into(), to: to.into(), sent, came, ..Message::default() }
    }

    #[test]
    fn what_is_sent_at_once_begins_in_one_row() {
        let messages = [
            message("c1", "n0", 1.0, Some(1.0)),
            message("n0", "c1", 1.0, Some(1.0)),
            message("n0", "n1", 1.0, Some(1.1)),
            message("n0", "n2", 1.0, Some(1.1)),
            message("n0", "n3", 1.0, None),
        ];
        assert_eq!(rows(&endpoints(&messages)), [0, 0, 1, 1, 2, 2, 3, 3, 4, 4]);
        assert_eq!(lanes(&messages), ["c1", "n0", "n1", "n2", "n3"]);
    }

    #[test]
    fn a_message_stays_text() {
        let hostile = Message { text: "<script>".into(), lost: "\"".into(), ..message("n0", "n1", 0.0, None) };
        let drawn = diagram(&[hostile]).to_string();
        assert!(drawn.contains("&lt;script&gt;") && !drawn.contains("<script>"), "{drawn}");
    }
}
