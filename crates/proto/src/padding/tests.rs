use history::Request;

use super::*;

fn letters(sizes: &[u32]) -> Padding {
    Padding { filler: Filler::Letters, sizes: sizes.into(), ..Padding::default() }
}

fn written(padding: &Padding, number: u64, size: u32) -> Vec<u8> {
    let mut text = String::new();
    padding.write(&mut text, number, size);
    text.into_bytes()
}

#[test]
fn every_cut_and_every_changed_byte_is_noticed() {
    for size in 17..50 {
        let padding = letters(&[size]);
        let value = written(&padding, 421, size);
        assert_eq!(value.len(), size as usize);
        assert_eq!(padding.read(&value), Ok(421));
        for at in 1..value.len() {
            assert!(matches!(padding.read(&value[..at]), Err(BadValue::Corrupt(_))), "{at} of {size}");
            let mut changed = value.clone();
            changed[at] ^= 1;
            assert!(padding.read(&changed).is_err(), "{at} of {size}");
        }
        assert_eq!(padding.read(&[&value[..], b"x"].concat()), Err(BadValue::Foreign));
    }
}

#[test]
fn padding_has_only_letters_and_does_not_repeat() {
    let padding = letters(&[4096]);
    let values = Vec::from_iter((10..100).map(|number| written(&padding, number, 4096)));
    assert!(values.iter().all(|value| value[3..].iter().all(u8::is_ascii_alphabetic)));
    let chunks = values.iter().flat_map(|value| value[3..].chunks_exact(8));
    assert_eq!(std::collections::BTreeSet::from_iter(chunks.clone()).len(), chunks.count());
}

#[test]
fn a_bare_number_is_whole_only_where_no_padding_was_sent() {
    assert!(letters(&[64]).read_number(7).is_err());
    assert_eq!(letters(&[16]).read(b"7"), Ok(7));
    assert_eq!(letters(&[8, 64]).read(b"7"), Ok(7));
    assert!(letters(&[8, 64]).read(b"8").is_err());
    assert_eq!(Padding { allows_bare_numbers: true, ..letters(&[64]) }.read(b"7"), Ok(7));
    let with_initial = Padding { initial: Some(7), ..letters(&[64]) };
    assert_eq!(written(&with_initial, 7, 64), b"7");
    assert_eq!(with_initial.read(b"7"), Ok(7));
}

#[test]
fn dots_come_back_all_or_not_at_all() {
    let dots = Padding { filler: Filler::Dots, ..letters(&[18]) };
    assert_eq!(written(&dots, 42, 18), b"42................");
    assert_eq!(dots.read(b"42................"), Ok(42));
    assert_eq!(dots.read(b"42"), Ok(42));
    let corrupt = |text: &str| Err(BadValue::Corrupt(text.into()));
    assert_eq!(dots.read(b"42.."), corrupt("value 42 is cut off after 4 of 18 bytes: `42..`"));
    assert_eq!(
        dots.read(b"42..............\0\xff"),
        corrupt(r"value 42 is torn at byte 16 of 18: it has `\x00\xff` instead of `..`")
    );
}

#[test]
fn a_binary_value_verifies_itself() {
    let value = binary::value(&Request { size: 61, ..Request::write(0, 42) });
    assert_eq!(value.len(), 61);
    assert_eq!(binary::read(&value).completion, Completion::ok(42));
    for at in 9..value.len() {
        assert_eq!(binary::read(&value[..at]).completion.error, ErrorKind::CorruptValue);
        let mut changed = value.clone();
        changed[at] ^= 1;
        assert_eq!(binary::read(&changed).completion.error, ErrorKind::CorruptValue);
    }
}
