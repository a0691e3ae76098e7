//! A mutator that inserts extreme decimal numbers, which libFuzzer's own mutations rarely produce.

const EXTREMES: &str = "0 1 255 256 65535 65536 2147483648 4294967295 4294967296 9223372036854775807 \
    18446744073709551615 99999999999999999999999 -1 -9223372036854775808 0.000000000001 1e300";

libfuzzer_sys::fuzz_mutator!(|buffer: &mut [u8], size: usize, max_size: usize, seed: u32| {
    let rng = &mut base::Seed(seed.into()).rng();
    let mutated = if rng.chance(0.3) { replace_number(&buffer[..size], rng) } else { None };
    match mutated.filter(|mutated| mutated.len() <= max_size) {
        Some(mutated) => {
            buffer[..mutated.len()].copy_from_slice(&mutated);
            mutated.len()
        }
        None => libfuzzer_sys::fuzzer_mutate(buffer, size, max_size),
    }
});

fn replace_number(input: &[u8], rng: &mut base::Rng) -> Option<Vec<u8>> {
    let from = rng.below(input.len().max(1) as u64) as usize;
    let start = from + input[from..].iter().position(u8::is_ascii_digit)?;
    let start = start - input[..start].iter().rev().take_while(|byte| byte.is_ascii_digit()).count();
    let end = start + input[start..].iter().take_while(|byte| byte.is_ascii_digit()).count();
    let extreme = *rng.pick(&Vec::from_iter(EXTREMES.split(' ')));
    Some([&input[..start], extreme.as_bytes(), &input[end..]].concat())
}
