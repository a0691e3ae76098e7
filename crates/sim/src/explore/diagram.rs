//! Draws the steps of a simulated run as a space-time diagram (Lamport 1978): each participant has
//! a lane, time runs down, and each message is an arrow.

use std::collections::{BTreeMap, BTreeSet};

use base::draw::{Svg, shorten};

use crate::explore::run::Run;
use crate::explore::steps::StepTrace;
use crate::sim_fault::SimFault;
use crate::steps::{Step, sending_step};
use crate::trace::LineKind;

/// The distance between two lanes, in pixels.
const LANE: f64 = 170.0;
/// The distance between two steps.
const ROW: f64 = 26.0;
/// The room above the first step and left of the first lane.
const MARGIN: f64 = 70.0;

/// Draws a run with this many servers as an SVG file. Every step has a row of its own, so time is
/// not to scale. Idle servers and clients are left out, and so are timers that only count ticks.
pub fn diagram(servers: usize, run: &Run) -> String {
    let steps = without_idle_timers(&run.steps);
    let lanes = Lanes::new(servers, &steps);
    let width = MARGIN * 2.0 + LANE * lanes.columns.len().max(1) as f64 + 160.0;
    let height = row_y(steps.len() + 2);
    let mut svg = Svg::default();
    for &who in lanes.columns.keys() {
        svg.line("lane", (lanes.x(who), MARGIN - 20.0), (lanes.x(who), height - ROW));
        svg.text("middle bold", (lanes.x(who), MARGIN - 30.0), &lanes.name(who));
    }
    draw_operations(&mut svg, &lanes, &steps);
    let rows: BTreeMap<u32, usize> = steps.iter().enumerate().map(|(row, step)| (step.stage.id, row)).collect();
    for (row, step) in steps.iter().enumerate() {
        draw_step(&mut svg, &lanes, &rows, row_y(row), step);
    }
    if let Some(finding) = &run.finding {
        let text = format!("{}: {}", finding.by, shorten(&finding.sentence, 150));
        svg.text("finding bold", (MARGIN / 2.0, row_y(steps.len()) + 8.0), &text);
    }
    svg.to_file((width, height), "Space-time diagram", STYLE)
}

const STYLE: &str = "svg{font-size:12px}.lane{stroke:#b8c0cc;stroke-width:1.5}.time{fill:#8a94a3;font-size:10px}\
    .message{stroke:#2f6fb5;fill:#2f6fb5;stroke-width:1.5}.kind{fill:#2f6fb5}.note{fill:#3c4654}\
    .note,.kind{font-size:11px;paint-order:stroke;stroke:#fff;stroke-width:3px}\
    .crash{stroke:#c22f2f;stroke-width:2.5}.boot{fill:#2b8a4b}.bar{fill:#e8b84a;fill-opacity:.45}.finding{fill:#c22f2f}";

/// Drops the steps in which a timer fired to no effect and then fired again. Libraries that count
/// ticks have hundreds of them.
fn without_idle_timers(steps: &[StepTrace]) -> Vec<StepTrace> {
    let senders: BTreeSet<_> = steps.iter().filter_map(|step| step.message).map(|(id, ..)| sending_step(id)).collect();
    let fires_again = |index: usize, who: u16| {
        let is_input_of_who = |step: &&StepTrace| {
            matches!(step.stage.step, Step::Timer(owner, _) if owner == who)
                || step.message.is_some_and(|(_, _, to, _)| to == who)
        };
        steps[index + 1..].iter().find(is_input_of_who).is_some_and(|next| next.stage.step == steps[index].stage.step)
    };
    let is_idle = |index: usize, step: &StepTrace| match step.stage.step {
        Step::Timer(who, _) => step.lines.len() < 2 && !senders.contains(&step.stage.id) && fires_again(index, who),
        _ => false,
    };
    steps.iter().enumerate().filter(|(index, step)| !is_idle(*index, step)).map(|(_, step)| step.clone()).collect()
}

/// Where each participant is drawn.
struct Lanes {
    servers: usize,
    columns: BTreeMap<u16, usize>,
    /// The names of each client in the trace: a client may be several processes.
    names: BTreeMap<u16, Vec<String>>,
}

