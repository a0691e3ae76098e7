//! Operations on any kind of object: a fixed-size [`Request`] or [`Completion`], with an optional
//! body.
//!
//! A register read or write needs only the request. A transaction, a list or a string is carried as
//! a [`Datum`] body, and the request's `argument` (or the completion's `result`) is then unused.

use crate::datum::Datum;
use crate::operation::{Completion, Function, NIL, Outcome, Request};

/// The object of a [`Request`] without a body.
pub const REGISTER: &str = "register";

/// An operation as it is sent to a system.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Invocation {
    /// The object type: `register`, `set`, `queue`. A system may serve several.
    pub object: &'static str,
    /// The function, the key, and the argument if it is a natural number.
    pub request: Request,
    /// The argument, if it is anything else.
    pub body: Datum,
}

impl Invocation {
    /// An invocation of `function` on the object's `key` with this argument.
    pub fn new(object: &'static str, function: Function, key: u32, value: impl Into<Datum>) -> Invocation {
        let (argument, body) = split(value.into());
        let size = if argument == NIL { 0 } else { 8 };
        Invocation { object, request: Request { function, key, argument, expected: NIL, size }, body }
    }

    /// Whether the request alone describes it, because it is on a register and has a numeric
    /// argument.
    #[inline]
    pub fn is_plain(&self) -> bool {
        self.body.is_nil() && (std::ptr::eq(self.object, REGISTER) || self.object == REGISTER)
    }

    /// The argument; `[expected new]` for a compare-and-set.
    pub fn value(&self) -> Datum {
        match self.request {
            Request { function: Function::Cas, expected, argument, .. } => [join(expected), join(argument)].into(),
            Request { argument, .. } if self.body.is_nil() => join(argument),
            _ => self.body.clone(),
        }
    }
}

impl From<Request> for Invocation {
    fn from(request: Request) -> Invocation {
        Invocation { object: REGISTER, request, body: Datum::Nil }
    }
}

/// The response to an [`Invocation`].
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Answer {
    /// The outcome, and the result if it is a natural number.
    pub completion: Completion,
    /// The result, if it is not a number. For an outcome other than `ok`, it may hold an error
    /// message, alone or [with a response](Datum::from_error_response).
    pub body: Datum,
}

impl Answer {
    /// An `ok` answer with this result.
    pub fn ok(value: impl Into<Datum>) -> Answer {
        let (result, body) = split(value.into());
        Answer { completion: Completion::ok(result), body }
    }

    /// The returned value, or the message of an error.
    pub fn value(&self) -> Datum {
        let recorded = self.body.recorded();
        if !self.is_ok() && recorded.error_response().is_some() {
            return recorded.error_message().map(Datum::from).unwrap_or_default();
        }
        if self.body.is_nil() { join(self.completion.result) } else { self.body.clone() }
    }

    /// Whether it happened.
    pub fn is_ok(&self) -> bool {
        self.completion.outcome == Outcome::Ok
    }
}

impl From<Completion> for Answer {
    fn from(completion: Completion) -> Answer {
        Answer { completion, body: Datum::Nil }
    }
}

/// Splits a value into the number and the body: a natural number and nil, or [`NIL`] and the value.
fn split(value: Datum) -> (u64, Datum) {
    match value {
        Datum::Integer(number) if number >= 0 => (number as u64, Datum::Nil),
        value => (NIL, value),
    }
}

/// The value that a number in a request or completion stands for.
pub(crate) fn join(number: u64) -> Datum {
    match i64::try_from(number) {
        Ok(number) => Datum::Integer(number),
        Err(_) if number == NIL => Datum::Nil,
        Err(_) => Datum::Word(number.to_string().into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_comes_back_as_it_was_given() {
        for value in ["null", "0", "7", "-1", r#""x""#, "[]", r#"[["r",1,null]]"#] {
            let datum = Datum::parse(value).expect(value);
            assert_eq!(Invocation::new("counter", Function::Add, 0, datum.clone()).value(), datum);
            assert_eq!(Answer::ok(datum.clone()).value(), datum);
        }
        assert_eq!(Invocation::from(Request::cas(1, NIL, 2)).value().to_string(), "[null,2]");
        assert_eq!(Invocation::new("queue", Function::Enqueue, 0, 5i64).request.argument, 5, "it fits the record");
    }
}
