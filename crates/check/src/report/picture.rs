//! Draws a counterexample as a timeline: a lane for each process, and a bar for each operation from
//! invocation to completion, coloured by value. Arrows mark the real-time orderings that cause the
//! contradiction.
//!
//! The SVG is self-contained, has no scripts, and follows the reader's light or dark preference.
//! Long gaps are compressed, because only the order matters; the axis gives the times.

use base::Time;
use base::draw::{Svg, shorten};
use base::units::show_duration;
use history::{Function, History, Labels, NIL, Operation, Outcome, excerpt};

use crate::report::explain::Clash;
use crate::report::words::{Words, client};

const WIDTH: f64 = 760.0;
/// The minimum room for the names of lanes.
const LEFT: f64 = 64.0;
const MAX_NAME_CHARS: usize = 26;
const RIGHT: f64 = 24.0;
const LANE: f64 = 46.0;
const TOP: f64 = 16.0;
const BAR: f64 = 24.0;
/// The number of value colours. They are colour-blind safe (Okabe & Ito, 2008) on light and dark.
const COLOURS: usize = 5;

const STYLE: &str = "\
.t{font:13px system-ui,sans-serif;fill:#1b1f24}.s{font:11px system-ui,sans-serif;fill:#57606a}\
.middle{text-anchor:middle}.end{text-anchor:end}.lane{stroke:#d0d7de}.tick{stroke:#8c959f;stroke-dasharray:2 3}\
.bar,.why{fill:currentColor;stroke:currentColor;stroke-width:2}.bar{fill-opacity:.16}.open{stroke-dasharray:6 4}\
.v0{color:#0072b2}.v1{color:#d55e00}.v2{color:#007a5a}.v3{color:#9a4f80}.v4{color:#6a5acd}.nil{color:#6e7781}.why{color:#cf222e}\
@media (prefers-color-scheme:dark){.t{fill:#e6edf3}.s{fill:#9da7b1}.lane{stroke:#30363d}.tick{stroke:#6e7681}.bar{fill-opacity:.22}\
.v0{color:#56b4e9}.v1{color:#f0883e}.v2{color:#3fb68b}.v3{color:#d99fc4}.v4{color:#a99cf0}.nil{color:#9da7b1}.why{color:#ff7b72}}";

/// An operation as it is drawn.
#[derive(Clone, Debug)]
pub struct Bar {
    /// The process, which selects the lane.
    pub process: u32,
    /// The node that it called, shown below the name of the lane; may be empty.
    pub node: String,
    /// The invocation.
    pub begin: Time,
    /// The completion; [`Time::MAX`] if it never came.
    pub end: Time,
    /// A few characters beside or inside the bar.
    pub label: String,
    /// The tooltip.
    pub tip: String,
    /// What it wrote or saw: bars of one value have one colour; grey without.
    pub value: Option<u64>,
}

impl Bar {
    fn from_operation(words: Words<'_>, op: &Operation) -> Bar {
        let value = if op.request.function == Function::Read { op.completion.result } else { op.request.argument };
        Bar {
            process: op.process.0,
            node: words.node(op).unwrap_or_default(),
            begin: op.sent,
            end: op.done,
            label: label(words, op),
            tip: match words.node(op) {
                Some(node) => format!("{} on {node}: {}", words.process(op), words.describe(op)),
                None => format!("{}: {}", words.process(op), words.describe(op)),
            },
            value: (value != NIL).then_some(value),
        }
    }
}

/// Draws operations of one key, in order of invocation, and why they contradict each other.
pub fn svg(title: &str, operations: &[Operation]) -> String {
    svg_in(&History::default(), title, operations)
}

/// Like [`svg`], with the labels of `history`; `None` if it has no labels.
pub fn of(history: &History, title: &str, operations: &[Operation]) -> Option<String> {
    (history.labels != Labels::default()).then(|| svg_in(history, title, operations))
}

fn svg_in(history: &History, title: &str, operations: &[Operation]) -> String {
    let index_of = |op: &Operation| operations.iter().position(|other| std::ptr::eq(op, other)).unwrap_or(0);
    let clash = Clash::of(operations);
    let arrows = clash.iter().flat_map(|clash| clash.arrows());
    let arrows: Vec<(usize, usize)> = arrows.map(|(early, late)| (index_of(early), index_of(late))).collect();
    with_arrows_in(history, title, operations, &arrows)
}

