//! One scanner for the subsets of EDN (Clojure's extensible data notation) and JSON that histories
//! use.
//!
//! Values are passed to a [`Sink`] as flat tokens. Nothing is allocated, except for strings with
//! escapes. In JSON, a colon counts as white space, `null` is nil, and an object key that looks
//! like an integer is one. In EDN, tags (`#jepsen.history.Op`), metadata (`^{:a 1}`) and the value
//! after `#_` count as white space.

use std::borrow::Cow;

use super::swar::{before_end, before_quote, find_either, number};
use crate::event::{EventError, ShortText, Sink};

/// A sink that discards its tokens.
pub(crate) struct Ignore;

impl Sink for Ignore {
    fn nil(&mut self) {}
    fn integer(&mut self, _: i64) {}
    fn word(&mut self, _: &str) {}
    fn string(&mut self, _: &str) {}
    fn short(&mut self, _: ShortText, _: bool) {}
    fn open(&mut self) -> usize {
        0
    }
    fn close(&mut self, _: usize, _: bool) {}
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Notation {
    Edn,
    Json,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Scalar<'a> {
    Nil,
    Integer(i64),
    Word(Cow<'a, str>),
}

/// The result of a scan. The error is boxed, so that the success case fits into registers.
pub(crate) type Scan<T> = Result<T, Box<EventError>>;

impl From<Box<EventError>> for EventError {
    fn from(error: Box<EventError>) -> EventError {
        *error
    }
}

/// No real history nests deeper, and a limit protects the stack.
const MAX_DEPTH: usize = 64;

pub(crate) struct Scanner<'a> {
    text: &'a str,
    pub at: usize,
    /// Whether the scanner reached the end of the text. If more input follows, the last token may
    /// be incomplete.
    pub hit_end: bool,
    notation: Notation,
    classes: &'static [u8; 256],
    /// The brackets that are currently open.
    open: Vec<OpenBracket>,
}

struct OpenBracket {
    /// Its offset in the text.
    at: usize,
    /// Its position in the sink.
    token: usize,
    close: u8,
}

impl<'a> Scanner<'a> {
    pub(crate) fn new(text: &'a str, notation: Notation) -> Scanner<'a> {
        let classes = if notation == Notation::Json { &JSON } else { &EDN };
        Scanner { text, at: 0, hit_end: false, notation, classes, open: Vec::new() }
    }

    /// Skips white space, and returns the next byte without consuming it.
    #[inline(always)]
    pub(crate) fn peek(&mut self) -> Scan<Option<u8>> {
        let bytes = self.text.as_bytes();
        while let Some(byte) = bytes.get(self.at) {
            let class = self.classes[*byte as usize];
            if class & (BLANK | SPECIAL) == 0 {
                return Ok(Some(*byte));
            }
            if class & BLANK != 0 {
                self.at += 1;
            } else if let Some(byte) = self.special(*byte)? {
                return Ok(Some(byte));
            }
        }
        self.hit_end = true;
        Ok(None)
    }

    /// Skips a comment, discard, tag or metadata. Returns the byte if it starts a value instead.
    #[cold]
    fn special(&mut self, byte: u8) -> Scan<Option<u8>> {
        if byte == b';' {
            self.skip_past(b'\r');
            return Ok(None);
        }
        if byte == b'^' {
            return self.discard(byte).map(|()| None);
        }
        match self.text.as_bytes().get(self.at + 1) {
            Some(b'{') => return Ok(Some(b'#')),
            Some(b'_') => self.discard(byte)?,
            // `##NaN`, `##Inf` and `##-Inf` are numbers.
            Some(b'#') => {
                self.at += 2;
                return Ok(self.text.as_bytes().get(self.at).copied());
            }
            _ => drop(self.raw_word()),
        }
        Ok(None)
    }

    /// Skips past the next line feed or `end`.
    fn skip_past(&mut self, end: u8) {
        let rest = &self.text.as_bytes()[self.at..];
        let after = find_either(rest, b'\n', end).map(|i| i + 1);
        self.hit_end |= after.is_none();
        self.at += after.unwrap_or(rest.len());
    }

    /// Skips `#_` or `^`, which begins with `byte`, and the value after it.
    fn discard(&mut self, byte: u8) -> Scan<()> {
        self.enter(byte, &mut Ignore)?;
        self.value(&mut Ignore)?;
        self.open.pop();
        Ok(())
    }

    /// Reads one value into the sink.
    #[inline]
    pub(crate) fn value(&mut self, sink: &mut impl Sink) -> Scan<()> {
        match self.peek()? {
            Some(byte) => self.value_at(byte, sink, false),
            None => Err(self.error("expected a value, not the end")),
        }
    }

    /// Reads the value that starts with `byte` at the current offset.
    fn value_at(&mut self, byte: u8, sink: &mut impl Sink, is_key: bool) -> Scan<()> {
        if let Some(number) = self.natural() {
            sink.integer(number);
            return Ok(());
        }
        if byte == b'{' {
            return self.map(sink);
        }
        if self.classes[byte as usize] & OPEN != 0 {
            return self.sequence(byte, sink);
        }
        if !is_key && let Some(short) = self.short(byte) {
            sink.short(short, byte == b'"');
            return Ok(());
        }
        if self.nil() {
            sink.nil();
            return Ok(());
        }
        if byte != b'"' {
            match self.atom()? {
                Scalar::Nil => sink.nil(),
                Scalar::Integer(number) => sink.integer(number),
                Scalar::Word(word) => sink.word(&word),
            }
            return Ok(());
        }
        let text = self.string()?;
        let may_be_number = is_key && self.notation == Notation::Json && text.starts_with(|c: char| !c.is_alphabetic());
        match may_be_number.then(|| integer(&text)).flatten() {
            Some(number) => sink.integer(number),
            None => sink.string(&text),
        }
        Ok(())
    }

    /// Reads the sequence or set that begins with `byte`, and those within it.
    fn sequence(&mut self, byte: u8, sink: &mut impl Sink) -> Scan<()> {
        let depth = self.open.len();
        self.enter(byte, sink)?;
        while self.open.len() > depth {
            let Some(byte) = self.peek()? else { return Err(self.unclosed()) };
            let class = self.classes[byte as usize];
            if class & DIGIT != 0 && self.integers(sink) {
                continue;
            }
            if let Some(short) = self.short(byte) {
                sink.short(short, byte == b'"');
            } else if class & CLOSE != 0 {
                self.leave(byte, sink)?;
            } else if class & OPEN != 0 && byte != b'{' {
                self.enter(byte, sink)?;
            } else {
                self.value_at(byte, sink, false)?;
            }
        }
        Ok(())
    }

    /// Consumes `nil`, or `null` in JSON, if it comes next.
    #[inline(always)]
    fn nil(&mut self) -> bool {
        let rest = &self.text.as_bytes()[self.at..];
        let length = match self.notation {
            Notation::Edn if rest.first_chunk() == Some(b"nil") => 3,
            Notation::Json if rest.first_chunk() == Some(b"null") => 4,
            _ => return false,
        };
        let ends = rest.get(length).is_some_and(|byte| self.classes[*byte as usize] & END != 0);
        self.at += if ends { length } else { 0 };
        ends
    }

    /// Reads a run of unsigned integers separated by single blanks. Returns whether it read any.
    #[inline(always)]
    fn integers(&mut self, sink: &mut impl Sink) -> bool {
        let bytes = self.text.as_bytes();
        let mut at = self.at;
        while self.classes[bytes[at] as usize] & DIGIT != 0
            && let Some((number, length)) = number(&bytes[at..])
        {
            let after = self.classes[bytes[at + length] as usize];
            if after & END == 0 {
                break;
            }
            sink.integer(number);
            // Skips the blank without a branch: `BLANK` is 1.
            at += length + usize::from(after & BLANK);
            if at == bytes.len() {
                break;
            }
        }
        at != std::mem::replace(&mut self.at, at)
    }

    /// Opens the sequence, set or map that starts with `byte`.
    #[inline]
    fn enter(&mut self, byte: u8, sink: &mut impl Sink) -> Scan<()> {
        if self.open.len() == MAX_DEPTH {
            return Err(self.error(&format!("expected at most {MAX_DEPTH} nested brackets")));
        }
        let close = match byte {
            b'[' => b']',
            b'(' => b')',
            _ => b'}',
        };
        self.open.push(OpenBracket { at: self.at, token: sink.open(), close });
        self.at += if byte == b'#' { 2 } else { 1 };
        Ok(())
    }

    /// Closes the innermost collection with the bracket `byte`.
    #[inline]
    fn leave(&mut self, byte: u8, sink: &mut impl Sink) -> Scan<()> {
        let Some(open) = self.open.pop_if(|open| open.close == byte) else { return Err(self.unclosed()) };
        if byte == b'}' {
            sink.sort(open.token);
        }
        sink.close(open.token, false);
        self.at += 1;
        Ok(())
    }

    fn map(&mut self, sink: &mut impl Sink) -> Scan<()> {
        let begin = self.at;
        self.enter(b'{', sink)?;
        while let Some(byte) = self.next_key(begin)? {
            self.value_at(byte, sink, true)?;
            self.value(sink)?;
        }
        if let Some(open) = self.open.pop() {
            sink.close(open.token, true);
        }
        Ok(())
    }

    /// The first byte of the next key in the map at `begin`. At the end, consumes `}` and returns
    /// `None`.
    #[inline]
    pub(crate) fn next_key(&mut self, begin: usize) -> Scan<Option<u8>> {
        match self.peek()? {
            Some(b'}') => {
                self.at += 1;
                Ok(None)
            }
            None | Some(b']' | b')') => Err(self.unclosed_from(begin, b'}')),
            byte => Ok(byte),
        }
    }

    /// Consumes an unsigned integer of at most 18 digits, if a delimiter follows it.
    #[inline(always)]
    pub(crate) fn natural(&mut self) -> Option<i64> {
        let bytes = self.text.as_bytes();
        if self.classes[*bytes.get(self.at)? as usize] & DIGIT == 0 {
            return None;
        }
        let (number, length) = number(&bytes[self.at..])?;
        if self.classes[bytes[self.at + length] as usize] & END == 0 {
            return None;
        }
        self.at += length;
        Some(number)
    }

    /// Consumes a keyword or string of one to seven bytes, if one comes next.
    #[inline(always)]
    pub(crate) fn short_here(&mut self) -> Option<ShortText> {
        self.short(*self.text.as_bytes().get(self.at)?)
    }

    /// Like `short_here`, given the first byte.
    #[inline(always)]
    fn short(&mut self, byte: u8) -> Option<ShortText> {
        let bytes = self.text.as_bytes();
        let word = bytes.get(self.at + 1..self.at + 9)?;
        let word = u64::from_le_bytes(word.try_into().expect("eight bytes"));
        let is_text = byte == b'"';
        let length = match byte {
            b'"' => before_quote(word),
            b':' if self.notation == Notation::Edn => before_end(word),
            _ => return None,
        };
        if length % 8 == 0 {
            return None;
        }
        let after = self.at + 1 + length as usize;
        let end = bytes[after];
        if if is_text { end != b'"' } else { self.classes[end as usize] & END == 0 } {
            return None;
        }
        self.at = after + usize::from(is_text);
        Some(ShortText::first(word, length))
    }

    /// The next 16 bytes as two little-endian words, padded with zeros. `None` at the end, or if
    /// the whole text is shorter.
    #[inline(always)]
    pub(crate) fn peek_16(&self) -> Option<[u64; 2]> {
        let bytes = self.text.as_bytes();
        if let Some(next) = bytes.get(self.at..self.at + 16) {
            let (words, _) = next.as_chunks();
            return Some([u64::from_le_bytes(words[0]), u64::from_le_bytes(words[1])]);
        }
        let last = u128::from_le_bytes(*bytes.last_chunk()?);
        let next = last.checked_shr(8 * (16 + self.at - bytes.len()) as u32)?;
        Some([next as u64, (next >> 64) as u64])
    }

    /// Whether the previous byte is a delimiter.
    pub(crate) fn follows_delimiter(&self) -> bool {
        self.at > 0 && self.classes[self.text.as_bytes()[self.at - 1] as usize] & END != 0
    }

    /// Reads a scalar. A sequence or map is skipped, and gives `None`.
    #[inline]
    pub(crate) fn scalar(&mut self) -> Scan<Option<Scalar<'a>>> {
        let Some(byte) = self.peek()? else { return Err(self.error("expected a value, not the end")) };
        if self.classes[byte as usize] & OPEN != 0 {
            return self.value(&mut Ignore).map(|()| None);
        }
        if let Some(number) = self.natural() {
            return Ok(Some(Scalar::Integer(number)));
        }
        if byte == b'"' { self.string().map(|text| Some(Scalar::Word(text))) } else { self.atom().map(Some) }
    }

