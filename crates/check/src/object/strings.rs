//! Checks a key-value store of strings with get, put and append, by search.
//!
//! Appends do not commute, so `c` concurrent ones could have `c!` results. But only strings that
//! were read need be distinguished: a state is a node in the trie of all reads, and every other
//! string is the one state `LOST`, in which reads fail until the next put. Without puts, the string
//! must pass through the longest read, so the reads fix the order of the appends.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::hash::BuildHasherDefault;

use crate::search::{Interval, Linearization, Map, SequentialModel, linearize};
use base::Fingerprint;
use history::object::{Call, NOTHING, ObjectAction, Objects};
use history::verdicts::{Limit, Options};

use super::needs::{possible_sources, shrink_with_needs};
use super::search::{ObjectCall, conclude, interval};
use super::{Exactness, Findings, KeyHistory, Object, each_key};

/// A store of strings.
pub const KV: Object = Object {
    name: "kv",
    summary: "a get returns what was put last and appended since, linearizably; every key begins empty",
    exactness: Exactness::Exact,
    decide: |history, options| each_key(history, options, &|part| check_key(part, options)),
};

fn check_key(part: KeyHistory<'_>, options: &Options) -> Findings {
    let history = part.history;
    let indices: Vec<usize> = part.happened().map(|(i, _)| i).collect();
    options.limit.expect(indices.len() as u64);
    let search = |indices: &[usize]| {
        let intervals: Vec<Interval<ObjectCall, Vec<i64>>> =
            indices.iter().map(|&i| interval(history, &history.calls[i], false)).collect();
        linearize(&Strings::from_key(history, indices), &intervals, options)
    };
    let contradicts = |subset: &[u32]| {
        let subset: Vec<usize> = subset.iter().map(|&i| indices[i as usize]).collect();
        matches!(search(&subset), Linearization::Contradiction { .. })
    };
    let limit = &options.limit;
    let witness = || shrink_with_needs(&sources(history, &indices, limit), limit, contradicts);
    let shrink = || if part.is_shown { witness() } else { Vec::new() };
    let result = match search(&indices) {
        // The search uses future reads, so the violation is only certain after the last read.
        Linearization::Contradiction { operation, .. } => {
            let ends =
                indices.iter().map(|&i| &history.calls[i]).filter(|call| is_get(call)).map(|call| call.completed);
            Linearization::Contradiction { at: ends.max().unwrap_or(0), operation }
        }
        result => result,
    };
    conclude(part.history, result, &indices, part.location(), shrink)
}

fn is_get(call: &Call) -> bool {
    call.action == ObjectAction::Get && call.is_ok()
}

/// Per get: the operations that may have contributed to its result.
fn sources(history: &Objects, indices: &[usize], limit: &Limit) -> Vec<Vec<u32>> {
    let written =
        |i: usize| (history.calls[i].action != ObjectAction::Get).then(|| text(history, history.calls[i].argument));
    let pieces: Vec<Option<String>> = indices.iter().map(|&i| written(i)).collect();
    let index = PieceIndex::from_pieces(&pieces);
    let sources_of = |&i: &usize| {
        if !is_get(&history.calls[i]) || limit.exceeded().is_some() {
            return Vec::new();
        }
        let seen = text(history, history.calls[i].result);
        let writes = index.writes_within(&seen);
        let call = |at: u32| &history.calls[indices[at as usize]];
        let is_prefix = |at: u32| pieces[at as usize].as_ref().is_some_and(|piece| seen.starts_with(piece));
        possible_sources(&history.calls[i], &writes, call, |at| call(at).action == ObjectAction::Put && is_prefix(at))
    };
    indices.iter().map(sources_of).collect()
}

/// The strings that were put or appended, and their writes.
#[derive(Default)]
struct PieceIndex<'a> {
    writes: Map<&'a [u8], Vec<u32>>,
    lengths: BTreeSet<usize>,
}