/// Draws operations of any keys. Each arrow `(from, to)` goes from the end of one operation to the
/// beginning of another.
pub fn with_arrows(title: &str, operations: &[Operation], arrows: &[(usize, usize)]) -> String {
    with_arrows_in(&History::default(), title, operations, arrows)
}

/// Like [`with_arrows`], with the labels of `history`.
pub fn with_arrows_in(history: &History, title: &str, operations: &[Operation], arrows: &[(usize, usize)]) -> String {
    let bars: Vec<Bar> = operations.iter().map(|op| Bar::from_operation(Words::of(history), op)).collect();
    draw_in(&history.labels, title, &bars, arrows)
}

/// Draws bars, in order of invocation, and arrows from the end of one to the beginning of another.
/// The title is for screen readers. Lanes stand in the order of their first operation, so that time
/// runs down as well as to the right.
pub fn draw(title: &str, bars: &[Bar], arrows: &[(usize, usize)]) -> String {
    draw_in(&Labels::default(), title, bars, arrows)
}

/// Like [`draw()`], with the process names of `labels`; omits times if the history has none.
pub fn draw_in(labels: &Labels, title: &str, bars: &[Bar], arrows: &[(usize, usize)]) -> String {
    let mut lanes: Vec<u32> = Vec::new();
    for bar in bars {
        if !lanes.contains(&bar.process) {
            lanes.push(bar.process);
        }
    }
    let names: Vec<String> = lanes.iter().map(|lane| shorten(&client(labels, *lane), MAX_NAME_CHARS)).collect();
    let longest = names.iter().map(|name| name.chars().count()).max().unwrap_or(0);
    let left = LEFT.max(20.0 + 7.2 * longest as f64);
    let axis = EventAxis::new(bars, left);
    let height = TOP + LANE * lanes.len() as f64 + 52.0;
    let mut svg = Svg::default();
    axis.draw(&mut svg, height - 46.0, labels.has_times());
    let middle = |process: u32| {
        let row = lanes.iter().position(|lane| *lane == process).unwrap_or(0);
        TOP + LANE * row as f64 + LANE / 2.0
    };
    for (lane, name) in lanes.iter().zip(&names) {
        let y = middle(*lane);
        let nodes = called_nodes(bars, *lane);
        svg.line("lane", (left, y), (WIDTH - RIGHT, y));
        // The name is centred on the lane unless nodes stand below it.
        svg.text("t", (8.0, if nodes.is_empty() { y + 4.5 } else { y - 1.0 }), name);
        svg.text("s", (8.0, y + 13.0), &excerpt(&nodes));
    }
    bars.iter().for_each(|bar| draw_bar(&mut svg, bar, middle(bar.process), &axis, bars));
    for (early, late) in arrows.iter().filter_map(|(early, late)| bars.get(*early).zip(bars.get(*late))) {
        let from = (axis.x_of(early.end), middle(early.process));
        svg.arrow("why", from, (axis.x_of(late.begin), middle(late.process)));
    }
    svg.to_transparent((WIDTH, height), &excerpt(title), "", STYLE)
}

/// Adds a background to a picture, for use as a file of its own.
pub fn standalone(svg: &str) -> String {
    const BACKGROUND: &str = "<style>svg{background:#fff}@media (prefers-color-scheme:dark){svg{background:#0d1117}}";
    svg.replacen("<style>", BACKGROUND, 1)
}

/// The nodes that a process called: `n3`.
fn called_nodes(bars: &[Bar], process: u32) -> String {
    let mut nodes: Vec<&str> = Vec::new();
    for bar in bars.iter().filter(|bar| bar.process == process) {
        if !nodes.contains(&&*bar.node) {
            nodes.push(&bar.node);
        }
    }
    nodes.join(" ")
}

fn draw_bar(svg: &mut Svg, bar: &Bar, y: f64, axis: &EventAxis, bars: &[Bar]) {
    let pending = bar.end == Time::MAX;
    let x1 = axis.x_of(bar.begin);
    let x2 = if pending { WIDTH - RIGHT } else { axis.x_of(bar.end) };
    let class = format!("bar {}{}", colour_class(bar.value, bars), if pending { " open" } else { "" });
    svg.rect(&class, (x1, y - BAR / 2.0), ((x2 - x1).max(3.0), BAR)).set("rx", &4.0).tooltip(&excerpt(&bar.tip));
    // A label that does not fit inside stands above the bar, where arrows seldom pass; or, if that
    // would meet a neighbour's, beside it, on the side that has room.
    let width = bar.label.chars().count() as f64 * 7.2;
    let centre = |bar: &Bar| (axis.x_of(bar.begin) + axis.x_of(bar.end)) / 2.0;
    let is_free = |other: &Bar| {
        other.process != bar.process || std::ptr::eq(other, bar) || (centre(other) - centre(bar)).abs() > width + 8.0
    };
    let middle = (x1 + x2) / 2.0;
    let (x, y, class) = if x2 - x1 > width + 8.0 {
        (middle, y, "t middle")
    } else if middle - width / 2.0 > LEFT && middle + width / 2.0 < WIDTH && bars.iter().all(is_free) {
        (middle, y - BAR / 2.0 - 8.5, "t middle")
    } else if x2 + width + 6.0 < WIDTH - RIGHT {
        (x2 + 5.0, y, "t")
    } else {
        (x1 - 5.0, y, "t end")
    };
    svg.text(class, (x, y + 4.5), &excerpt(&bar.label));
}

