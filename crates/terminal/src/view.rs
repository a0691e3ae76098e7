//! Shows the progress of a run from its event stream: as a status block that is redrawn in a
//! terminal, and as plain lines elsewhere.

use base::units::{show_count, show_duration, show_rate};
use console::{Term, style};
use runner::{Event, Tick};
use std::collections::VecDeque;
use std::time::Duration;

/// Shows events as they come.
pub trait View {
    /// Shows the next event.
    fn show(&mut self, event: &Event);
}

/// The view that fits standard output.
pub fn for_stdout() -> Box<dyn View> {
    if Term::stdout().is_term() { Box::new(LiveView::default()) } else { Box::new(PlainView::default()) }
}

/// The results of a run, as text for standard output.
pub fn summary(results: &report::RunResults) -> String {
    let has_colours = Term::stdout().is_term() && console::colors_enabled();
    results.to_terminal(width(), if has_colours { report::Colour::On } else { report::Colour::Off })
}

/// For terminals: events scroll by above a status block.
pub struct LiveView {
    term: Term,
    title: String,
    seconds: f64,
    tick: Tick,
    recent: RecentTicks,
    phase: String,
    active_faults: Vec<(u32, String)>,
    drawn_lines: usize,
    is_load_only: bool,
}

impl LiveView {
    /// A view of a load that deploys nothing, and has no checks and faults.
    pub fn for_load(title: &str, seconds: f64) -> LiveView {
        let mut view = LiveView::default();
        view.title = title.into();
        view.seconds = seconds;
        view.phase = "warm-up".into();
        view.is_load_only = true;
        view
    }

    fn draw(&mut self, event_line: Option<String>) {
        let width = usize::from(self.term.size().1).max(40);
        let _ = self.term.clear_last_lines(self.drawn_lines);
        if let Some(event_line) = event_line {
            let _ = self.term.write_line(&event_line);
        }
        let lines = self.block(width);
        for line in &lines {
            let _ = self.term.write_line(&console::truncate_str(line, width, "…"));
        }
        self.drawn_lines = lines.len();
        let _ = self.term.flush();
    }

    fn block(&self, width: usize) -> Vec<String> {
        let tick = &self.tick;
        let share = if self.seconds > 0.0 { (tick.at / self.seconds).clamp(0.0, 1.0) } else { 0.0 };
        // A long title shortens the bar, so that the time and the phase still fit.
        let text_width = (console::measure_text_width(&self.title) + 20).max(40);
        let bar_width = width.saturating_sub(text_width).min(40);
        let full = (share * bar_width as f64) as usize;
        let bar = format!("{}{}", "━".repeat(full), style("─".repeat(bar_width - full)).dim());
        let faults: Vec<&str> = self.active_faults.iter().map(|(_, text)| text.as_str()).collect();
        let faults = if faults.is_empty() { style("none".to_string()).dim() } else { style(faults.join(", ")).red() };
        let phase = if self.is_load_only && tick.phase == "load" { &tick.phase } else { &self.phase };
        let mut lines = vec![
            format!("{} {bar} {:>5.1} s  {}", style(&self.title).bold(), tick.at, style(phase).cyan()),
            format!(
                "  rate    {:>8} offered  {:>8} achieved   p50 {:>8}   p99 {:>8}",
                show_rate(tick.asked),
                show_rate(tick.achieved),
                latency(tick.p50_us),
                latency(tick.p99_us)
            ),
            format!("  ended   {}", outcomes(tick)),
        ];
        if !self.is_load_only {
            lines.push(format!("  check   {}", checked(tick).unwrap_or_else(|| "after the load".into())));
            lines.push(format!("  faults  {faults}"));
        }
        lines
    }
}

impl Default for LiveView {
    fn default() -> LiveView {
        LiveView {
            term: Term::buffered_stdout(),
            title: String::new(),
            seconds: 0.0,
            tick: Tick::default(),
            recent: RecentTicks::default(),
            phase: "deploy".into(),
            active_faults: Vec::new(),
            drawn_lines: 0,
            is_load_only: false,
        }
    }
}

