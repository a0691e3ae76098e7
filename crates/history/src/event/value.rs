//! Compact storage for the values of events. All values of a history are eight-byte tokens in one
//! arena, and names and strings are interned.

use std::borrow::Cow;
use std::collections::HashMap;
use std::fmt;
use std::hash::BuildHasherDefault;

use base::Fingerprint;

use crate::labels;

/// An interned name or text of one [`Events`](super::Events): equal if and only if the text is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Symbol(pub u32);

/// A position in the arena. The default is [`ArenaPos::NIL`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub(crate) struct ArenaPos(u32);

impl ArenaPos {
    /// The position of nil in every arena.
    pub(crate) const NIL: ArenaPos = ArenaPos(0);
}

/// A value in one word, with the tag in the low three bits. A sequence or map holds the number of
/// tokens that it contains, which follow it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Token(u64);

const NIL: u64 = 0;
const INTEGER: u64 = 1;
/// Keyword or symbol.
const NAME: u64 = 2;
const TEXT: u64 = 3;
/// An integer too large for a token: an index into `wide`.
const WIDE: u64 = 4;
const SEQUENCE: u64 = 5;
const MAP: u64 = 6;

impl Token {
    const fn new(tag: u64, payload: u64) -> Token {
        Token(payload << 3 | tag)
    }

    fn tag(self) -> u64 {
        self.0 & 7
    }

    fn payload(self) -> u64 {
        self.0 >> 3
    }

    /// Its length in tokens, including its contents.
    fn length(self) -> usize {
        match self.tag() {
            SEQUENCE | MAP => self.payload() as usize + 1,
            _ => 1,
        }
    }
}

/// All values of a history.
#[derive(Clone, Debug)]
pub(crate) struct Arena {
    tokens: Vec<Token>,
    wide: Vec<i64>,
    wide_ids: HashMap<i64, u32, BuildHasherDefault<Fingerprint>>,
    /// All names, concatenated.
    text: String,
    /// The range of each name in `text`.
    names: Vec<(usize, usize)>,
    ids: HashMap<u64, u32, BuildHasherDefault<Fingerprint>>,
    /// A direct-mapped cache of short names, such as `r` and `append`. 0 marks an empty entry.
    recent: [(u64, Symbol); 1 << RECENT_BITS],
}

impl Default for Arena {
    fn default() -> Self {
        Arena {
            tokens: vec![Token::new(NIL, 0)],
            wide: Vec::new(),
            wide_ids: HashMap::default(),
            text: String::new(),
            names: Vec::new(),
            ids: HashMap::default(),
            recent: [(0, Symbol(0)); 1 << RECENT_BITS],
        }
    }
}

impl Arena {
    /// The position of the next token, or `None` if the arena is full (2^32 tokens).
    #[inline]
    pub(crate) fn mark(&self) -> Option<ArenaPos> {
        u32::try_from(self.tokens.len()).ok().map(ArenaPos)
    }

    /// Removes everything from `mark` on.
    pub(crate) fn truncate(&mut self, mark: ArenaPos) {
        self.tokens.truncate((mark.0 as usize).max(1));
    }

    /// Appends a copy of the value at this position.
    pub(crate) fn copy(&mut self, mark: ArenaPos) {
        let from = mark.0 as usize;
        self.tokens.extend_from_within(from..from + self.tokens[from].length());
    }

    /// Replaces the scalar at this position with nil.
    pub(crate) fn set_nil(&mut self, mark: ArenaPos) {
        self.tokens[mark.0 as usize] = Token::new(NIL, 0);
    }

    #[cold]
    fn wide_integer(&mut self, number: i64) {
        let next = self.wide.len() as u32;
        let id = *self.wide_ids.entry(number).or_insert(next);
        if id == next {
            self.wide.push(number);
        }
        self.tokens.push(Token::new(WIDE, u64::from(id)));
    }

    /// Appends an interned keyword or symbol.
    #[inline]
    pub(crate) fn push_name(&mut self, symbol: Symbol) {
        self.tokens.push(Token::new(NAME, u64::from(symbol.0)));
    }

    /// Appends an interned string.
    #[inline]
    pub(crate) fn push_text(&mut self, symbol: Symbol) {
        self.tokens.push(Token::new(TEXT, u64::from(symbol.0)));
    }

    /// Interns a text.
    #[inline]
    pub(crate) fn symbol(&mut self, text: &str) -> Symbol {
        match ShortText::of(text) {
            Some(short) => self.short_symbol(short),
            None => self.long_symbol(text),
        }
    }

