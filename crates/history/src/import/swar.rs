//! Byte search and integer parsing that process eight bytes at a time (SIMD within a register).

const ONES: u64 = 0x0101_0101_0101_0101;
const HIGH: u64 = 0x8080_8080_8080_8080;

/// This byte in all eight lanes.
const fn splat(byte: u8) -> u64 {
    ONES * byte as u64
}

/// The high bit of each byte that is zero; bits above the lowest one may be wrong.
#[inline]
const fn zero_bytes(word: u64) -> u64 {
    word.wrapping_sub(ONES) & !word & HIGH
}

/// The index of the first `a` or `b`.
#[inline]
pub(super) fn find_either(bytes: &[u8], a: u8, b: u8) -> Option<usize> {
    let all_a = splat(a);
    let all_b = splat(b);
    let mut chunks = bytes.chunks_exact(8);
    let mut at = 0;
    for chunk in &mut chunks {
        let word = u64::from_le_bytes(chunk.try_into().expect("eight bytes"));
        let found = zero_bytes(word ^ all_a) | zero_bytes(word ^ all_b);
        if found != 0 {
            return Some(at + found.trailing_zeros() as usize / 8);
        }
        at += 8;
    }
    chunks.remainder().iter().position(|byte| *byte == a || *byte == b).map(|i| at + i)
}

/// The number of bytes before the first quote or backslash; 8 if there is none.
#[inline]
pub(super) const fn before_quote(word: u64) -> u32 {
    let found = zero_bytes(word ^ splat(b'"')) | zero_bytes(word ^ splat(b'\\'));
    found.trailing_zeros() / 8
}

/// The number of bytes before the first possible EDN delimiter (a bracket, a semicolon, or a byte
/// below `-`); 8 if there is none.
#[inline]
pub(super) const fn before_end(word: u64) -> u32 {
    // As in `zero_bytes`, only bits above the lowest one may be wrong.
    let low = word.wrapping_sub(splat(b'-')) & !word & HIGH;
    // `[` and `]` differ from `{` and `}` in this bit alone.
    let curly = word | splat(0x20);
    let brackets = zero_bytes(curly ^ splat(b'{')) | zero_bytes(curly ^ splat(b'}'));
    (low | brackets | zero_bytes(word ^ splat(b';'))).trailing_zeros() / 8
}

/// Parses up to eight leading digits, and returns their value and count.
#[inline]
fn eight_digits(bytes: [u8; 8]) -> (u64, usize) {
    let word = u64::from_le_bytes(bytes) ^ splat(b'0');
    // Sets the high bit of every byte above 9. A carry can only affect later bytes.
    let non_digits = (word.wrapping_add(splat(0x76)) | word) & HIGH;
    let length = non_digits.trailing_zeros() as usize / 8;
    if length == 0 {
        return (0, 0);
    }
    // Pad with leading zeros, combine digits into pairs, then the pairs with two multiplications.
    let digits = word << ((8 - length) * 8);
    let pairs = digits.wrapping_mul(10).wrapping_add(digits >> 8);
    let even = (pairs & 0x0000_00FF_0000_00FF).wrapping_mul(100 + (1_000_000 << 32));
    let odd = ((pairs >> 16) & 0x0000_00FF_0000_00FF).wrapping_mul(1 + (10_000 << 32));
    (even.wrapping_add(odd) >> 32, length)
}

/// Parses the leading digits, and returns their value and count. `None` if there are more than 18,
/// or if they run to the end of the input.
#[inline]
pub(super) fn number(bytes: &[u8]) -> Option<(i64, usize)> {
    const POWERS: [u64; 9] = [1, 10, 100, 1_000, 10_000, 100_000, 1_000_000, 10_000_000, 100_000_000];
    // Wraps only with too many digits, and that result is discarded.
    let mut number = 0u64;
    let mut length = 0;
    while let Some(chunk) = bytes.get(length..length + 8) {
        let (more, digits) = eight_digits(chunk.try_into().expect("eight bytes"));
        number = number.wrapping_mul(POWERS[digits]).wrapping_add(more);
        length += digits;
        if digits < 8 {
            return (length <= 18).then_some((number as i64, length));
        }
        if length > 16 {
            return None;
        }
    }
    for byte in &bytes[length..] {
        if !byte.is_ascii_digit() {
            return (length <= 18).then_some((number as i64, length));
        }
        number = number.wrapping_mul(10).wrapping_add(u64::from(byte - b'0'));
        length += 1;
    }
    None
}

#[cfg(test)]
mod tests {
    use base::{Rng, Seed};

    #[test]
    fn numbers_are_what_the_standard_library_says() {
        let mut rng = Rng::new(Seed(3));
        for round in 0..20_000 {
            let number = rng.next_u64() >> rng.within(4..=63);
            let tail = *rng.pick(&["", " ", "}", ",12345678", "x", "/0000000", ":\u{e9}\u{e9}\u{e9}\u{e9}"]);
            let text = format!("{}{number}{tail}", "9".repeat(round % 19));
            let digits = text.bytes().take_while(u8::is_ascii_digit).count();
            let expected =
                (digits < text.len() && digits <= 18).then(|| (text[..digits].parse().expect("digits"), digits));
            assert_eq!(super::number(text.as_bytes()), expected, "{text}");
        }
    }

    #[test]
    fn words_end_where_their_bytes_say() {
        let mut rng = Rng::new(Seed(5));
        for _ in 0..20_000 {
            let bytes = [0; 8].map(|_: u8| *rng.pick(b"aZ09-./:_?\x7f\x80\xe9\xff;[]{}()\"\\!# ,\t"));
            let before = |ends: fn(&u8) -> bool| bytes.iter().position(ends).unwrap_or(8) as u32;
            let word = u64::from_le_bytes(bytes);
            assert_eq!(super::before_quote(word), before(|byte| matches!(byte, b'"' | b'\\')), "{bytes:?}");
            let ends = |byte: &u8| *byte < b'-' || matches!(byte, b'[' | b']' | b'{' | b'}' | b';');
            assert_eq!(super::before_end(word), before(ends), "{bytes:?}");
        }
    }

    #[test]
    fn bytes_are_found_where_they_are() {
        let mut rng = Rng::new(Seed(4));
        for _ in 0..20_000 {
            let bytes: Vec<u8> = (0..rng.below(40)).map(|_| *rng.pick(b"\"\\!#[]a\x80\xff\x00\x21\x23")).collect();
            let expected = bytes.iter().position(|byte| matches!(byte, b'"' | b'\\'));
            assert_eq!(super::find_either(&bytes, b'"', b'\\'), expected, "{bytes:?}");
        }
    }
}