/// `w 4`, `r 4`, `cas 4→5`; with `?` for unknown and `✗` for failed.
fn label(words: Words<'_>, op: &Operation) -> String {
    let short =
        |value: u64| if value == NIL { "∅".to_string() } else { shorten(&words.value(value), MAX_NAME_CHARS) };
    let argument = short(op.request.argument);
    let expected = short(op.request.expected);
    let what = match op.request.function {
        Function::Read => format!("r {}", short(op.completion.result)),
        Function::Write => format!("w {argument}"),
        _ => format!("cas {expected}→{argument}"),
    };
    match op.completion.outcome {
        Outcome::Ok => what,
        Outcome::Fail => format!("{what} ✗"),
        Outcome::Info => format!("{what} ?"),
    }
}

fn colour_class(value: Option<u64>, bars: &[Bar]) -> String {
    let Some(value) = value else { return "nil".into() };
    let mut values: Vec<u64> = bars.iter().filter_map(|bar| bar.value).collect();
    values.sort_unstable();
    values.dedup();
    format!("v{}", values.partition_point(|other| *other < value) % COLOURS)
}

/// Maps each invocation and completion time to an x coordinate, compressing long gaps.
struct EventAxis {
    ticks: Vec<(Time, f64)>,
}

impl EventAxis {
    fn new(bars: &[Bar], left: f64) -> EventAxis {
        let mut times: Vec<Time> =
            bars.iter().flat_map(|bar| [bar.begin, bar.end]).filter(|t| *t != Time::MAX).collect();
        times.sort_unstable();
        times.dedup();
        let gaps: Vec<f64> = times.windows(2).map(|pair| pair[1].since(pair[0]).as_secs_f64()).collect();
        let total: f64 = gaps.iter().sum();
        // Half of the width is shared equally, half in proportion, so that order is always visible.
        let room = WIDTH - left - RIGHT - 60.0;
        let equal = room / 2.0 / gaps.len().max(1) as f64;
        let mut x = left + 10.0;
        let mut ticks = Vec::with_capacity(times.len());
        for (i, time) in times.iter().enumerate() {
            if i > 0 {
                x += equal + if total > 0.0 { room / 2.0 * gaps[i - 1] / total } else { 0.0 };
            }
            ticks.push((*time, x));
        }
        EventAxis { ticks }
    }

    fn x_of(&self, time: Time) -> f64 {
        let at = self.ticks.partition_point(|(t, _)| *t < time);
        self.ticks.get(at).or(self.ticks.last()).map_or(LEFT, |(_, x)| *x)
    }

    /// Draws a dotted line for each instant. If the history has times, they stand below, in two
    /// rows where they would collide.
    fn draw(&self, svg: &mut Svg, bottom: f64, timed: bool) {
        let start = self.ticks.first().map_or(Time::ZERO, |(time, _)| *time);
        let mut ends = [f64::MIN; 2];
        for (i, (time, x)) in self.ticks.iter().enumerate() {
            svg.line("tick", (*x, TOP - 8.0), (*x, bottom));
            if !timed {
                continue;
            }
            let text = if i == 0 {
                format!("{:.6} s", time.seconds())
            } else {
                format!("+{}", show_duration(time.since(start)))
            };
            let half = text.len() as f64 * 3.2;
            let Some(row) = (0..2).find(|&row| ends[row] < x - half) else { continue };
            ends[row] = x + half + 4.0;
            svg.text("s middle", (*x, bottom + 16.0 + 14.0 * row as f64), &text);
        }
        if !timed {
            svg.text("s", (8.0, bottom + 16.0), &"from left to right in the order of the history, which has no times");
        }
    }
}