    #[inline]
    pub(crate) fn short_symbol(&mut self, short: ShortText) -> Symbol {
        let index = (short.0.wrapping_mul(0x9E37_79B9_7F4A_7C15) >> (64 - RECENT_BITS)) as usize;
        if self.recent[index].0 == short.0 {
            return self.recent[index].1;
        }
        self.look_up(short, index)
    }

    #[cold]
    fn look_up(&mut self, short: ShortText, index: usize) -> Symbol {
        let symbol = self.long_symbol(&short.text());
        self.recent[index] = (short.0, symbol);
        symbol
    }

    pub(super) fn has(&self, text: &str) -> bool {
        let mut hash = Fingerprint::of(&text.as_bytes());
        while let Some(id) = self.ids.get(&hash) {
            if self.name(Symbol(*id)) == text {
                return true;
            }
            hash = hash.wrapping_add(1);
        }
        false
    }

    fn long_symbol(&mut self, text: &str) -> Symbol {
        let mut hash = Fingerprint::of(&text.as_bytes());
        loop {
            let next = self.names.len() as u32;
            let id = *self.ids.entry(hash).or_insert(next);
            if id == next {
                self.names.push((self.text.len(), self.text.len() + text.len()));
                self.text.push_str(text);
                return Symbol(id);
            }
            if self.name(Symbol(id)) == text {
                return Symbol(id);
            }
            // A hash collision: probe the next hash.
            hash = hash.wrapping_add(1);
        }
    }

    #[inline]
    pub(crate) fn name(&self, symbol: Symbol) -> &str {
        let (begin, end) = self.names[symbol.0 as usize];
        &self.text[begin..end]
    }

    #[inline]
    pub(crate) fn value(&self, mark: ArenaPos) -> Value<'_> {
        let tokens = &self.tokens[mark.0 as usize..];
        Value { arena: self, tokens: &tokens[..tokens[0].length()] }
    }
}

/// Receives the tokens of values.
pub(crate) trait Sink {
    fn nil(&mut self);
    fn integer(&mut self, number: i64);
    /// A keyword or symbol.
    fn word(&mut self, word: &str);
    fn string(&mut self, text: &str);
    /// A short word or string.
    fn short(&mut self, short: ShortText, is_text: bool);
    /// Opens a sequence or map, and returns its position for `close`.
    fn open(&mut self) -> usize;
    fn close(&mut self, open: usize, map: bool);
    /// Called before `close` if the collection is a set.
    fn sort(&mut self, _open: usize) {}
}

impl Sink for Arena {
    #[inline]
    fn nil(&mut self) {
        self.tokens.push(Token::new(NIL, 0));
    }

    #[inline(always)]
    fn integer(&mut self, number: i64) {
        if (number << 3) >> 3 == number {
            return self.tokens.push(Token((number as u64) << 3 | INTEGER));
        }
        self.wide_integer(number);
    }

    #[inline]
    fn word(&mut self, word: &str) {
        let symbol = self.symbol(word);
        self.push_name(symbol);
    }

    #[inline]
    fn string(&mut self, text: &str) {
        let symbol = self.symbol(text);
        self.push_text(symbol);
    }

    #[inline]
    fn short(&mut self, short: ShortText, is_text: bool) {
        let symbol = self.short_symbol(short);
        self.tokens.push(Token::new(if is_text { TEXT } else { NAME }, u64::from(symbol.0)));
    }

    #[inline]
    fn open(&mut self) -> usize {
        self.tokens.push(Token::new(NIL, 0));
        self.tokens.len() - 1
    }

    #[inline]
    fn close(&mut self, open: usize, map: bool) {
        let token_count = (self.tokens.len() - open - 1) as u64;
        self.tokens[open] = Token::new(if map { MAP } else { SEQUENCE }, token_count);
    }

    /// Sorts the elements of the set at `open`, so that equal sets have equal tokens. Sets that
    /// contain collections are not sorted.
    fn sort(&mut self, open: usize) {
        let elements = &mut self.tokens[open + 1..];
        if !elements.iter().any(|token| matches!(token.tag(), SEQUENCE | MAP)) {
            elements.sort_unstable_by_key(|token| token.0);
        }
    }
}

const RECENT_BITS: u32 = 6;

/// A text of one to seven bytes, packed into a word with its length in the top byte.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ShortText(u64);

impl ShortText {
    /// Packs a text of one to seven bytes.
    #[inline]
    pub(crate) const fn of(text: &str) -> Option<ShortText> {
        let bytes = text.as_bytes();
        if bytes.is_empty() || bytes.len() > 7 {
            return None;
        }
        let mut word = 0;
        let mut at = bytes.len();
        while at > 0 {
            at -= 1;
            word = word << 8 | bytes[at] as u64;
        }
        Some(ShortText::first(word, bytes.len() as u32))
    }