impl Lanes {
    fn new(servers: usize, steps: &[StepTrace]) -> Lanes {
        let active: BTreeSet<u16> = steps.iter().flat_map(|step| participants(servers, step)).collect();
        let mut names: BTreeMap<u16, Vec<String>> = BTreeMap::new();
        for step in steps {
            let (Step::Invoke(client, _) | Step::Administer(client, ..)) = step.stage.step else { continue };
            let name = step.lines.iter().find_map(|line| match &line.kind {
                LineKind::Invocation { client } => Some(client.as_str()),
                _ => None,
            });
            let names = names.entry((servers + client as usize) as u16).or_default();
            names.extend(name.filter(|name| !names.iter().any(|other| other == name)).map(str::to_string));
        }
        Lanes { servers, columns: active.into_iter().enumerate().map(|(lane, who)| (who, lane)).collect(), names }
    }

    fn x(&self, who: u16) -> f64 {
        MARGIN + 40.0 + LANE * self.columns.get(&who).copied().unwrap_or(0) as f64
    }

    fn name(&self, who: u16) -> String {
        match usize::from(who).checked_sub(self.servers) {
            None => format!("n{}", who + 1),
            Some(_) if self.names.get(&who).is_some_and(|names| !names.is_empty()) => self.names[&who].join(" "),
            Some(client) => format!("c{}", client + 1),
        }
    }
}

/// The participants that a step involves. For a message, the receiver is last.
fn participants(servers: usize, step: &StepTrace) -> Vec<u16> {
    match (&step.stage.step, step.message) {
        (_, Some((_, from, to, _))) => vec![from, to],
        (Step::Invoke(client, _) | Step::Administer(client, ..) | Step::GiveUp(client), _) => {
            vec![(servers + *client as usize) as u16]
        }
        (Step::Timer(who, _) | Step::Sync(who, _) | Step::Told(who) | Step::Lost(who, ..), _) => vec![*who],
        (Step::Act(fault, ..), _) => fault.server().into_iter().collect(),
        (Step::Deliver(..), None) => Vec::new(),
    }
}

fn row_y(row: usize) -> f64 {
    MARGIN + ROW * row as f64
}

/// Draws a bar for each operation, from its invocation to its completion or to the end of the run.
fn draw_operations(svg: &mut Svg, lanes: &Lanes, steps: &[StepTrace]) {
    for (row, step) in steps.iter().enumerate() {
        let (Step::Invoke(client, _) | Step::Administer(client, ..)) = step.stage.step else { continue };
        let rows = steps[row..].iter().take_while(|later| !later.completed.contains(&client)).count();
        let x = lanes.x((lanes.servers + client as usize) as u16);
        svg.rect("bar", (x - 6.0, row_y(row)), (12.0, (ROW * rows as f64).max(6.0)));
    }
}

fn draw_step(svg: &mut Svg, lanes: &Lanes, rows: &BTreeMap<u32, usize>, y: f64, step: &StepTrace) {
    svg.text("time end", (MARGIN - 4.0, y + 4.0), &format!("{:.1} ms", step.at as f64 / 1e6));
    let Some(who) = participants(lanes.servers, step).last().copied() else { return };
    let x = lanes.x(who);
    match (&step.stage.step, step.message) {
        (_, Some((id, from, _, kind))) => {
            let start = (lanes.x(from), rows.get(&sending_step(id)).map_or(y - ROW, |row| row_y(*row)));
            svg.arrow("message", start, (x, y));
            svg.text("kind middle", ((start.0 + 3.0 * x) / 4.0, (start.1 + 3.0 * y) / 4.0 - 5.0), &kind)
        }
        (Step::Act(SimFault::Crash(_) | SimFault::CrashBetween(..) | SimFault::Wipe(_), ..), _) => {
            svg.cross("crash", (x, y), 14.0)
        }
        (Step::Act(SimFault::Restart(_) | SimFault::Replace(_), ..), _) => svg.circle("boot", (x, y), 6.0),
        _ => svg.circle("", (x, y), 3.0),
    };
    svg.text("note", (x + 10.0, y + 4.0), &shorten(&note(step), 60));
}

/// The log line that gives the effect of a step, without the participant's name, which its lane
/// already shows.
fn note(step: &StepTrace) -> String {
    let Some(line) = step.lines.iter().rfind(|line| line.kind != LineKind::Delivery) else { return String::new() };
    match &line.kind {
        LineKind::Timer { timer, .. } => format!("timer {timer} fires"),
        LineKind::Action(action) => action.clone(),
        _ => line.text.clone(),
    }
}