impl<'a> PieceIndex<'a> {
    fn from_pieces(pieces: &'a [Option<String>]) -> PieceIndex<'a> {
        let mut index = PieceIndex::default();
        for (piece, write) in pieces.iter().zip(0..) {
            let Some(piece) = piece else { continue };
            index.writes.entry(piece.as_bytes()).or_default().push(write);
            index.lengths.insert(piece.len());
        }
        index
    }

    /// The writes of all substrings of `seen`, ascending.
    fn writes_within(&self, seen: &str) -> Vec<u32> {
        let substrings = |length: usize| (length..=seen.len()).map(move |end| &seen.as_bytes()[end - length..end]);
        let candidates = self.lengths.range(..=seen.len()).copied().flat_map(substrings);
        let pieces: BTreeSet<&[u8]> = candidates.filter(|candidate| self.writes.contains_key(candidate)).collect();
        let mut writes: Vec<u32> = pieces.iter().flat_map(|piece| &self.writes[piece]).copied().collect();
        writes.sort_unstable();
        writes
    }
}

fn text(history: &Objects, value: i64) -> String {
    if value == NOTHING { String::new() } else { history.show(value) }
}

/// The empty string.
const EMPTY: u32 = 0;
/// Every string that is not a prefix of one that was read.
const LOST: u32 = u32::MAX;

/// The model of one key.
struct Strings {
    /// The trie: from node and byte to node.
    trie: HashMap<(u32, u8), u32, BuildHasherDefault<Fingerprint>>,
    /// The string that each value stands for.
    texts: BTreeMap<i64, String>,
    /// The trie node of each value that is read or put.
    nodes: BTreeMap<i64, u32>,
    /// The node of the longest read, if there are no puts.
    longest: Option<u32>,
}

impl Strings {
    fn from_key(history: &Objects, indices: &[usize]) -> Strings {
        let calls = || indices.iter().map(|&i| &history.calls[i]);
        let values = calls().map(|call| if is_get(call) { call.result } else { call.argument });
        let texts: BTreeMap<i64, String> = values.map(|value| (value, text(history, value))).collect();
        let mut model = Strings { trie: HashMap::default(), texts, nodes: BTreeMap::new(), longest: None };
        let mut longest = (0, EMPTY);
        for value in calls().filter(|call| is_get(call)).map(|call| call.result) {
            let node = model.insert_value(value);
            longest = longest.max((model.texts[&value].len(), node));
            model.nodes.insert(value, node);
        }
        let mut puts = calls().filter(|call| call.action == ObjectAction::Put).map(|call| call.argument).peekable();
        model.longest = puts.peek().is_none().then_some(longest.1);
        for value in puts {
            let node = model.walk(EMPTY, value);
            model.nodes.insert(value, node);
        }
        model
    }

    /// Inserts a value into the trie.
    fn insert_value(&mut self, value: i64) -> u32 {
        let Strings { trie, texts, .. } = self;
        texts[&value].bytes().fold(EMPTY, |node, byte| {
            let next = trie.len() as u32 + 1;
            *trie.entry((node, byte)).or_insert(next)
        })
    }

    fn walk(&self, from: u32, value: i64) -> u32 {
        let step = |node, byte| self.trie.get(&(node, byte)).copied();
        self.texts[&value].bytes().try_fold(from, step).unwrap_or(LOST)
    }
}

impl SequentialModel for Strings {
    /// A node of the trie.
    type State = u32;
    type Call = ObjectCall;
    type Answer = Vec<i64>;

    fn initial(&self) -> u32 {
        EMPTY
    }

    fn step(&self, state: &u32, call: &ObjectCall, answer: Option<&Vec<i64>>) -> Option<u32> {
        match call.1 {
            ObjectAction::Put => self.nodes.get(&call.2).copied(),
            ObjectAction::Append => {
                let next = self.walk(*state, call.2);
                let leaves_longest =
                    next == LOST && self.longest.is_some_and(|longest| *state != longest && *state != LOST);
                (!leaves_longest).then_some(next)
            }
            ObjectAction::Get => answer.is_none_or(|seen| self.nodes.get(&seen[0]) == Some(state)).then_some(*state),
            _ => None,
        }
    }

    fn is_read(&self, call: &ObjectCall, _answer: Option<&Vec<i64>>) -> bool {
        call.1 == ObjectAction::Get
    }

    fn overwrites(&self, call: &ObjectCall, _answer: Option<&Vec<i64>>) -> bool {
        call.1 == ObjectAction::Put
    }
}