    /// Reads a keyword, symbol or string. Any other value is skipped, and gives `None`.
    #[inline]
    pub(crate) fn word(&mut self) -> Scan<Option<Cow<'a, str>>> {
        if self.peek()? == Some(b':') {
            return Ok(Some(Cow::Borrowed(&self.raw_word()[1..])));
        }
        Ok(match self.scalar()? {
            Some(Scalar::Word(word)) => Some(word),
            _ => None,
        })
    }

    fn atom(&mut self) -> Scan<Scalar<'a>> {
        if self.notation == Notation::Edn && self.text.as_bytes().get(self.at) == Some(&b'\\') {
            return Ok(Scalar::Word(self.character()));
        }
        let word = self.raw_word();
        if word.is_empty() {
            let found = self.text[self.at..].chars().next().unwrap_or(' ');
            return Err(self.error(&format!("expected a value, not `{found}`")));
        }
        Ok(match word.as_bytes()[0] {
            b':' => Scalar::Word(Cow::Borrowed(&word[1..])),
            b'0'..=b'9' | b'-' | b'+' => any_integer(word).map_or(Scalar::Word(Cow::Borrowed(word)), Scalar::Integer),
            b'n' if word == "nil" || word == "null" && self.notation == Notation::Json => Scalar::Nil,
            _ => Scalar::Word(Cow::Borrowed(word)),
        })
    }

    /// A character of EDN: `\a`, `\{`, `\newline`, `\u0041`.
    #[cold]
    fn character(&mut self) -> Cow<'a, str> {
        let begin = self.at + 1;
        let first = self.text[begin..].chars().next().map_or(0, char::len_utf8);
        self.at = begin + first;
        // The first character may be a delimiter, so the word starts after it.
        self.raw_word();
        match &self.text[begin..self.at] {
            "newline" => "\n".into(),
            "space" => " ".into(),
            "tab" => "\t".into(),
            "return" => "\r".into(),
            "backspace" => "\u{8}".into(),
            "formfeed" => "\u{c}".into(),
            name => {
                let code = name.strip_prefix('u').and_then(unicode).or_else(|| octal(name.strip_prefix('o')?));
                let code = code.filter(|(_, length)| length + 1 == name.len());
                code.map_or(Cow::Borrowed(name), |(character, _)| Cow::Owned(character.to_string()))
            }
        }
    }

    /// Everything up to the next delimiter. In JSON a colon is one.
    #[inline]
    fn raw_word(&mut self) -> &'a str {
        let begin = self.at;
        let bytes = self.text.as_bytes();
        while let Some(byte) = bytes.get(self.at) {
            if self.classes[*byte as usize] & END != 0 {
                return &self.text[begin..self.at];
            }
            self.at += 1;
        }
        self.hit_end = true;
        &self.text[begin..]
    }

    fn string(&mut self) -> Scan<Cow<'a, str>> {
        let open = self.at;
        let bytes = self.text.as_bytes();
        let mut at = open + 1;
        let mut escaped = false;
        loop {
            let quote = bytes.get(at..).and_then(|rest| find_either(rest, b'"', b'\\'));
            let Some(quote) = quote else {
                self.hit_end = true;
                return Err(Box::new(EventError::new(open, "expected `\"` at the end of the string")));
            };
            at += quote;
            if bytes[at] == b'"' {
                break;
            }
            escaped = true;
            at += 2;
        }
        self.at = at + 1;
        let raw = &self.text[open + 1..at];
        Ok(if escaped { Cow::Owned(unescape(raw)) } else { Cow::Borrowed(raw) })
    }

    /// After an error in the form at `begin`, skips to the next line that starts like a form.
    pub(crate) fn recover(&mut self, begin: usize) {
        self.open.clear();
        let before = |c: char| c.is_whitespace() || c == ',';
        self.at = self.text.len() - self.text[begin..].trim_start_matches(before).len();
        loop {
            self.skip_past(b'\n');
            let line = self.text[self.at..].trim_start_matches([' ', '\t', ',']);
            if line.is_empty() || line.starts_with(['{', '#', ']', ')']) {
                return;
            }
        }
    }

    /// The error for an unclosed innermost bracket.
    #[cold]
    fn unclosed(&self) -> Box<EventError> {
        self.open.last().map_or_else(|| self.error("expected a value"), |open| self.unclosed_from(open.at, open.close))
    }

    #[cold]
    fn unclosed_from(&self, begin: usize, close: u8) -> Box<EventError> {
        let open = self.text.as_bytes().get(begin).map_or('{', |byte| *byte as char);
        let lines = self.text[begin..self.at].matches('\n').count();
        let distance = if lines > 0 { format!(", {lines} lines before,") } else { String::new() };
        self.error(&format!("expected `{}` for the `{open}`{distance} that is open", close as char))
    }

    #[cold]
    fn error(&self, message: &str) -> Box<EventError> {
        Box::new(EventError::new(self.at, message))
    }
}

