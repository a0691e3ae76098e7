//! Corrupts a request without knowing its protocol. Lengths are recognised by their values: a
//! decimal number at the end of a line (HTTP, RESP), or 32 bits that count the bytes after them.

use std::ops::Range;

use base::Rng;

use crate::bytes;

/// `(name, weight, mutation)`.
const MUTATIONS: [(&str, u64, Mutation); 5] = [
    ("truncated", 4, truncate),
    ("wrong length", 5, wrong_length),
    ("wrong type", 6, wrong_type),
    ("huge field", 1, huge_field),
    ("changed bytes", 4, change_bytes),
];

/// Takes a request that is not empty, and the size of the longest field.
type Mutation = fn(&[u8], usize, &mut Rng) -> Vec<u8>;

const NUMBERS: [i128; 10] = [0, -1, -2, 255, 65_536, (1 << 31) - 1, 1 << 31, (1 << 32) - 1, (1 << 63) - 1, 1 << 64];
const VALUES: [&str; 12] =
    ["", "null", "true", "-1", "1.5", "1e999", "NaN", "\"\"", "\"x\"", "[]", "{}", "\u{0}\u{fffd}"];

/// A corruption of a request, and the name of its kind.
pub fn mutate(request: &[u8], max_size: usize, rng: &mut Rng) -> (&'static str, Vec<u8>) {
    let weighted: Vec<_> = MUTATIONS.iter().flat_map(|it| std::iter::repeat_n(it, it.1 as usize)).collect();
    loop {
        let (name, _, mutation) = rng.pick(&weighted);
        let bytes = mutation(request, max_size, rng);
        if bytes != request && !bytes.is_empty() {
            return (name, bytes);
        }
    }
}

fn truncate(request: &[u8], _: usize, rng: &mut Rng) -> Vec<u8> {
    let at = rng.below(request.len() as u64) as usize;
    // With corrected lengths the node parses the truncated request instead of waiting for more.
    if rng.chance(0.5) { replace(request, at..request.len(), &[]) } else { request[..at].to_vec() }
}

fn wrong_length(request: &[u8], max_size: usize, rng: &mut Rng) -> Vec<u8> {
    let fields = length_fields(request);
    if fields.is_empty() {
        return change_bytes(request, max_size, rng);
    }
    let field = rng.pick(&fields);
    let near = field.value as i128 + *rng.pick(&[-2, -1, 1, 2]);
    let value = if rng.chance(0.3) { near } else { *rng.pick(&NUMBERS) };
    [&request[..field.span.start], &field.encode(value), &request[field.span.end..]].concat()
}

fn wrong_type(request: &[u8], _: usize, rng: &mut Rng) -> Vec<u8> {
    // A type is often one byte at the start of a line, or beside a length.
    let beside = length_fields(request).into_iter().flat_map(|it| [it.span.start.saturating_sub(1), it.span.end]);
    let tags: Vec<usize> = beside.chain([0]).filter(|at| *at < request.len()).collect();
    if rng.chance(0.3) {
        let at = *rng.pick(&tags);
        let any = rng.below(32) as u8;
        return replace(request, at..at + 1, &[*rng.pick(&[b'*', b'$', b':', b'+', b'%', b'Q', b'F', any, any, any])]);
    }
    let value = if rng.chance(0.3) { rng.pick(&NUMBERS).to_string() } else { rng.pick(&VALUES).to_string() };
    replace(request, choose_word(request, rng), value.as_bytes())
}

fn huge_field(request: &[u8], max_size: usize, rng: &mut Rng) -> Vec<u8> {
    let size = max_size >> rng.below(8);
    let unit = *rng.pick(&["A", "9", "[", "{\"a\":", "*1\r\n", "\u{ff}"]);
    replace(request, choose_word(request, rng), unit.repeat(size / unit.len()).as_bytes())
}

fn change_bytes(request: &[u8], _: usize, rng: &mut Rng) -> Vec<u8> {
    let mut bytes = request.to_vec();
    for _ in 0..rng.within(1..=3) {
        let at = rng.below(bytes.len() as u64) as usize;
        let any = rng.next_u64() as u8;
        let width = *rng.pick(&[1, 1, 1, 2, 4, 8]);
        bytes[at..request.len().min(at + width)].fill(*rng.pick(&[0, 0x7f, 0x80, 0xff, any, any]));
    }
    bytes
}

/// A word, a number or a quoted text; in HTTP mostly one of the body. Any byte if there is none.
fn choose_word(request: &[u8], rng: &mut Rng) -> Range<usize> {
    let body = bytes::split_http(request).filter(|(_, body)| !body.is_empty() && rng.chance(0.7));
    let mut words = Vec::new();
    let mut start = body.map_or(0, |(head, _)| head.len());
    let is_part = |byte: &u8| byte.is_ascii_alphanumeric() || b"\"_.-".contains(byte);
    for run in request[start..].chunk_by(|one, other| is_part(one) == is_part(other)) {
        words.extend(is_part(&run[0]).then_some(start..start + run.len()));
        start += run.len();
    }
    let any = rng.below(request.len() as u64) as usize;
    if words.is_empty() { any..any + 1 } else { rng.pick(&words).clone() }
}