impl View for LiveView {
    fn show(&mut self, event: &Event) {
        match event {
            Event::Started { plan, seconds, .. } => {
                self.title = plan.clone();
                self.seconds = *seconds;
            }
            Event::Tick(tick) => self.tick = self.recent.smooth(tick),
            Event::Phase { phase, .. } => self.phase = phase.clone(),
            Event::FaultBegan { id, fault, .. } => self.active_faults.push((*id, fault.clone())),
            Event::FaultEnded { id, .. } => self.active_faults.retain(|(known, _)| known != id),
            _ => {}
        }
        let event_line = match event {
            Event::Tick(_) | Event::Phase { .. } | Event::Finished { .. } => None,
            other => line(other).map(|line| style(line).dim().to_string()),
        };
        self.draw(event_line);
    }
}

impl Drop for LiveView {
    fn drop(&mut self) {
        let _ = self.term.clear_last_lines(self.drawn_lines);
        let _ = self.term.flush();
    }
}

/// For pipes and files: a line for each event, and a status line every few seconds.
pub struct PlainView {
    next_tick: f64,
    recent: RecentTicks,
}

/// Seconds between two status lines.
const PLAIN_PERIOD: f64 = 5.0;

impl Default for PlainView {
    fn default() -> PlainView {
        PlainView { next_tick: 0.0, recent: RecentTicks::default() }
    }
}

impl View for PlainView {
    fn show(&mut self, event: &Event) {
        if let Event::Tick(tick) = event {
            let tick = self.recent.smooth(tick);
            if tick.at >= self.next_tick {
                self.next_tick = tick.at + PLAIN_PERIOD;
                print_line(&Event::Tick(tick));
            }
        } else {
            print_line(event);
        }
    }
}

/// The latest ticks of the current phase. One tick covers a quarter of a second, so by itself it
/// would show a steady 5/s as 4/s or 8/s.
#[derive(Default)]
struct RecentTicks(VecDeque<Tick>);

const TICKS_PER_SECOND: usize = 4;
/// A slow rate is averaged over so many operations, but over no more than so many ticks.
const MIN_OPERATIONS: f64 = 4.0;
const MAX_TICKS: usize = 30 * TICKS_PER_SECOND;

impl RecentTicks {
    /// Adds a tick, and returns it with the mean rates of the last second, or of more if they are slow.
    fn smooth(&mut self, tick: &Tick) -> Tick {
        self.0.retain(|earlier| earlier.phase == tick.phase);
        self.0.push_back(tick.clone());
        let operations = |tick: &Tick| tick.asked.max(tick.achieved) / TICKS_PER_SECOND as f64;
        let has_enough = |ticks: &VecDeque<Tick>| ticks.iter().skip(1).map(operations).sum::<f64>() >= MIN_OPERATIONS;
        while self.0.len() > MAX_TICKS || (self.0.len() > TICKS_PER_SECOND && has_enough(&self.0)) {
            self.0.pop_front();
        }
        let mean = |rate: fn(&Tick) -> f64| self.0.iter().map(rate).sum::<f64>() / self.0.len() as f64;
        let mut smoothed = tick.clone();
        smoothed.asked = mean(|tick| tick.asked);
        smoothed.achieved = mean(|tick| tick.achieved);
        smoothed
    }
}

fn print_line(event: &Event) {
    if let Some(line) = line(event) {
        crate::output::to_stdout(&(line + "\n"));
    }
}