/// White space, including commas and JSON's colons.
const BLANK: u8 = 1;
/// May start a comment, discard, tag, set or metadata.
const SPECIAL: u8 = 2;
/// Ends a word.
const END: u8 = 4;
/// Starts a sequence, set or map.
const OPEN: u8 = 8;
/// Ends a sequence, set or map.
const CLOSE: u8 = 16;
const DIGIT: u8 = 32;

/// Builds the table of byte classes.
const fn table(classes: &[(u8, &[u8])]) -> [u8; 256] {
    let mut table = [0; 256];
    let mut i = 0;
    while i < classes.len() {
        let (class, bytes) = classes[i];
        let mut at = 0;
        while at < bytes.len() {
            table[bytes[at] as usize] |= class;
            at += 1;
        }
        i += 1;
    }
    table
}

static EDN: [u8; 256] = table(&[
    (BLANK | END, b" \t\r\n,\x0b\x0c\x1c\x1d\x1e\x1f"),
    (SPECIAL, b";#^"),
    (END, b";()[]{}\""),
    (OPEN, b"([{#"),
    (CLOSE, b")]}"),
    (DIGIT, b"0123456789"),
]);
static JSON: [u8; 256] =
    table(&[(BLANK | END, b" \t\r\n,:"), (END, b"()[]{}\""), (OPEN, b"[{"), (CLOSE, b")]}"), (DIGIT, b"0123456789")]);

