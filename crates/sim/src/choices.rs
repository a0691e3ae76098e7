//! The source of every random decision in a simulation, so that a run can be recorded, replayed,
//! mutated and shrunk.
//!
//! A decision is `choose(stream, n)`, which returns a number below `n`. Each participant and
//! purpose has its own stream, so editing one stream does not shift the decisions of another. 0 is
//! always the least eventful choice: the shortest latency, no loss, no crash.

use std::time::Duration;

use base::{Rng, Seed};
use proto::codec::put;

/// Identifies one sequence of decisions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Stream(u32);

impl Stream {
    /// The stream of the fault scheduler.
    pub(crate) const FAULTS: Stream = Stream(0);
    /// How simultaneous events are ordered.
    pub(crate) const TIES: Stream = Stream(1);
    /// The stream of the load generator.
    pub(crate) const LOAD: Stream = Stream(2);

    const FIXED: u32 = 3;

    /// The latency, loss and duplication of a participant's messages.
    pub(crate) fn network(who: u16) -> Stream {
        Stream(Self::FIXED + 3 * u32::from(who))
    }

    /// How long a participant's syncs take, and what a crash keeps.
    pub(crate) fn disk(who: u16) -> Stream {
        Stream(Self::FIXED + 3 * u32::from(who) + 1)
    }

    /// The seed of a participant's own random stream, drawn at each boot.
    pub(crate) fn boot(who: u16) -> Stream {
        Stream(Self::FIXED + 3 * u32::from(who) + 2)
    }
}

/// The decisions of one run, sufficient to repeat it: the recorded choices, and a seed for the
/// rest.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Recording {
    seed: Seed,
    streams: Vec<Vec<u32>>,
}

impl Recording {
    /// The number of recorded decisions.
    pub fn len(&self) -> usize {
        self.streams.iter().map(Vec::len).sum()
    }

    /// Whether no decision is recorded.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// The recording as bytes: seed, number of streams, then each stream's length and decisions,
    /// all as LEB128 numbers.
    pub fn to_bytes(&self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(self.len() * 3 + 16);
        put(&mut bytes, &[self.seed.0]);
        put(&mut bytes, &[self.streams.len() as u64]);
        for stream in &self.streams {
            put(&mut bytes, &[stream.len() as u64]);
            stream.iter().for_each(|&choice| put(&mut bytes, &[u64::from(choice)]));
        }
        bytes
    }

    /// Decodes the output of [`to_bytes`](Self::to_bytes). Truncated input is an error.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, String> {
        let mut rest = bytes;
        let seed = Seed(read_leb128(&mut rest)?);
        let count = read_leb128(&mut rest)?;
        let mut streams = Vec::new();
        for _ in 0..count {
            let length = read_leb128(&mut rest)?;
            let mut stream = Vec::new();
            for _ in 0..length {
                let choice = read_leb128(&mut rest)?;
                stream.push(u32::try_from(choice).map_err(|_| format!("choice {choice} is out of range"))?);
            }
            streams.push(stream);
        }
        if rest.is_empty() { Ok(Recording { seed, streams }) } else { Err(format!("{} bytes too many", rest.len())) }
    }
}

/// Draws decisions from a seed, or replays a recording and draws after its end.
#[derive(Clone)]
pub(crate) struct Choices {
    seed: Seed,
    streams: Vec<StreamState>,
    recording: bool,
    replay: Option<Recording>,
}

/// The state of one stream. It fits into a cache line.
#[derive(Clone)]
#[repr(align(64))]
struct StreamState {
    rng: Rng,
    /// The decisions so far, if they are being recorded.
    recorded: Vec<u32>,
    /// The decisions to replay, from the first one on.
    replay: Option<Box<Replay>>,
}

#[derive(Clone)]
struct Replay(Vec<u32>);

impl Choices {
    /// Draws decisions from `seed`, and records them if `recording`.
    pub(crate) fn new(seed: Seed, recording: bool) -> Self {
        Choices { seed, streams: Vec::new(), recording, replay: None }
    }

    /// Replays `recording`, and draws from its seed after a stream ends.
    pub(crate) fn replay(recording: Recording) -> Self {
        Choices { seed: recording.seed, streams: Vec::new(), recording: true, replay: Some(recording) }
    }

    /// The decisions so far.
    pub(crate) fn recording(&self) -> Recording {
        Recording { seed: self.seed, streams: self.streams.iter().map(|state| state.recorded.clone()).collect() }
    }

    /// Draws from another seed from here on.
    pub(crate) fn reseed(&mut self, salt: u64) {
        self.seed = self.seed.nth(salt);
        for (index, state) in self.streams.iter_mut().enumerate() {
            state.rng = self.seed.nth(index as u64).rng();
        }
    }

    /// The number of recorded decisions in a stream.
    pub(crate) fn length(&self, stream: Stream) -> usize {
        self.streams.get(stream.0 as usize).map_or(0, |state| state.recorded.len())
    }

    /// The recorded decisions of a stream from this index on.
    pub(crate) fn since(&self, stream: Stream, index: usize) -> Vec<u32> {
        self.streams.get(stream.0 as usize).map_or(Vec::new(), |state| state.recorded[index..].to_vec())
    }

    /// Makes these the next decisions of a stream. Needs a recording.
    pub(crate) fn set_next_choices(&mut self, stream: Stream, choices: &[u32]) {
        let state = self.draws(stream).state;
        let Replay(replay) = &mut **state.replay.get_or_insert_with(|| Box::new(Replay(Vec::new())));
        replay.clear();
        replay.resize(state.recorded.len(), 0);
        replay.extend_from_slice(choices);
    }