/// Replaces a part of a request, and corrects the lengths that count it.
fn replace(request: &[u8], part: Range<usize>, new: &[u8]) -> Vec<u8> {
    let mut bytes = [&request[..part.start], new, &request[part.end..]].concat();
    let counts_part = |it: &&LengthField| it.counted.start <= part.start && part.end <= it.counted.end;
    for field in length_fields(request).iter().rev().filter(counts_part) {
        bytes.splice(field.span.clone(), field.encode(field.value as i128 + new.len() as i128 - part.len() as i128));
    }
    bytes
}

struct LengthField {
    span: Range<usize>,
    value: usize,
    /// The following bytes that this length counts.
    counted: Range<usize>,
    encoding: Encoding,
}

#[derive(Clone, Copy)]
enum Encoding {
    Decimal,
    BigEndian,
    LittleEndian,
}

impl LengthField {
    fn encode(&self, value: i128) -> Vec<u8> {
        match self.encoding {
            Encoding::Decimal => value.to_string().into_bytes(),
            Encoding::BigEndian => (value as u32).to_be_bytes().to_vec(),
            Encoding::LittleEndian => (value as u32).to_le_bytes().to_vec(),
        }
    }
}

/// The probable length fields, in order and without overlaps.
fn length_fields(request: &[u8]) -> Vec<LengthField> {
    let mut fields = Vec::new();
    let mut at = 0;
    while at < request.len() {
        let field = decimal_field(request, at).or_else(|| binary_field(request, at));
        at = field.as_ref().map_or(at + 1, |field| field.span.end);
        fields.extend(field);
    }
    fields
}

fn decimal_field(request: &[u8], at: usize) -> Option<LengthField> {
    let before = &request[..at];
    let end = at + request[at..].iter().take_while(|byte| byte.is_ascii_digit()).count();
    let value: usize =
        std::str::from_utf8(&request[at..end]).ok().filter(|_| request[end..].starts_with(b"\r\n"))?.parse().ok()?;
    let counted = match before.last()? {
        b' ' if before.ends_with(b"Content-Length: ") => bytes::split_http(request)?.0.len()..request.len(),
        b'$' | b' ' if value <= request.len() && !before.ends_with(b": ") => end + 2..end + 2 + value,
        // A RESP array length counts elements, not bytes.
        b'*' => usize::MAX..usize::MAX,
        _ => return None,
    };
    Some(LengthField { span: at..end, value, counted, encoding: Encoding::Decimal })
}

fn binary_field(request: &[u8], at: usize) -> Option<LengthField> {
    let word = *request[at..].first_chunk::<4>()?;
    let end = at + 4;
    let readings =
        [(u32::from_be_bytes(word), Encoding::BigEndian), (u32::from_le_bytes(word), Encoding::LittleEndian)];
    // PostgreSQL's lengths count themselves.
    let (value, encoding) =
        readings.into_iter().find(|(value, _)| (1..=request.len() - at).contains(&(*value as usize)))?;
    Some(LengthField { span: at..end, value: value as usize, counted: end..end + value as usize, encoding })
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use base::Seed;

    use super::*;

    const HTTP: &[u8] = b"PUT /a HTTP/1.1\r\nContent-Length: 7\r\n\r\n{\"a\":1}";
    const RESP: &[u8] = b"*2\r\n$3\r\nGET\r\n$1\r\nk\r\n";
    const FRAME: &[u8] = b"\x03\0\0\0\x02ab";

    #[test]
    fn lengths_are_corrected() {
        assert_eq!(replace(HTTP, 43..44, b"null"), b"PUT /a HTTP/1.1\r\nContent-Length: 10\r\n\r\n{\"a\":null}");
        assert_eq!(replace(RESP, 17..18, b"long"), b"*2\r\n$3\r\nGET\r\n$4\r\nlong\r\n");
        assert_eq!(replace(FRAME, 6..7, b""), b"\x02\0\0\0\x02a");
    }

    #[test]
    fn a_seed_repeats_and_every_kind_occurs_within_the_size() {
        for request in [HTTP, RESP, FRAME, b"x", b"$9\r\n"] {
            let draw = |seed| mutate(request, 4096, &mut Seed(seed).rng());
            let all: Vec<_> = (0..2000).map(draw).collect();
            assert!(all.iter().all(|(_, bytes)| bytes != request && bytes.len() < 4200));
            assert_eq!(all[7], draw(7));
            assert!(
                request.len() == 1 || BTreeSet::from_iter(all.iter().map(|(name, _)| name)).len() == MUTATIONS.len()
            );
        }
    }
}