    /// Packs the first `length` (1 to 7) bytes of a little-endian word.
    #[inline]
    pub(crate) const fn first(word: u64, length: u32) -> ShortText {
        ShortText(word & ((1 << (length * 8)) - 1) | (length as u64) << 56)
    }

    pub(crate) fn text(self) -> String {
        String::from_utf8_lossy(&self.0.to_le_bytes()[..(self.0 >> 56) as usize]).into_owned()
    }
}

/// Whether a name is a boolean or a number.
fn is_literal(name: &str) -> bool {
    match name.as_bytes() {
        [b't' | b'f', ..] => name == "true" || name == "false",
        [b'0'..=b'9' | b'-' | b'+' | b'.', ..] => name.parse::<f64>().is_ok(),
        _ => false,
    }
}

/// A value of an event: nil, an integer, a name (keyword or symbol), a text, a sequence (vector,
/// list or set), a map.
///
/// Non-integer numbers, `true` and `false` are names. A JSON history gives the same values as its
/// EDN equivalent, except that names are strings; [`Value::word`] and [`Value::same`] treat both
/// alike.
#[derive(Clone, Copy)]
pub struct Value<'a> {
    arena: &'a Arena,
    /// At least one.
    tokens: &'a [Token],
}

impl<'a> Value<'a> {
    #[inline]
    fn token(self) -> Token {
        self.tokens[0]
    }

    /// Whether it is nil.
    #[inline]
    pub fn is_nil(self) -> bool {
        self.token().tag() == NIL
    }

    /// The integer, if it is one.
    #[inline]
    pub fn integer(self) -> Option<i64> {
        match self.token().tag() {
            INTEGER => Some(self.token().0 as i64 >> 3),
            WIDE => Some(self.arena.wide[self.token().payload() as usize]),
            _ => None,
        }
    }

