//! Finds stack traces in a log, and shortens each to its innermost frames. Most runtimes print those
//! first, so the last lines of a log do not show where a program has crashed.

use std::ops::Range;

#[cfg(test)]
mod tests;

const MAX_FRAMES: usize = 5;
/// How many lines of other text may stand between an exception and its cause.
const MAX_GAP_LINES: usize = 8;
/// Java, Node and Python begin a line with one of these between an exception and its cause.
const CAUSE_PREFIXES: [&str; 5] =
    ["Caused by:", "Suppressed:", "[cause]:", "During handling of the above", "The above exception was"];
/// Lines between a message and its frames.
const HEADINGS: [&str; 5] = ["goroutine ", "stack backtrace:", "[signal ", "runtime stack:", "Current thread 0x"];
/// The functions that only raise or log a panic.
const PANIC_FUNCTIONS: [&str; 8] =
    ["std::", "core::", "rust_begin_unwind", "__rustc", "runtime.", "panic(", "log.", "go.uber.org/zap"];

/// The stack of a crash, with those of its causes.
#[derive(Clone, Debug)]
pub struct StackTrace {
    /// The indices of its lines, from the first frame to the last.
    pub lines: Range<usize>,
    /// Invariant: not empty.
    stacks: Vec<PrintedStack>,
}

#[derive(Clone, Debug)]
struct PrintedStack {
    message: String,
    /// The innermost comes first.
    frames: Vec<String>,
}

impl StackTrace {
    /// The traces in these lines, in order.
    pub fn find_all(lines: &[String]) -> Vec<StackTrace> {
        let mut traces: Vec<StackTrace> = Vec::new();
        let mut start = 0;
        while start < lines.len() {
            let Some((stack, end)) = read_json_stack(lines, start).or_else(|| read_stack(lines, start)) else {
                start += 1;
                continue;
            };
            match traces.last_mut() {
                Some(last) if is_other_goroutine(&lines[last.lines.end..start]) => last.lines.end = end,
                Some(last) if links_cause(&lines[last.lines.end..start]) => {
                    last.lines.end = end;
                    last.stacks.push(stack);
                }
                _ => traces.push(StackTrace { lines: start..end, stacks: vec![stack] }),
            }
            start = end;
        }
        traces
    }

    /// The message and the innermost frames of both ends of the chain of causes. Frames are indented.
    pub fn quote(&self) -> Vec<String> {
        let mut lines = Vec::new();
        for stack in self.stacks[..1].iter().chain(self.stacks[1..].last()) {
            let first = stack.frames.iter().position(|frame| !is_panic_function(frame)).unwrap_or(0);
            lines.push(stack.message.clone());
            lines.extend(stack.frames[first..].iter().take(MAX_FRAMES).map(|frame| format!("  {frame}")));
        }
        lines.retain(|line| !line.is_empty());
        lines
    }
}

/// The stack whose first frame is at `start`, and the index of the line after it.
fn read_stack(lines: &[String], start: usize) -> Option<(PrintedStack, usize)> {
    let mut frames = Vec::new();
    let mut end = start;
    while let Some((frame, length)) = read_frame(&lines[end..]) {
        frames.push(frame);
        end += length;
    }
    // Python's `faulthandler` prints the frames of a crash in the order of other languages.
    let is_innermost_first = lines[..start].last().is_some_and(|line| line.ends_with("(most recent call first):"));
    let message = if is_python_frame(frames.first()?) && !is_innermost_first {
        frames.reverse();
        lines.get(end)
    } else {
        let mut above = lines[..start].iter().rev().take(MAX_GAP_LINES);
        above.find(|line| !line.trim().is_empty() && !starts_with_any(line, &HEADINGS))
    };
    Some((PrintedStack { message: message.map_or("", |line| line.trim()).into(), frames }, end))
}

