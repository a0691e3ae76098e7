//! The ways in which a Byzantine node misbehaves, as named by the `how` option of the `lie` fault.

use std::fmt;

crate::named_enum! {
    /// One way in which a Byzantine node misbehaves.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
    pub enum ByzantineMode {
        /// It sends half of its peers a different message than the rest.
        Equivocate => "equivocate",
        /// It forges statements, or impersonates another node.
        Forge => "forge",
        /// It replays old messages.
        Replay => "replay",
        /// It withholds messages from some nodes.
        Withhold => "withhold",
        /// Its messages are damaged.
        Corrupt => "corrupt",
        /// It gives clients wrong answers.
        Answer => "answer",
    }
    with all_array
}

/// A set of [`ByzantineMode`]s. The empty set describes an honest node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct ByzantineModes(u8);

impl ByzantineModes {
    /// The empty set.
    pub const NONE: ByzantineModes = ByzantineModes(0);
    /// All modes.
    pub const ALL: ByzantineModes = ByzantineModes((1 << ByzantineMode::ALL.len()) - 1);

    /// This set with `mode` added.
    #[must_use]
    pub fn with(self, mode: ByzantineMode) -> ByzantineModes {
        ByzantineModes(self.0 | 1 << mode as u8)
    }

    /// The union of both sets.
    #[must_use]
    pub fn or(self, other: ByzantineModes) -> ByzantineModes {
        ByzantineModes(self.0 | other.0)
    }

    /// Whether the set contains `mode`.
    pub fn has(self, mode: ByzantineMode) -> bool {
        self.0 & 1 << mode as u8 != 0
    }

    /// Whether the set is empty.
    pub fn is_empty(self) -> bool {
        self.0 == 0
    }

    /// The modes, in order.
    pub fn iter(self) -> impl Iterator<Item = ByzantineMode> {
        ByzantineMode::ALL.into_iter().filter(move |mode| self.has(*mode))
    }

    /// The set as a byte, for the wire.
    pub fn bits(self) -> u8 {
        self.0
    }

    /// The inverse of [`bits`](Self::bits). Unknown bits are ignored.
    pub fn from_bits(bits: u8) -> ByzantineModes {
        ByzantineModes(bits & Self::ALL.0)
    }
}

impl fmt::Display for ByzantineModes {
    /// `equivocate, forge`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names: Vec<&str> = self.iter().map(ByzantineMode::name).collect();
        f.write_str(&names.join(", "))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_set_of_lies_keeps_what_was_put_in() {
        let few = ByzantineModes::NONE.with(ByzantineMode::Replay).with(ByzantineMode::Equivocate);
        assert_eq!(few.to_string(), "equivocate, replay");
        assert_eq!(ByzantineModes::from_bits(few.bits()), few);
        assert_eq!(
            ByzantineMode::ALL.into_iter().fold(ByzantineModes::NONE, ByzantineModes::with),
            ByzantineModes::ALL
        );
        assert!(ByzantineModes::from_bits(0x80).is_empty() && !few.has(ByzantineMode::Answer));
    }
}