    /// The name or text, if it is one.
    #[inline]
    pub fn word(self) -> Option<&'a str> {
        self.symbol().map(|symbol| self.arena.name(symbol))
    }

    /// The name or text as a number that is equal for equal texts of one history.
    #[inline]
    pub fn symbol(self) -> Option<Symbol> {
        matches!(self.token().tag(), NAME | TEXT).then(|| Symbol(self.token().payload() as u32))
    }

    /// Whether it is a text, rather than a name.
    #[inline]
    pub(crate) fn is_text(self) -> bool {
        self.token().tag() == TEXT
    }

    /// Whether it is a vector, list or set.
    #[inline]
    pub fn is_sequence(self) -> bool {
        self.token().tag() == SEQUENCE
    }

    /// Whether it is a map.
    #[inline]
    pub fn is_map(self) -> bool {
        self.token().tag() == MAP
    }

    /// The items of a sequence, or the alternating keys and values of a map. It is empty for other
    /// values.
    #[inline]
    pub fn items(self) -> Items<'a> {
        let rest = if matches!(self.token().tag(), SEQUENCE | MAP) { &self.tokens[1..] } else { &[] };
        Items { arena: self.arena, rest }
    }

    /// The length of the common prefix of scalars of two sequences.
    #[inline]
    pub(crate) fn common_prefix_len(self, other: Value<'_>) -> usize {
        let pairs = self.tokens.iter().zip(other.tokens).skip(1);
        pairs.take_while(|(mine, theirs)| mine == theirs && !matches!(mine.tag(), SEQUENCE | MAP)).count()
    }

    /// The items after the first `count`, which must be scalars.
    #[inline]
    pub(crate) fn items_after(self, count: usize) -> Items<'a> {
        let mut items = self.items();
        items.rest = items.rest.get(count..).unwrap_or(&[]);
        items
    }

    /// The items of a sequence of exactly `N`.
    #[inline]
    pub fn tuple<const N: usize>(self) -> Option<[Value<'a>; N]> {
        if !self.is_sequence() {
            return None;
        }
        let mut items = self.items();
        let mut tuple = [self; N];
        for item in &mut tuple {
            *item = items.next()?;
        }
        items.next().is_none().then_some(tuple)
    }

    /// The keys and values of a map; nothing for other values.
    pub fn pairs(self) -> impl Iterator<Item = (Value<'a>, Value<'a>)> {
        let mut items = if self.is_map() { self.items() } else { Items { arena: self.arena, rest: &[] } };
        std::iter::from_fn(move || Some((items.next()?, items.next()?)))
    }

    /// The value in a map under the key with this name.
    pub fn get(self, name: &str) -> Option<Value<'a>> {
        self.pairs().find(|(key, _)| key.word() == Some(name)).map(|(_, value)| value)
    }

    /// Whether two values of one history have the same tokens. Faster than [`Value::same`].
    #[inline]
    pub(super) fn is_identical(self, other: Value<'_>) -> bool {
        self.tokens == other.tokens
    }

    /// Whether the values are equal. A name equals the string of its letters.
    pub fn same(self, other: Value<'_>) -> bool {
        if let (Some(a), Some(b)) = (self.word(), other.word()) {
            return a == b;
        }
        if let (Some(a), Some(b)) = (self.integer(), other.integer()) {
            return a == b;
        }
        let both_are = |tag: u64| self.token().tag() == tag && other.token().tag() == tag;
        if both_are(SEQUENCE) || both_are(MAP) {
            return self.tokens.len() == other.tokens.len() && self.items().zip(other.items()).all(|(a, b)| a.same(b));
        }
        both_are(NIL)
    }

    /// Whether this can be the completion value for `argument`. They must be equal wherever
    /// `argument` is not nil.
    pub(super) fn can_complete(self, argument: Value<'_>) -> bool {
        if argument.is_nil() || self.same(argument) {
            return true;
        }
        let both_sequences = self.is_sequence() && argument.is_sequence();
        both_sequences
            && self.items().count() == argument.items().count()
            && self.items().zip(argument.items()).all(|(mine, theirs)| mine.can_complete(theirs))
    }

    /// The interner's key for a scalar; `None` for a sequence or map.
    #[inline]
    pub(super) fn scalar(self) -> Option<u64> {
        let token = self.token();
        match token.tag() {
            SEQUENCE | MAP => None,
            _ => Some(self.canonical(&token)),
        }
    }

    /// A scalar's token, with names turned into strings, except literals such as `true` and `1.5`.
    #[inline]
    fn canonical(self, token: &Token) -> u64 {
        if token.tag() != NAME || is_literal(self.arena.name(Symbol(token.payload() as u32))) {
            return token.0;
        }
        Token::new(TEXT, token.payload()).0
    }

    /// The interner's key for any value. Equal maps have equal keys, whatever their order.
    pub(super) fn words(self) -> Vec<u64> {
        let canonical = |token: &Token| self.canonical(token);
        if !self.tokens.iter().any(|token| token.tag() == MAP) {
            return self.tokens.iter().map(canonical).collect();
        }
        let mut entries: Vec<Vec<u64>> = if self.is_map() {
            self.pairs().map(|(key, value)| [key.words(), value.words()].concat()).collect()
        } else {
            self.items().map(Value::words).collect()
        };
        if self.is_map() {
            entries.sort_unstable();
        }
        entries.insert(0, vec![self.token().0]);
        entries.concat()
    }

    /// The value as text, with quotes around texts that could be mistaken for something else: `3`
    /// is a number, `"3"` a text.
    pub fn quoted(self) -> Cow<'a, str> {
        if self.is_text() {
            return labels::quoted(self.word().unwrap_or(""));
        }
        if !self.is_sequence() && !self.is_map() {
            return self.to_string().into();
        }
        let items: Vec<_> = self.items().map(Value::quoted).collect();
        let (open, close) = if self.is_map() { ('{', '}') } else { ('[', ']') };
        format!("{open}{}{close}", items.join(" ")).into()
    }

    /// A description for messages: `nil`, the scalar itself, `a sequence` or `a map`.
    pub fn describe(self) -> Cow<'static, str> {
        match self.token().tag() {
            NIL => "nil".into(),
            SEQUENCE => "a sequence".into(),
            MAP => "a map".into(),
            _ => format!("`{self}`").into(),
        }
    }
}

/// The value as EDN without colons and commas.
impl fmt::Display for Value<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.token().tag(), self.integer(), self.word()) {
            (_, Some(number), _) => write!(f, "{number}"),
            (_, _, Some(word)) => f.write_str(word),
            (SEQUENCE, ..) => write_items(f, *self, "[", "]"),
            (MAP, ..) => write_items(f, *self, "{", "}"),
            _ => f.write_str("nil"),
        }
    }
}

fn write_items(f: &mut fmt::Formatter<'_>, value: Value<'_>, open: &str, close: &str) -> fmt::Result {
    f.write_str(open)?;
    for (i, item) in value.items().enumerate() {
        write!(f, "{}{item}", if i > 0 { " " } else { "" })?;
    }
    f.write_str(close)
}

impl fmt::Debug for Value<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// The items of a sequence or map, in order.
#[derive(Clone, Copy)]
pub struct Items<'a> {
    arena: &'a Arena,
    rest: &'a [Token],
}

impl<'a> Iterator for Items<'a> {
    type Item = Value<'a>;

    #[inline]
    fn next(&mut self) -> Option<Value<'a>> {
        let length = self.rest.first()?.length();
        let (tokens, rest) = self.rest.split_at_checked(length)?;
        self.rest = rest;
        Some(Value { arena: self.arena, tokens })
    }
}
