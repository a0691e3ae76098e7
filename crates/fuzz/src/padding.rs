//! The padded values that reads return.

use proto::padding::{Filler, Padding, binary};

use crate::input::{Target, texts};

pub const VALUE: Target = (value, || texts(&["42", "42.kTzRb", "42......................"]));

fn value(bytes: &[u8]) {
    drop(binary::read(bytes));
    for filler in [Filler::Letters, Filler::Dots] {
        let padding = Padding { filler, sizes: [8, 24, 200].into(), ..Padding::default() };
        if let Err(bad) = padding.read(bytes) {
            assert!(bad.into_answer(bytes).body.text().is_some_and(|text| !text.contains(char::is_control)));
        }
    }
}
