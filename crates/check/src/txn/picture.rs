//! Draws a transactional anomaly: a card for each transaction, an arrow for each dependency of the
//! cycle, and the explanation below. The SVG is self-contained, has no scripts, and follows the
//! reader's light or dark preference.

mod card_text;

use base::draw::{Svg, markup};
use history::excerpt;
use history::txn::Transactions;
use history::verdicts::{Edge, EdgeKind, TxnAnomaly};

use super::explain::{precedence, process, show_transaction};
use card_text::shorten;

const WIDTH: f64 = 760.0;
const LINE: f64 = 18.0;
const MAX_CAPTION_CHARS: usize = 112;
const MAX_CARD_LINES: usize = 4;
const HALF_WIDTH: f64 = 102.0;

/// The description of the picture, which reports show as its caption.
const ABOUT: &str = "A card for each transaction, with what it did to the keys in question. An arrow leads from a transaction to one that must \
                     come after it.";

const STYLE: &str = "\
.t{font:600 13px system-ui,sans-serif;fill:#1b1f24}.s{font:12px system-ui,sans-serif;fill:#57606a}\
.o{font:12px ui-monospace,monospace;fill:#1b1f24}.n{fill:#f6f8fa;stroke:#8c959f}\
.l{font:600 12px ui-monospace,monospace;text-anchor:middle;paint-order:stroke;stroke:#fff;stroke-width:5px;stroke-linejoin:round}\
.e{fill:none;stroke:currentColor;stroke-width:2}.l,.e.head{fill:currentColor}.e.rt{stroke-dasharray:5 4}.e.head{stroke-dasharray:none}\
.ww{color:#0072b2}.wr{color:#007a5a}.rw{color:#cf222e}.so{color:#9a4f80}.rt{color:#57606a}\
@media (prefers-color-scheme:dark){.t,.o{fill:#e6edf3}.s{fill:#9da7b1}.n{fill:#161b22;stroke:#57606a}.l{stroke:#0d1117}\
.ww{color:#56b4e9}.wr{color:#3fb68b}.rw{color:#ff7b72}.so{color:#d99fc4}.rt{color:#9da7b1}}";

/// Draws the witness of an anomaly.
pub fn svg(transactions: &Transactions, anomaly: &TxnAnomaly) -> String {
    let placed = anomaly.transactions.iter().zip(card_centres(anomaly));
    let cards: Vec<Card> = placed.map(|(t, centre)| Card::new(transactions, anomaly, *t, centre)).collect();
    let top = cards.iter().map(|card| card.y + card.half_height).fold(30.0, f64::max) + 48.0;
    let lines: Vec<String> = caption(transactions, anomaly).iter().flat_map(|line| wrap(line)).collect();
    let height = top + LINE * lines.len() as f64 + 6.0;
    let plain = anomaly.class.in_plain_words(anomaly.variant).map_or(String::new(), |word| format!(": {word}"));
    let title = excerpt(&(anomaly.name() + &plain)).into_owned();
    let mut svg = Svg::default();
    svg.text("t", (8.0, 20.0), &title);
    for (at, edge) in anomaly.cycle.iter().enumerate().filter(|_| !cards.is_empty()) {
        arrow(&mut svg, transactions, edge, &cards[at], &cards[(at + 1) % anomaly.cycle.len()]);
    }
    cards.iter().for_each(|card| card.draw(&mut svg));
    for (row, line) in lines.iter().enumerate() {
        svg.text("s", (8.0, top + LINE * row as f64), line);
    }
    svg.to_transparent((WIDTH, height.round()), &title, ABOUT, STYLE)
}

/// The centres of the cards: those of a cycle on an ellipse, from its top; others in rows.
fn card_centres(anomaly: &TxnAnomaly) -> Vec<(f64, f64)> {
    // Transactions of the witness that are not on the cycle are only listed.
    let count = anomaly.cycle.len();
    if count == 0 {
        let centre = |at: usize| (WIDTH / 6.0 * (at % 3 * 2 + 1) as f64, 90.0 + 120.0 * (at / 3) as f64);
        return (0..anomaly.transactions.len().min(6)).map(centre).collect();
    }
    let radius_x = 265.0;
    let radius_y = if count == 2 { 0.0 } else { 130.0_f64.max(42.0 * count as f64) };
    let begin = if count == 2 { -std::f64::consts::PI } else { -std::f64::consts::FRAC_PI_2 };
    let centre = |at: usize| {
        let angle = std::f64::consts::TAU * at as f64 / count as f64 + begin;
        (WIDTH / 2.0 + radius_x * angle.cos(), 110.0 + radius_y + radius_y * angle.sin())
    };
    (0..count).map(centre).collect()
}

/// A transaction in the picture.
struct Card {
    x: f64,
    y: f64,
    half_height: f64,
    title: String,
    lines: Vec<String>,
}

