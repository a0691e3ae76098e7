//! Writes latencies as an interval log (`.hlog`) for HdrHistogram's tools: format version 1.3, with
//! histograms in the V2 encoding.
//!
//! Each second of the load has a line for all its operations, and a tagged line for each function
//! and each step of a scenario. An operation belongs to the second in which it was due. The format
//! has no infinity, so an unanswered operation counts with the maximum latency.
//!
//! The crate `hdrhistogram` is not used to write. Its serializer would add six crates and 7
//! CPU-seconds to a release build (among them `nom` and a second `base64`) to replace 35 lines for
//! a frozen format. The tests read the output back with that crate instead.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::io::Write as _;
use std::time::Duration;

use base::{NodeId, Time};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use flate2::Compression;
use flate2::write::ZlibEncoder;
use history::{Function, Operation};

use crate::histogram::{Histogram, Latency, MAX_NANOS};
use crate::series::{Span, latency};

/// The time that one line covers.
const INTERVAL: Duration = Duration::from_secs(1);

/// The node of an operation that was never sent.
const NO_SERVER: NodeId = NodeId(u16::MAX);

/// The operations that were due within `span`, as an interval log. `began` is the start of the span
/// in seconds of the Unix epoch. Each scenario step gets a tagged line; `steps[key]` is its name.
pub fn hlog(operations: impl IntoIterator<Item = Operation>, span: Span, began: f64, steps: &[String]) -> String {
    // A tag has no commas or spaces.
    let tag = |step: &String| step.replace(": ", ":").replace(|c: char| c == ',' || c.is_whitespace(), "_");
    let tags: Vec<String> = steps.iter().map(tag).collect();
    let server = |operation: &Operation| if operation.was_never_sent() { NO_SERVER } else { operation.node };
    let sample = |op: Operation| (op.due, op.request.function, op.request.key, server(&op), latency(&op));
    let mut due: Vec<_> = operations.into_iter().filter(|op| span.contains(op.due)).map(sample).collect();
    due.sort_unstable();
    let servers: BTreeSet<NodeId> = due.iter().map(|(.., node, _)| *node).filter(|node| *node != NO_SERVER).collect();
    let mut out = header(began);
    let mut rest = &due[..];
    let mut start = span.start;
    while start < span.end {
        let end = span.end.min(start + INTERVAL);
        let (current, later) = rest.split_at(rest.partition_point(|(due, ..)| *due < end));
        put_interval(&mut out, Span { start, end }, start - span.start, current, &tags, servers.len() > 1);
        rest = later;
        start = end;
    }
    out
}

fn header(began: f64) -> String {
    let longest = MAX_NANOS / 1_000_000_000;
    format!(
        "#[Latencies in ns from when operations were due; those that got no answer count as {longest} s]\n\
         #[Histogram log format version 1.3]\n\
         #[BaseTime: {began:.3} (seconds since epoch)]\n\
         #[StartTime: {began:.3} (seconds since epoch)]\n\
         \"StartTimestamp\",\"Interval_Length\",\"Interval_Max\",\"Interval_CompressedHistogram\"\n"
    )
}

fn put_interval(
    out: &mut String,
    span: Span,
    since: Duration,
    operations: &[(Time, Function, u32, NodeId, Latency)],
    tags: &[String],
    by_server: bool,
) {
    let mut all = Histogram::new();
    let mut functions: BTreeMap<Function, Histogram> = BTreeMap::new();
    let mut steps: BTreeMap<&str, Histogram> = BTreeMap::new();
    let mut servers: BTreeMap<NodeId, Histogram> = BTreeMap::new();
    for (_, function, key, node, latency) in operations {
        let nanos = latency.nanos().unwrap_or(MAX_NANOS);
        functions.entry(*function).or_default().record(nanos);
        if by_server && *node != NO_SERVER {
            servers.entry(*node).or_default().record(nanos);
        }
        if let Some(tag) = tags.get(*key as usize) {
            steps.entry(tag).or_default().record(nanos);
        }
    }
    functions.values().for_each(|histogram| all.merge(histogram));
    let tagged = functions.iter().map(|(function, histogram)| (format!("Tag={function},"), histogram));
    let tagged = tagged.chain(steps.iter().map(|(step, histogram)| (format!("Tag={step},"), histogram)));
    let tagged = tagged.chain(servers.iter().map(|(node, histogram)| (format!("Tag=server:{node},"), histogram)));
    for (tag, histogram) in std::iter::once((String::new(), &all)).chain(tagged) {
        let since = since.as_secs_f64();
        let length = span.length().as_secs_f64();
        let longest = histogram.max().and_then(Latency::nanos).unwrap_or(0) as f64 / 1e6;
        let _ = writeln!(out, "{tag}{since:.3},{length:.3},{longest:.3},{}", STANDARD.encode(compressed(histogram)));
    }
}

/// The cookies of the V2 encoding, plain and compressed.
const V2_COOKIE: i32 = 0x1c84_9313;
const V2_COMPRESSED_COOKIE: i32 = 0x1c84_9314;
const DIGITS: i32 = 3;