    /// Prefetches a stream's state.
    #[inline]
    pub(crate) fn touch(&self, stream: Stream) -> u64 {
        self.streams.get(stream.0 as usize).map_or(0, |state| state.recorded.len() as u64)
    }

    /// See [`Draws::choose`].
    #[inline]
    pub(crate) fn choose(&mut self, stream: Stream, bound: u32) -> u32 {
        self.draws(stream).choose(bound)
    }

    /// See [`Draws::flip`].
    #[inline]
    pub(crate) fn flip(&mut self, stream: Stream, probability: f64) -> bool {
        self.draws(stream).flip(probability)
    }

    /// See [`Draws::between`].
    #[inline]
    pub(crate) fn between(&mut self, stream: Stream, min: u64, max: u64) -> u64 {
        self.draws(stream).between(min, max)
    }

    /// Like `between`, for durations.
    #[inline]
    pub(crate) fn duration(&mut self, stream: Stream, (min, max): (Duration, Duration)) -> Duration {
        Duration::from_nanos(self.between(stream, min.as_nanos() as u64, max.as_nanos() as u64))
    }

    /// The next decisions of a stream.
    #[inline]
    pub(crate) fn draws(&mut self, stream: Stream) -> Draws<'_> {
        if stream.0 as usize >= self.streams.len() {
            self.grow(stream);
        }
        Draws { state: &mut self.streams[stream.0 as usize], recording: self.recording }
    }

    #[cold]
    fn grow(&mut self, stream: Stream) {
        for index in self.streams.len()..=stream.0 as usize {
            let replay = self.replay.as_mut().and_then(|r| r.streams.get_mut(index)).map(std::mem::take);
            let replay = replay.map(|replay| Box::new(Replay(replay)));
            self.streams.push(StreamState { rng: self.seed.nth(index as u64).rng(), recorded: Vec::new(), replay });
        }
    }
}

/// A cursor over the decisions of one stream.
pub(crate) struct Draws<'a> {
    state: &'a mut StreamState,
    recording: bool,
}

impl Draws<'_> {
    /// A number below `bound`. Bounds of 0 and 1 consume no decision.
    #[inline]
    pub(crate) fn choose(&mut self, bound: u32) -> u32 {
        if bound <= 1 {
            return 0;
        }
        let drawn = self.state.rng.below(u64::from(bound)) as u32;
        self.record_or_replay(drawn).min(bound - 1)
    }

    /// True with this probability. It is recorded as 0 or 1.
    #[inline]
    pub(crate) fn flip(&mut self, probability: f64) -> bool {
        if probability <= 0.0 {
            return false;
        }
        let drawn = self.state.rng.chance(probability);
        self.record_or_replay(u32::from(drawn)) != 0
    }

    /// A number in `min..max`, in 2^20 steps. Finer steps would only make recordings larger.
    #[inline]
    pub(crate) fn between(&mut self, min: u64, max: u64) -> u64 {
        const STEPS: u32 = 1 << 20;
        if max <= min {
            return min;
        }
        let span = max - min;
        let step = self.choose(STEPS);
        min + (span >> 20) * u64::from(step) + (((span & (u64::from(STEPS) - 1)) * u64::from(step)) >> 20)
    }

    /// Records `drawn`, or replaces it during a replay. The generator advances during a replay too,
    /// so the draws after a recording's end do not depend on its length.
    #[inline]
    fn record_or_replay(&mut self, drawn: u32) -> u32 {
        if self.recording { self.state.write(drawn) } else { drawn }
    }
}

impl StreamState {
    #[inline]
    fn write(&mut self, drawn: u32) -> u32 {
        let choice = if self.replay.is_some() { self.repeat(drawn) } else { drawn };
        self.recorded.push(choice);
        choice
    }

    /// The next replayed decision, or `drawn` after the last one.
    #[inline(never)]
    fn repeat(&self, drawn: u32) -> u32 {
        self.replay.as_ref().and_then(|replay| replay.0.get(self.recorded.len()).copied()).unwrap_or(drawn)
    }
}

fn read_leb128(bytes: &mut &[u8]) -> Result<u64, String> {
    let mut number = 0u64;
    for shift in (0..64).step_by(7) {
        let (&byte, rest) = bytes.split_first().ok_or("the recording ends early")?;
        *bytes = rest;
        number |= u64::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Ok(number);
        }
    }
    Err("a number of the recording is too long".into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_recording_survives_its_bytes() {
        let mut choices = Choices::new(Seed(u64::MAX), true);
        for who in 0..5 {
            choices.choose(Stream::network(who), 1_000_000);
            choices.flip(Stream::FAULTS, 0.5);
        }
        let recording = choices.recording();
        assert_eq!(recording.len(), 10);
        let bytes = recording.to_bytes();
        assert_eq!(Recording::from_bytes(&bytes), Ok(recording));
        assert!(Recording::from_bytes(&bytes[..bytes.len() - 1]).is_err());
    }

    #[test]
    fn an_edit_to_one_stream_leaves_the_others_alone() {
        let run = |extra: bool| {
            let mut choices = Choices::new(Seed(1), false);
            if extra {
                choices.choose(Stream::disk(0), 100);
            }
            (0..4).map(|_| choices.choose(Stream::network(1), 1000)).collect::<Vec<_>>()
        };
        assert_eq!(run(false), run(true));
    }
}
