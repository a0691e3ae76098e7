pub(crate) mod clocks;
pub(crate) mod futex;
pub(crate) mod open;
pub(crate) mod poll;
pub(crate) mod timers;