fn compressed(histogram: &Histogram) -> Vec<u8> {
    let mut zlib = ZlibEncoder::new(Vec::new(), Compression::default());
    let written = zlib.write_all(&encoded(histogram)).and_then(|()| zlib.finish());
    let body = written.expect("a vector takes everything");
    [&V2_COMPRESSED_COOKIE.to_be_bytes()[..], &(body.len() as i32).to_be_bytes(), &body].concat()
}

/// The header and the counts. A run of zeros is one negative number.
fn encoded(histogram: &Histogram) -> Vec<u8> {
    let mut counts = Vec::new();
    for run in histogram.counts().chunk_by(|one, next| *one == 0 && *next == 0) {
        put_number(&mut counts, if run.len() > 1 { -(run.len() as i64) } else { run[0] as i64 });
    }
    let mut bytes = Vec::with_capacity(40 + counts.len());
    let offset = 0i32;
    [V2_COOKIE, counts.len() as i32, offset, DIGITS].iter().for_each(|word| bytes.extend(word.to_be_bytes()));
    [1, MAX_NANOS].iter().for_each(|bound| bytes.extend(bound.to_be_bytes()));
    bytes.extend(1f64.to_be_bytes());
    bytes.extend(counts);
    bytes
}

/// ZigZag LEB128, in which a ninth byte holds eight bits.
fn put_number(out: &mut Vec<u8>, number: i64) {
    let mut rest = ((number << 1) ^ (number >> 63)) as u64;
    for _ in 0..8 {
        if rest < 0x80 {
            return out.push(rest as u8);
        }
        out.push(rest as u8 | 0x80);
        rest >>= 7;
    }
    out.push(rest as u8);
}

#[cfg(test)]
mod tests {
    use base::{NodeId, ProcessId};
    use expect_test::expect;
    use hdrhistogram::serialization::Deserializer;
    use hdrhistogram::serialization::interval_log::IntervalLogIterator;
    use history::{Completion, ErrorKind, Phase, Request};

    use super::*;

    fn operation(due_ms: u64, took_us: u64, request: Request, completion: Completion) -> Operation {
        let due = Time(due_ms * 1_000_000);
        Operation {
            process: ProcessId(0),
            node: NodeId(0),
            request,
            due,
            sent: due,
            done: due + Duration::from_micros(took_us),
            completion,
            phase: Phase::Load,
        }
    }

    /// A line, with the sum of the counts in its histogram.
    fn with_count(line: &str) -> String {
        let Some((rest, histogram)) = line.rsplit_once(',').filter(|_| !line.starts_with(['#', '"'])) else {
            return line.to_string();
        };
        let bytes = STANDARD.decode(histogram).expect("base64");
        let histogram = Deserializer::new().deserialize::<u64, _>(&mut &bytes[..]).expect("a histogram");
        format!("{rest}: {}", histogram.len())
    }

    #[test]
    fn every_second_has_a_line_and_one_for_each_function() {
        let operations = [
            operation(100, 9_999, Request::read(1), Completion::ok(1)),
            operation(1_200, 300, Request::write(1, 2), Completion::ok(0)),
            operation(1_100, 100, Request::read(1), Completion::ok(1)),
            operation(1_999, 200, Request::read(1), Completion::ok(1)),
            operation(3_100, 100, Request::read(1), Completion::info(ErrorKind::Timeout)),
            operation(3_600, 100, Request::read(1), Completion::ok(1)),
        ];
        let log =
            hlog(operations, Span { start: Time(1_000_000_000), end: Time(3_500_000_000) }, 1_700_000_000.25, &[]);
        assert!(IntervalLogIterator::new(log.as_bytes()).all(|entry| entry.is_ok()));
        expect![[r##"
            #[Latencies in ns from when operations were due; those that got no answer count as 3600 s]
            #[Histogram log format version 1.3]
            #[BaseTime: 1700000000.250 (seconds since epoch)]
            #[StartTime: 1700000000.250 (seconds since epoch)]
            "StartTimestamp","Interval_Length","Interval_Max","Interval_CompressedHistogram"
            0.000,1.000,0.300: 3
            Tag=read,0.000,1.000,0.200: 2
            Tag=write,0.000,1.000,0.300: 1
            1.000,1.000,0.000: 0
            2.000,0.500,3600000.000: 1
            Tag=read,2.000,0.500,3600000.000: 1"##]]
        .assert_eq(&log.lines().map(with_count).collect::<Vec<_>>().join("\n"));
    }

    /// What HdrHistogram's port to Rust (7.6) writes for the same values.
    #[test]
    fn histograms_are_encoded_as_by_hdrhistogram() {
        let mut histogram = Histogram::new();
        for (value, doublings) in [(1, 0), (2047, 0), (2048, 1), (1_000_000, 16), (3_600_000_000_000, 40)] {
            let mut some = Histogram::new();
            some.record(value);
            (0..doublings).for_each(|_| some.merge(&some.clone()));
            histogram.merge(&some);
        }
        let hex: String = encoded(&histogram).iter().map(|byte| format!("{byte:02x}")).collect();
        assert_eq!(
            hex,
            "1c84931300000015000000000000000300000000000000010000034630b8a0003ff00000000000000002f91f0204bf8e01808008d3db02808080808040"
        );
    }
}
