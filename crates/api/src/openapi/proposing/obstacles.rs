//! Why a write is not tested.

use std::fmt;

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Obstacle {
    /// With the objection of the policy.
    Unsafe(&'static str),
    /// With the name of the parameter or field.
    MissingId(String),
    NoOwnObject,
    /// With its media type.
    UnknownBody(String),
    ReadByPost,
    /// With the answer.
    Refused(String),
    NoEffect,
    /// With its method and path.
    NotReadBack(String),
    Unremovable,
    NotTried,
}

pub(crate) const NO_CHANGE: &str = "it succeeds, but changes no read";

impl Obstacle {
    /// Whether it keeps a search from passing. The others skip a write on purpose, or leave it to a longer search.
    pub fn is_gap(&self) -> bool {
        use Obstacle::{NoOwnObject, NotTried, ReadByPost, Unremovable, Unsafe};
        !matches!(self, Unsafe(_) | NoOwnObject | ReadByPost | Unremovable | NotTried)
    }
}

impl fmt::Display for Obstacle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Obstacle::Unsafe(why) => f.write_str(why),
            Obstacle::MissingId(name) => write!(f, "no created object gives its `{name}`"),
            Obstacle::NoOwnObject => f.write_str("it names no object that the run has created, and has no fresh name"),
            Obstacle::UnknownBody(media_type) => write!(f, "its body is `{media_type}`"),
            Obstacle::ReadByPost => f.write_str("it seems to be a read"),
            Obstacle::Refused(answer) => f.write_str(answer),
            Obstacle::NoEffect => f.write_str(NO_CHANGE),
            Obstacle::NotReadBack(write) => write!(f, "`{write}` succeeds, but no read returns what it has created"),
            Obstacle::Unremovable => f.write_str("its objects cannot be removed from a running server"),
            Obstacle::NotTried => f.write_str("the learning has ended before its turn"),
        }
    }
}
