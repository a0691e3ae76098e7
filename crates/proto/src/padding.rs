//! Pads the number in a register to the workload's value size, and verifies what a read returns.
//!
//! A padded value is the number, a dot, and letters that follow from the number: `42.kTzRbqW`. So a
//! client knows every byte that it must read, whoever wrote the value. [`binary`] is the same for
//! the reference protocols.

use std::fmt::Write as _;
use std::sync::Arc;

use base::mix;
use history::{Answer, Completion, Datum, ErrorKind};

pub mod binary;

/// Up to this size, most drivers send the bare number. It is the default of `workload.value_size`.
pub const MAX_BARE_BYTES: u32 = 16;

/// How many bytes of a value a message shows.
const MAX_SHOWN_BYTES: usize = 40;

/// The letter for each random byte. Without vowels, padding never spells a word that a plan looks
/// for in responses or logs, such as `nil` or `ERR`. It compresses to two thirds at best.
static LETTERS: [u8; 256] = {
    const CONSONANTS: &[u8] = b"bcdfghjklmnpqrstvwxzBCDFGHJKLMNPQRSTVWXZ";
    let mut letters = [0; 256];
    let mut index = 0;
    while index < letters.len() {
        letters[index] = CONSONANTS[index % CONSONANTS.len()];
        index += 1;
    }
    letters
};

/// What follows the number.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Filler {
    /// A dot, then letters that depend on the number.
    Letters,
    /// Only dots. A store may drop all of them.
    #[default]
    Dots,
}

impl Filler {
    /// Appends the number, padded to `size` bytes.
    pub fn write(self, out: &mut String, number: u64, size: usize) {
        let end = out.len() + size;
        let _ = write!(out, "{number}");
        if out.len() >= end {
            return;
        }
        let start = out.len();
        let mut bytes = std::mem::take(out).into_bytes();
        bytes.resize(end, b'.');
        let (chunks, tail) = bytes[start + 1..].as_chunks_mut();
        for (index, chunk) in chunks.iter_mut().enumerate() {
            *chunk = self.chunk(number, index);
        }
        tail.copy_from_slice(&self.chunk(number, chunks.len())[..tail.len()]);
        *out = String::from_utf8(bytes).expect("padding is ASCII");
    }

    /// Whether these bytes are the start of what follows the number and its dot.
    fn matches(self, number: u64, bytes: &[u8]) -> bool {
        let (chunks, tail) = bytes.as_chunks();
        chunks.iter().enumerate().all(|(index, chunk)| *chunk == self.chunk(number, index))
            && self.chunk(number, chunks.len()).starts_with(tail)
    }

    #[inline]
    fn chunk(self, number: u64, index: usize) -> [u8; 8] {
        match self {
            Filler::Letters => mix(number, index as u64).to_le_bytes().map(|byte| LETTERS[usize::from(byte)]),
            Filler::Dots => [b'.'; 8],
        }
    }
}

/// How the values of one run are padded. The default writes dots and knows no sizes to verify.
#[derive(Clone, Debug, Default)]
pub struct Padding {
    /// What follows the number.
    pub filler: Filler,
    /// The workload gives the value `n` the size `sizes[(n - 1) % sizes.len()]`.
    pub sizes: Arc<[u32]>,
    /// The value that registers hold before the run, without padding.
    pub initial: Option<u64>,
    /// Whether sizes up to [`MAX_BARE_BYTES`] are padded too.
    pub pads_small_values: bool,
    /// Whether some writes send the bare number, so that a read may return one.
    pub allows_bare_numbers: bool,
}

/// Why the bytes that a read returned are not a value that was written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BadValue {
    /// They begin like one, and are cut off or torn. The text says how, with the bytes.
    Corrupt(String),
    /// They are something else.
    Foreign,
}

impl Padding {
    /// Whether any value of the workload is large enough to be padded.
    pub fn is_used(&self) -> bool {
        self.sizes.iter().any(|size| self.pads(*size))
    }

    /// The length to which a number is padded in a request of this `size`; 0 if it stays bare.
    pub fn length(&self, number: u64, size: u32) -> usize {
        // A compare-and-set must expect the initial value as the store has it.
        let is_initial = self.filler == Filler::Letters && self.initial == Some(number);
        if self.pads(size) && !is_initial { size as usize } else { 0 }
    }