/// Structured loggers put a whole stack into one field.
fn read_json_stack(lines: &[String], index: usize) -> Option<(PrintedStack, usize)> {
    let entry: serde_json::Value = serde_json::from_str(&lines[index]).ok()?;
    let fields = ["/stacktrace", "/stack_trace", "/stack", "/err/stack", "/exception", "/exc_info"];
    let text = fields.iter().find_map(|field| entry.pointer(field)?.as_str())?;
    let inner = Vec::from_iter(text.lines().map(String::from));
    let (stack, _) = (0..inner.len()).find_map(|start| read_stack(&inner, start))?;
    Some((stack, index + 1))
}

/// The frame with which these lines begin, and how many of them it takes.
fn read_frame(lines: &[String]) -> Option<(String, usize)> {
    let (line, rest) = lines.split_first()?;
    let text = line.trim();
    let next = rest.first().map_or("", String::as_str);
    if is_python_frame(text) {
        let is_source = |line: &&String| line.starts_with("  ") && !is_python_frame(line.trim());
        return Some((text.into(), 1 + rest.iter().take_while(is_source).count()));
    }
    if next.starts_with('\t') && (next.contains(".go:") || next.contains(".s:")) {
        return Some((format!("{text} at {}", next.trim().split(" +0x").next()?), 2));
    }
    let is_indented = line.starts_with([' ', '\t']);
    if is_indented && let Some(function) = after_number(text, ": ") {
        // Rust has the file in a line of its own, if it is known.
        let has_file = next.trim().starts_with("at ");
        return Some(if has_file { (format!("{function} {}", next.trim()), 2) } else { (function.into(), 1) });
    }
    // Java, Node and .NET; Ruby; Erlang.
    let has_prefix = is_indented && starts_with_any(text, &["at ", "from ", "in function ", "in call from "]);
    let is_elixir = is_indented && (text.contains(".ex:") || text.contains(".erl:"));
    (has_prefix || is_elixir || is_native_frame(text)).then(|| (text.into(), 1)).or_else(|| read_erlang_term(lines))
}

/// As gdb and sanitizers, Boost, glog and glibc print one.
fn is_native_frame(text: &str) -> bool {
    text.strip_prefix('#').is_some_and(|rest| after_number(rest, " ").is_some())
        || after_number(text, "# ").is_some()
        || (text.starts_with("@ ") && text.contains(" 0x"))
        || (text.ends_with(']') && (text.contains(")[0x") || text.contains(") [0x")))
}

/// `{module,function,1,[{file,"module.erl"},{line,7}]}`, which may be broken over three lines.
fn read_erlang_term(lines: &[String]) -> Option<(String, usize)> {
    if !starts_with_any(lines.first()?, &["{", "[{"]) {
        return None;
    }
    let length = 1 + lines.iter().take(3).position(|line| line.contains("{line,"))?;
    Some((lines[..length].iter().map(|line| line.trim()).collect(), length))
}

fn is_python_frame(text: &str) -> bool {
    text.starts_with("File \"") && text.contains("\", line ")
}

fn is_panic_function(frame: &str) -> bool {
    // Rust's full backtraces have the address first.
    let function = frame.split_once(" - ").map_or(frame, |(_, function)| function);
    starts_with_any(function.trim_start_matches('<'), &PANIC_FUNCTIONS)
}

fn is_other_goroutine(gap: &[String]) -> bool {
    matches!(gap, [blank, heading] if blank.is_empty() && heading.starts_with("goroutine "))
}

/// Whether these lines between two stacks make them one chain. Ruby prints only the next message.
fn links_cause(gap: &[String]) -> bool {
    let is_ruby = matches!(gap, [message] if message.contains(":in "));
    is_ruby || (gap.len() <= MAX_GAP_LINES && gap.iter().any(|line| starts_with_any(line, &CAUSE_PREFIXES)))
}

fn after_number<'a>(text: &'a str, separator: &str) -> Option<&'a str> {
    let (number, rest) = text.split_once(separator)?;
    number.parse::<u16>().is_ok().then_some(rest)
}

fn starts_with_any(line: &str, prefixes: &[&str]) -> bool {
    prefixes.iter().any(|prefix| line.trim_start().starts_with(prefix))
}