/// Parses an integer in any spelling, including `5.0`, `5e3`, and Clojure's `0x1F`, `2r101` and
/// `4/2`.
fn any_integer(word: &str) -> Option<i64> {
    let zeros = |fraction: &str| !fraction.is_empty() && fraction.bytes().all(|byte| byte == b'0');
    integer(word)
        .or_else(|| integer(word.split_once('.').filter(|(_, fraction)| zeros(fraction))?.0))
        .or_else(|| unusual_integer(word))
}

#[cold]
fn unusual_integer(word: &str) -> Option<i64> {
    let (sign, digits) = word.strip_prefix('-').map_or((1, word.trim_start_matches('+')), |digits| (-1, digits));
    let in_radix = |digits: &str, radix| i64::try_from(u64::from_str_radix(digits, radix).ok()?).ok();
    let number = if let Some(hex) = digits.strip_prefix("0x").or(digits.strip_prefix("0X")) {
        in_radix(hex.strip_suffix('N').unwrap_or(hex), 16)?
    } else if let Some((radix, digits)) = digits.split_once(['r', 'R']) {
        in_radix(digits, radix.parse().ok().filter(|radix| (2..=36).contains(radix))?)?
    } else if let Some((numerator, denominator)) = digits.split_once('/') {
        let numerator = in_radix(numerator, 10)?;
        let denominator = in_radix(denominator, 10)?;
        (numerator.checked_rem(denominator)? == 0).then(|| numerator / denominator)?
    } else {
        // From 2^53 on, a float may have been rounded.
        let float: f64 = digits.parse().ok().filter(|_| digits.contains(['e', 'E']))?;
        (float.fract() == 0.0 && (1.0..(1u64 << 53) as f64).contains(&float)).then_some(float as i64)?
    };
    Some(sign * number)
}

