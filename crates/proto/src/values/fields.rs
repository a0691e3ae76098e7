//! Extracts from an operation the values that client templates can name: key, value, offset,
//! fencing token and so on.

use history::{Datum, Function, Invocation, NIL};

/// One operation, and the state of its process.
pub struct OperationFields<'a> {
    /// The operation.
    pub invocation: &'a Invocation,
    /// The prefix of every key.
    pub prefix: &'a str,
    /// The process that invokes it.
    pub process: u32,
    /// The fencing token from the process's last acquire.
    pub token: Datum,
    /// Chooses one of the logs of a poll, because most servers take one log in a request.
    pub turn: usize,
}

impl<'a> OperationFields<'a> {
    /// The fields of an operation that needs no state of its process.
    pub fn new(invocation: &'a Invocation, prefix: &'a str) -> OperationFields<'a> {
        OperationFields { invocation, prefix, process: 0, token: Datum::Nil, turn: 0 }
    }

    /// How many bytes a value takes.
    pub fn size(&self) -> u32 {
        self.invocation.request.size
    }

    /// The number of the object, which follows the prefix.
    pub fn key(&self) -> u32 {
        let log = self.log().and_then(|(log, _)| u32::try_from(log.integer()?).ok());
        log.unwrap_or(self.invocation.request.key)
    }

    /// The argument. Keys in it carry the prefix, too.
    pub fn value(&self) -> Datum {
        let body = &self.invocation.body;
        match self.invocation.request.function {
            Function::Txn => Datum::list(body.items().iter().map(|step| match step.items() {
                [function, key, value] => [function.clone(), self.name(key), value.clone()].into(),
                _ => step.clone(),
            })),
            Function::Send => self.log().map(|(_, value)| value).unwrap_or_default(),
            Function::Poll | Function::Commit => {
                Datum::map(self.logs().iter().map(|(log, offset)| (self.name(log), offset.clone())))
            }
            _ if body.is_nil() => number(self.invocation.request.argument),
            _ => body.clone(),
        }
    }

    /// The value that a compare-and-set expects.
    pub fn expected(&self) -> Datum {
        number(self.invocation.request.expected)
    }

    /// A key as the system knows it.
    pub fn name(&self, key: &Datum) -> Datum {
        Datum::Text(format!("{}{}", self.prefix, key.text().map_or_else(|| key.to_string(), str::to_string)).into())
    }

    /// The logs that are polled or committed, with their offsets.
    pub fn logs(&self) -> &[(Datum, Datum)] {
        match self.invocation.request.function {
            Function::Poll => {
                self.invocation.body.items().first().and_then(|poll| poll.items().get(1)).map_or(&[], Datum::pairs)
            }
            Function::Commit => self.invocation.body.pairs(),
            _ => &[],
        }
    }

    /// The single log of this request, with its offset or, for a send, its value.
    pub fn log(&self) -> Option<(Datum, Datum)> {
        if self.invocation.request.function == Function::Send {
            let [_, log, value] = self.invocation.body.items().first()?.items() else { return None };
            return Some((log.clone(), value.clone()));
        }
        let logs = self.logs();
        logs.get(self.turn % logs.len().max(1)).cloned()
    }
}

fn number(number: u64) -> Datum {
    if number == NIL { Datum::Nil } else { Datum::Integer(number as i64) }
}