    /// Appends a number as a request of this `size` sends it.
    pub fn write(&self, out: &mut String, number: u64, size: u32) {
        self.filler.write(out, number, self.length(number, size));
    }

    /// The number in a value that was read.
    ///
    /// # Errors
    /// If the bytes are not exactly what a write of that number sends.
    pub fn read(&self, bytes: &[u8]) -> Result<u64, BadValue> {
        let (digits, rest) = bytes.split_at(bytes.iter().take_while(|byte| byte.is_ascii_digit()).count());
        let number = str::from_utf8(digits).ok().and_then(|digits| digits.parse().ok()).ok_or(BadValue::Foreign)?;
        let length = self.written_length(number);
        if length <= digits.len() {
            return if rest.iter().all(|byte| *byte == b'.') { Ok(number) } else { Err(BadValue::Foreign) };
        }
        let is_whole = match rest {
            [] => self.allows_bare_numbers || self.filler == Filler::Dots,
            [b'.', padding @ ..] => bytes.len() == length && self.filler.matches(number, padding),
            _ => return Err(BadValue::Foreign),
        };
        if is_whole {
            return Ok(number);
        }
        let mut written = String::new();
        self.filler.write(&mut written, number, length);
        // The value is whole, and the plan may only have failed to say where it ends.
        if bytes.starts_with(written.as_bytes()) {
            return Err(BadValue::Foreign);
        }
        Err(BadValue::Corrupt(describe_difference(number, bytes, written.as_bytes())))
    }

    /// Like [`read`](Self::read), for a value that came back as a number instead of text.
    ///
    /// # Errors
    /// If it was written with padding.
    pub fn read_number(&self, number: u64) -> Result<u64, BadValue> {
        if self.allows_bare_numbers || self.written_length(number) == 0 {
            return Ok(number);
        }
        self.read(number.to_string().as_bytes())
    }

    fn pads(&self, size: u32) -> bool {
        self.pads_small_values || size > MAX_BARE_BYTES
    }

    /// The length to which a write of this number is padded. No workload writes 0.
    fn written_length(&self, number: u64) -> usize {
        if number == 0 || self.sizes.is_empty() {
            return 0;
        }
        self.length(number, self.sizes[((number - 1) % self.sizes.len() as u64) as usize])
    }
}

impl BadValue {
    /// The answer to the read that returned these bytes.
    #[cold]
    pub fn into_answer(self, bytes: &[u8]) -> Answer {
        let (error, text) = match self {
            BadValue::Corrupt(text) => (ErrorKind::CorruptValue, text),
            BadValue::Foreign => (ErrorKind::ForeignValue, format!("expected a whole number, not {}", show(bytes))),
        };
        Answer { completion: Completion::fail(error), body: Datum::from(&*text) }
    }
}

/// Whether the bytes are no text, and so cannot be an error message or a value in another format.
pub fn is_binary(bytes: &[u8]) -> bool {
    let is_binary = |c: char| c == char::REPLACEMENT_CHARACTER || (c.is_control() && !c.is_whitespace());
    String::from_utf8_lossy(bytes).contains(is_binary)
}

/// Quotes bytes for a message, with escapes like `\x00`. Of many, it shows the start and the count.
pub fn show(bytes: &[u8]) -> String {
    let start = show_start(bytes, 2 * MAX_SHOWN_BYTES);
    if bytes.len() <= 2 * MAX_SHOWN_BYTES { start } else { format!("{start} ({} bytes)", bytes.len()) }
}

/// The redactor finds a secret that an ellipsis cuts off, but not the end of one.
fn show_start(bytes: &[u8], limit: usize) -> String {
    let ellipsis = if bytes.len() > limit { "…" } else { "" };
    format!("`{}{ellipsis}`", bytes[..bytes.len().min(limit)].escape_ascii())
}

#[cold]
fn describe_difference(number: u64, found: &[u8], written: &[u8]) -> String {
    let Some(at) = found.iter().zip(written).position(|(found, written)| found != written) else {
        return format!("value {number} is cut off after {} of {} bytes: {}", found.len(), written.len(), show(found));
    };
    let from_there = |bytes: &[u8]| show_start(&bytes[at..], MAX_SHOWN_BYTES / 2);
    format!(
        "value {number} is torn at byte {at} of {}: it has {} instead of {}",
        written.len(),
        from_there(found),
        from_there(written)
    )
}

#[cfg(test)]
mod tests;