/// Parses a decimal integer, with an optional `N` (Clojure's big integers).
#[inline]
pub(crate) fn integer(word: &str) -> Option<i64> {
    let word = word.strip_suffix('N').unwrap_or(word);
    let bytes = word.as_bytes();
    if bytes.len() > 18 || !bytes.first().is_some_and(u8::is_ascii_digit) {
        return word.parse().ok();
    }
    bytes.iter().try_fold(0i64, |number, byte| byte.is_ascii_digit().then(|| number * 10 + i64::from(byte - b'0')))
}

/// Resolves the escapes `\n`, `\t`, `\r`, `\"`, `\\`, `\/`, `\b`, `\f`, `\uXXXX`, and `\0` to
/// `\377`. Others are kept.
fn unescape(raw: &str) -> String {
    let mut out = String::with_capacity(raw.len());
    let mut rest = raw;
    while let Some(at) = rest.find('\\') {
        out.push_str(&rest[..at]);
        rest = &rest[at + 1..];
        if let Some((character, length)) = octal(rest) {
            out.push(character);
            rest = &rest[length..];
            continue;
        }
        let Some(escape) = rest.chars().next() else { break };
        rest = &rest[escape.len_utf8()..];
        match escape {
            'n' => out.push('\n'),
            't' => out.push('\t'),
            'r' => out.push('\r'),
            'b' => out.push('\u{8}'),
            'f' => out.push('\u{c}'),
            '"' | '\\' | '/' => out.push(escape),
            'u' => match unicode(rest) {
                Some((character, length)) => {
                    out.push(character);
                    rest = &rest[length..];
                }
                None => out.push_str("\\u"),
            },
            other => out.extend(['\\', other]),
        }
    }
    out.push_str(rest);
    out
}

/// Parses up to three octal digits, and returns the character and their number.
fn octal(rest: &str) -> Option<(char, usize)> {
    let length = rest.bytes().take(3).take_while(|byte| (b'0'..=b'7').contains(byte)).count();
    u8::from_str_radix(&rest[..length], 8).ok().map(|code| (char::from(code), length))
}

/// Parses `XXXX` or `XXXX\uXXXX` (a surrogate pair), and returns the character and its length.
fn unicode(rest: &str) -> Option<(char, usize)> {
    let unit = |from: usize| u32::from_str_radix(rest.get(from..from + 4)?, 16).ok();
    let first = unit(0)?;
    if let Some(character) = char::from_u32(first) {
        return Some((character, 4));
    }
    if rest.get(4..6)? != "\\u" {
        return None;
    }
    let second = unit(6)?;
    let code = 0x10000 + (first.checked_sub(0xD800)? << 10) + second.checked_sub(0xDC00)?;
    char::from_u32(code).map(|character| (character, 10))
}
