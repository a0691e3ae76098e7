//! The format in which an agent's thread reports operations: variable-length integers (LEB128), with
//! times and indices as differences. An operation on a register takes about 35 bytes.

use std::io::Write as _;

use base::{NodeId, ProcessId, Time};
use history::{Claim, Completion, Datum, ErrorKind, Function, Outcome, Phase, Request};

const INVOKED: u64 = 0;
const COMPLETED: u64 = 1;
const MOVED: u64 = 2;

/// The process of an operation that timed out in the queue.
pub(crate) const NO_PROCESS: u32 = u32::MAX;

/// Times are on the controller's clock.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum AgentEvent<Body> {
    /// `claim.sent` is the lower bound, and `sent` the best estimate.
    Invoked { index: u64, process: u32, claim: Claim, sent: Time, body: Body },
    /// `done` is the upper bound, and `service_ns` is by the agent's clock.
    Completed { process: u32, done: Time, service_ns: u64, completion: Completion, body: Body },
    /// The operation in flight ends at another node than the one in its claim.
    Moved { process: u32, node: NodeId },
}

/// Appends events to a batch.
#[derive(Default)]
pub(crate) struct EventWriter {
    bytes: Vec<u8>,
    time: u64,
    index: u64,
}

impl EventWriter {
    pub(crate) fn push(&mut self, event: &AgentEvent<&Datum>) {
        match *event {
            AgentEvent::Invoked { index, process, claim, sent, body } => {
                let Request { function, key, argument, expected, size } = claim.request;
                let processes = [process, claim.process.0].map(|id| id.wrapping_add(1).into());
                self.put([INVOKED, zigzag_delta(index, self.index), processes[0], processes[1]]);
                self.put([claim.node.0.into(), claim.phase as u64, function as u64, key.into(), size.into()]);
                self.put([argument.wrapping_add(1), expected.wrapping_add(1), zigzag_delta(claim.sent.0, self.time)]);
                self.put([zigzag_delta(sent.0, claim.sent.0), zigzag_delta(claim.due.0, sent.0)]);
                self.put_body(body);
                self.index = index;
                self.time = claim.sent.0;
            }
            AgentEvent::Completed { process, done, service_ns, completion, body } => {
                self.put([COMPLETED, process.into(), zigzag_delta(done.0, self.time), service_ns]);
                self.put([completion.outcome as u64, completion.error as u64, completion.result.wrapping_add(1)]);
                self.put_body(body);
            }
            AgentEvent::Moved { process, node } => self.put([MOVED, process.into(), node.0.into()]),
        }
    }

    /// Ends the batch and begins the next.
    pub(crate) fn take(&mut self) -> Vec<u8> {
        let bytes = Vec::with_capacity(self.bytes.len());
        std::mem::replace(self, EventWriter { bytes, time: 0, index: 0 }).bytes
    }

    fn put<const N: usize>(&mut self, numbers: [u64; N]) {
        for mut number in numbers {
            while number >= 0x80 {
                self.bytes.push(number as u8 | 0x80);
                number >>= 7;
            }
            self.bytes.push(number as u8);
        }
    }

    /// Writes the body as redacted JSON, terminated by a zero byte.
    fn put_body(&mut self, body: &Datum) {
        if !body.is_nil() {
            let _ = write!(self.bytes, "{}", body.recorded());
        }
        self.bytes.push(0);
    }
}

/// Reads the events of one batch. Their bodies are JSON, or empty.
pub(crate) struct EventReader<'a> {
    bytes: &'a [u8],
    time: u64,
    index: u64,
}

impl<'a> EventReader<'a> {
    pub(crate) fn new(bytes: &'a [u8]) -> EventReader<'a> {
        EventReader { bytes, time: 0, index: 0 }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.bytes.is_empty()
    }

    /// The next event; `None` at the end of the batch or on malformed input.
    pub(crate) fn read(&mut self) -> Option<AgentEvent<&'a str>> {
        match self.numbers()? {
            [INVOKED] => self.invoked(),
            [COMPLETED] => self.completed(),
            [MOVED] => self
                .numbers()
                .map(|[process, node]| AgentEvent::Moved { process: process as u32, node: NodeId(node as u16) }),
            _ => None,
        }
    }

    fn invoked(&mut self) -> Option<AgentEvent<&'a str>> {
        let [index, process, id, node, phase, function, key, size] = self.numbers()?;
        let [argument, expected, earliest, sent, due] = self.numbers()?;
        self.index = apply_delta(self.index, index);
        self.time = apply_delta(self.time, earliest);
        let request = Request {
            function: Function::from_code(function as u8)?,
            key: key as u32,
            argument: argument.wrapping_sub(1),
            expected: expected.wrapping_sub(1),
            size: size as u32,
        };
        let sent = Time(apply_delta(self.time, sent));
        let claim = Claim {
            process: ProcessId((id as u32).wrapping_sub(1)),
            node: NodeId(node as u16),
            request,
            due: Time(apply_delta(sent.0, due)),
            sent: Time(self.time),
            phase: Phase::from_code(phase as u8)?,
        };
        let process = (process as u32).wrapping_sub(1);
        Some(AgentEvent::Invoked { index: self.index, process, claim, sent, body: self.body()? })
    }

    fn completed(&mut self) -> Option<AgentEvent<&'a str>> {
        let [process, done, service_ns, outcome, error, result] = self.numbers()?;
        let completion = Completion {
            outcome: *Outcome::ALL.get(outcome as usize)?,
            result: result.wrapping_sub(1),
            error: ErrorKind::from_code(error as u16)?,
        };
        let done = Time(apply_delta(self.time, done));
        Some(AgentEvent::Completed { process: process as u32, done, service_ns, completion, body: self.body()? })
    }

    fn numbers<const N: usize>(&mut self) -> Option<[u64; N]> {
        let mut numbers = [0; N];
        for number in &mut numbers {
            let length = self.bytes.iter().take(10).position(|byte| *byte < 0x80)? + 1;
            let digits = self.bytes.split_off(..length)?;
            *number = digits.iter().rev().fold(0, |number, digit| number << 7 | u64::from(digit & 0x7F));
        }
        Some(numbers)
    }

    fn body(&mut self) -> Option<&'a str> {
        let length = self.bytes.iter().position(|byte| *byte == 0)?;
        std::str::from_utf8(&self.bytes.split_off(..=length)?[..length]).ok()
    }
}

/// The number of well-formed events at the start of a batch. Public for the fuzzer.
pub fn count(batch: &[u8]) -> usize {
    let mut reader = EventReader::new(batch);
    std::iter::from_fn(|| reader.read()).count()
}

/// `number - base` in zigzag form, which is small for either sign.
fn zigzag_delta(number: u64, base: u64) -> u64 {
    let signed = number.wrapping_sub(base) as i64;
    (signed << 1 ^ signed >> 63) as u64
}

fn apply_delta(base: u64, delta: u64) -> u64 {
    base.wrapping_add(delta >> 1 ^ (delta & 1).wrapping_neg())
}
