//! An operation as templates see it: its parts, by the names of their places.

use history::{Datum, Function, Invocation, NIL};

use crate::template::Place;

/// The parts of one operation.
pub(crate) struct Parts<'a> {
    pub asked: &'a Invocation,
    /// Goes before every key.
    pub prefix: &'a str,
    /// Who asks.
    pub process: u32,
    /// What the process was answered when it last acquired a lock.
    pub token: Datum,
    /// Of the logs that are polled at once, the one whose turn it is: most servers are asked one
    /// log at a time.
    pub turn: usize,
}

impl<'a> Parts<'a> {
    /// Those of an operation that needs nothing beside it.
    pub fn of(asked: &'a Invocation, prefix: &'a str) -> Parts<'a> {
        Parts { asked, prefix, process: 0, token: Datum::Nil, turn: 0 }
    }

    /// How many bytes a value takes.
    pub fn size(&self) -> u32 {
        self.asked.request.size
    }

    /// The number of the object, which follows the prefix.
    pub fn key(&self) -> u32 {
        let log = self.log().and_then(|(log, _)| u32::try_from(log.integer()?).ok());
        log.unwrap_or(self.asked.request.key)
    }

    /// What belongs in a place; nothing if the operation has no such part.
    pub fn part(&self, place: Place) -> Datum {
        let of_body = |name| self.asked.body.get(name).cloned().unwrap_or_default();
        match place {
            Place::Key => self.key().into(),
            Place::Value => self.value(),
            Place::Expected => number(self.asked.request.expected),
            Place::Process if self.asked.object == "lock" => self.value(),
            Place::Process => self.process.into(),
            Place::Token => self.token.clone(),
            Place::Offset => self.log().map(|(_, offset)| offset).unwrap_or_default(),
            Place::From => of_body("from"),
            Place::To => of_body("to"),
            Place::Amount => of_body("amount"),
        }
    }

    /// The argument. Keys in it carry the prefix, too.
    fn value(&self) -> Datum {
        let body = &self.asked.body;
        match self.asked.request.function {
            Function::Txn => Datum::list(body.items().iter().map(|step| match step.items() {
                [function, key, value] => [function.clone(), self.name(key), value.clone()].into(),
                _ => step.clone(),
            })),
            Function::Send => self.log().map(|(_, value)| value).unwrap_or_default(),
            Function::Poll | Function::Commit => {
                Datum::map(self.logs().iter().map(|(log, offset)| (self.name(log), offset.clone())))
            }
            _ if body.is_nil() => number(self.asked.request.argument),
            _ => body.clone(),
        }
    }

    /// A key as the system knows it.
    pub fn name(&self, key: &Datum) -> Datum {
        Datum::Text(format!("{}{}", self.prefix, key.text().map_or_else(|| key.to_string(), str::to_string)).into())
    }

    /// The logs that are polled or committed, with their offsets.
    pub fn logs(&self) -> &[(Datum, Datum)] {
        match self.asked.request.function {
            Function::Poll => {
                self.asked.body.items().first().and_then(|poll| poll.items().get(1)).map_or(&[], Datum::pairs)
            }
            Function::Commit => self.asked.body.pairs(),
            _ => &[],
        }
    }

    /// The one log that is asked, and the offset; of a send, the value.
    pub fn log(&self) -> Option<(Datum, Datum)> {
        if self.asked.request.function == Function::Send {
            let [_, log, value] = self.asked.body.items().first()?.items() else { return None };
            return Some((log.clone(), value.clone()));
        }
        let logs = self.logs();
        logs.get(self.turn % logs.len().max(1)).cloned()
    }
}

fn number(number: u64) -> Datum {
    if number == NIL { Datum::Nil } else { Datum::Integer(number as i64) }
}