impl Card {
    /// A card with the micro-operations on the keys of its edges, and a count of the others.
    fn new(transactions: &Transactions, anomaly: &TxnAnomaly, t: u32, (x, y): (f64, f64)) -> Card {
        let data = |edge: &&Edge| !matches!(edge.kind(), EdgeKind::So | EdgeKind::Rt);
        let is_incident = |edge: &&Edge| edge.from == t || edge.to == t;
        let keys: Vec<u32> = anomaly.cycle.iter().filter(is_incident).filter(data).map(|edge| edge.key()).collect();
        let ops = transactions.ops(t);
        let mut lines: Vec<String> = (ops.iter())
            .filter(|op| keys.is_empty() || keys.contains(&op.key))
            .map(|op| shorten(&transactions.show(op)))
            .collect();
        let all_fit = lines.len() == ops.len() && ops.len() <= MAX_CARD_LINES;
        lines.truncate(if all_fit { MAX_CARD_LINES } else { MAX_CARD_LINES - 1 });
        if lines.len() < ops.len() {
            lines.push(format!("... {} more", ops.len() - lines.len()));
        }
        let name = transactions.name(t);
        let title = process(transactions, t).map_or(name.clone(), |process| format!("{name} · {process}"));
        Card { x, y, half_height: (30.0 + 16.0 * lines.len() as f64) / 2.0, title, lines }
    }

    fn draw(&self, svg: &mut Svg) {
        let left = self.x - HALF_WIDTH;
        let top = self.y - self.half_height;
        svg.rect("n", (left, top), (HALF_WIDTH * 2.0, self.half_height * 2.0)).set("rx", &6.0);
        svg.text("t", (left + 10.0, top + 19.0), &excerpt(&self.title));
        for (row, line) in self.lines.iter().enumerate() {
            svg.text("o", (left + 10.0, top + 37.0 + 16.0 * row as f64), line);
        }
    }

    /// Where a line from the centre towards a point leaves the card.
    fn border(&self, (x, y): (f64, f64)) -> (f64, f64) {
        let dx = x - self.x;
        let dy = y - self.y;
        let share = ((HALF_WIDTH + 4.0) / dx.abs().max(0.1)).min((self.half_height + 4.0) / dy.abs().max(0.1)).min(1.0);
        (self.x + dx * share, self.y + dy * share)
    }
}

/// Draws an edge between two cards, curved outwards.
fn arrow(svg: &mut Svg, transactions: &Transactions, edge: &Edge, from: &Card, to: &Card) {
    let dx = to.x - from.x;
    let dy = to.y - from.y;
    let length = (dx * dx + dy * dy).sqrt().max(1.0);
    let bend = if dy.abs() < 1.0 { 90.0 } else { 26.0 };
    // The left normal points out of the ellipse.
    let nx = dy / length;
    let ny = -dx / length;
    let via = ((from.x + to.x) / 2.0 + nx * bend, (from.y + to.y) / 2.0 + ny * bend);
    let begin = from.border(via);
    let end = to.border(via);
    let middle = ((begin.0 + end.0) / 4.0 + via.0 / 2.0, (begin.1 + end.1) / 4.0 + via.1 / 2.0);
    let kind = edge.kind();
    let key = if matches!(kind, EdgeKind::So | EdgeKind::Rt) { "" } else { &transactions.keys[edge.key() as usize] };
    let kind = kind.name();
    let curve = markup!("M{} {}Q{} {} {} {}", begin.0, begin.1, via.0, via.1, end.0, end.1);
    svg.path(&format!("e {kind}"), curve);
    // The head is a very short arrow along the tangent at the end.
    let back = 9.0 / (end.0 - via.0).hypot(end.1 - via.1).max(1.0);
    svg.arrow(&format!("e head {kind}"), (end.0 + (via.0 - end.0) * back, end.1 + (via.1 - end.1) * back), end);
    svg.text(&format!("l {kind}"), (middle.0, middle.1 + 4.0), &excerpt(format!("{kind} {key}").trim()));
}

/// The text below the cards: the reason for each arrow, the transactions without a card, and a
/// legend.
fn caption(transactions: &Transactions, anomaly: &TxnAnomaly) -> Vec<String> {
    if anomaly.cycle.is_empty() {
        return anomaly.story.clone();
    }
    let mut lines: Vec<String> = anomaly.cycle.iter().map(|edge| precedence(transactions, edge)).collect();
    let others = anomaly.transactions.iter().skip(anomaly.cycle.len());
    lines.extend(others.map(|t| show_transaction(transactions, *t)));
    let mut kinds: Vec<EdgeKind> = anomaly.cycle.iter().map(|edge| edge.kind()).collect();
    kinds.sort_unstable();
    kinds.dedup();
    let meaning = |kind: &EdgeKind| match kind {
        EdgeKind::Ww => "ww: overwritten by",
        EdgeKind::Wr => "wr: read by",
        EdgeKind::Rw => "rw: read before it was overwritten by",
        EdgeKind::So => "so: in the same process before",
        EdgeKind::Rt => "rt: completed before the invocation of",
    };
    lines.push(kinds.iter().map(meaning).collect::<Vec<_>>().join(" · "));
    lines
}

fn wrap(text: &str) -> Vec<String> {
    let mut lines = vec![String::new()];
    for word in excerpt(text).split(' ') {
        let line = lines.len() - 1;
        if lines[line].chars().count() + word.chars().count() >= MAX_CAPTION_CHARS {
            lines.push("    ".to_string());
        } else if !lines[line].is_empty() {
            lines[line].push(' ');
        }
        let line = lines.len() - 1;
        lines[line].push_str(word);
    }
    lines
}