/// One event as one line; `None` for what the summary shows.
pub fn line(event: &Event) -> Option<String> {
    let at = |at: &f64| format!("{at:>6.1} s  ");
    Some(match event {
        Event::Started { plan, seed, testbed, nodes, folder, .. } if testbed == "attached" => {
            let servers = if *nodes == 1 { "server that runs" } else { "servers that run" };
            format!("{plan}: {nodes} {servers} already, seed {seed}\nrun folder {folder}")
        }
        Event::Started { plan, seed, system, testbed, nodes, folder, .. } => {
            let what = if plan == system { String::new() } else { format!(" of {system}") };
            let noun = if *nodes == 1 { "node" } else { "nodes" };
            format!("{plan}: {nodes} {noun}{what} on {testbed}, seed {seed}\nrun folder {folder}")
        }
        Event::Note { text } => format!("note: {text}"),
        Event::Ready { seconds } => format!("all nodes serve after {seconds:.2} s"),
        Event::Phase { at: when, phase } => format!("{}{phase}", at(when)),
        Event::Tick(tick) => format!(
            "{}{} offered, {} achieved, p50 {}, p99 {}; {}{}",
            at(&tick.at),
            show_rate(tick.asked),
            show_rate(tick.achieved),
            latency(tick.p50_us),
            latency(tick.p99_us),
            outcomes(tick),
            checked(tick).map(|text| format!("; {text}")).unwrap_or_default()
        ),
        Event::Admin { at: when, action } => format!("{}admin: {action}", at(when)),
        Event::Leader { at: when, node, epoch } => format!("{}{node} leads, epoch {epoch}", at(when)),
        Event::FaultBegan { at: when, fault, .. } => format!("{}fault: {fault}", at(when)),
        Event::FaultEnded { at: when, fault, evidence, .. } if evidence.is_empty() => {
            format!("{}healed: {fault}; NO EVIDENCE THAT IT TOOK EFFECT", at(when))
        }
        Event::FaultEnded { at: when, fault, .. } => format!("{}healed: {fault}", at(when)),
        Event::Violation { at: when, key, kind, because } => {
            format!("{}VIOLATION: {kind} of key {key}: {because}", at(when))
        }
        Event::Stopped { at: when, reason } => format!("{}stopped: {reason}", at(when)),
        Event::Finished { .. } => return None,
    })
}

fn outcomes(tick: &Tick) -> String {
    // An unexpected response is an error, although its outcome may be `ok`.
    let errors = tick.errors.values().sum::<u64>().max(tick.fail + tick.info);
    let ok = (tick.ok + tick.fail + tick.info).saturating_sub(errors);
    let mut text = format!("{} ok, {} errors", show_count(ok), show_count(errors));
    if !tick.errors.is_empty() {
        let errors: Vec<String> = tick.errors.iter().map(|(kind, count)| format!("{kind} {count}")).collect();
        text.push_str(&format!(" ({})", errors.join(", ")));
    }
    text
}

/// The status of the online checker.
fn checked(tick: &Tick) -> Option<String> {
    let checked = show_count(tick.checked?);
    Some(match tick.broken {
        0 => format!("checked {checked} operations, no violation so far"),
        1 => format!("checked {checked} operations, 1 key VIOLATED"),
        keys => format!("checked {checked} operations, {keys} keys VIOLATED"),
    })
}

fn latency(micros: Option<f64>) -> String {
    micros.map_or_else(|| "-".to_string(), |micros| show_duration(Duration::from_nanos((micros * 1e3) as u64)))
}

/// The width of the terminal, or 100 if the output is not one.
pub fn width() -> usize {
    let out = Term::stdout();
    if out.is_term() { usize::from(out.size().1) } else { 100 }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_load_without_a_plan_shows_only_what_it_does() {
        let mut view = LiveView::for_load("http://127.0.0.1:8080/price", 10.0);
        assert!(console::measure_text_width(&view.block(80)[0]) <= 80);
        assert!(view.block(80)[0].contains("warm-up"));
        view.tick.phase = history::Phase::Load.name().into();
        let block = view.block(80).join("\n");
        assert!(block.contains("load"), "{block}");
        assert!(["deploy", "check", "faults"].iter().all(|word| !block.contains(word)), "{block}");
    }

    #[test]
    fn rates_are_the_mean_of_the_last_second() {
        let mut recent = RecentTicks::default();
        let mut tick = Tick::default();
        let shown = [8.0, 4.0, 4.0, 4.0, 8.0, 0.0].map(|rate| {
            tick.achieved = rate;
            recent.smooth(&tick).achieved
        });
        assert_eq!(shown[3..], [5.0, 5.0, 4.0]);
    }

    #[test]
    fn a_slow_rate_is_not_shown_as_zero() {
        let mut recent = RecentTicks::default();
        for index in 0..200 {
            let tick = Tick { asked: if index % 10 == 0 { 4.0 } else { 0.0 }, ..Tick::default() };
            let shown = recent.smooth(&tick).asked;
            assert!(index < 40 || (0.39..0.52).contains(&shown), "{shown} at {index}");
        }
    }

    #[test]
    fn an_unexpected_response_is_among_the_errors() {
        let errors = [("unexpected-answer".to_string(), 32), ("timeout".to_string(), 1)].into();
        let text = outcomes(&Tick { ok: 40, info: 1, errors, ..Tick::default() });
        assert!(text.starts_with("8 ok, 33 errors"), "{text}");
    }
}
