//! Reads the values of a decoded reply.

use std::borrow::Cow;

use crate::native::Operation;
use redis_protocol::resp2::types::RangeFrame;

/// A complete reply, and the bytes that it points into.
#[derive(Clone, Copy)]
pub(crate) struct Reply<'a> {
    pub frame: &'a RangeFrame,
    pub bytes: &'a [u8],
}

impl<'a> Reply<'a> {
    pub fn error(self) -> Option<Cow<'a, str>> {
        let RangeFrame::Error((start, end)) = self.frame else { return None };
        Some(String::from_utf8_lossy(&self.bytes[*start..*end]))
    }

    pub fn string(self) -> Option<&'a [u8]> {
        let (RangeFrame::SimpleString((start, end)) | RangeFrame::BulkString((start, end))) = self.frame else {
            return None;
        };
        Some(&self.bytes[*start..*end])
    }

    pub fn items(self) -> impl Iterator<Item = Reply<'a>> {
        let frames = if let RangeFrame::Array(frames) = self.frame { &frames[..] } else { &[] };
        frames.iter().map(move |frame| Reply { frame, ..self })
    }

    /// Gives the reply to the current step of an operation.
    pub fn end_step(self, operation: &mut Operation) {
        let applied = !matches!(self.frame, RangeFrame::Null | RangeFrame::Integer(0));
        let is_clear = || !applied || matches!(self.frame, RangeFrame::Integer(1) | RangeFrame::SimpleString(_));
        if operation.current_step().is_some_and(|step| step.action.is_conditional()) && !is_clear() {
            operation.reject("expected `OK` or 1 if it took effect, and nil or 0 if not");
        }
        self.push_values(operation);
        operation.end_step(applied);
    }

    fn push_values(self, operation: &mut Operation) {
        match (self.frame, self.string()) {
            (RangeFrame::Integer(number), _) => operation.push_number(*number),
            (RangeFrame::Error(_), _) => operation.reject(&self.error().unwrap_or_default()),
            (_, Some(text)) => operation.push_text(text),
            _ => self.items().for_each(|item| item.push_values(operation)),
        }
    }
}
