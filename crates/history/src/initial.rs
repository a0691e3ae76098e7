//! Supports registers whose initial value is not nil.
//!
//! The checkers assume that registers start as nil. A history whose registers start as 0 is made
//! equivalent by renaming: 0 becomes nil, and nil becomes an ordinary value.

use std::collections::{BTreeMap, BTreeSet};

use crate::history::History;
use crate::labels::{FIRST_WORD, quoted};
use crate::operation::{Completion, Function, NIL, Outcome, Request};
use crate::txn::{INITIAL, MicroOpKind, Transactions, UNREAD};

/// The initial value of the registers, in the value numbering of one history.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct InitialValue {
    value: u64,
    /// The number that represents nil.
    nothing: u64,
}

impl InitialValue {
    /// This number, in the operations of a run of ours.
    pub fn number(value: u64) -> InitialValue {
        InitialValue { value, nothing: u64::MAX - 1 }
    }

    fn swap(self, value: &mut u64) {
        *value = match *value {
            NIL => self.nothing,
            value if value == self.value => NIL,
            value => value,
        }
    }

    /// The request, of a register that holds nothing at first.
    pub fn of_request(self, request: &Request) -> Request {
        let mut request = *request;
        if request.function.is_mutation() {
            self.swap(&mut request.argument);
        }
        if request.function == Function::Cas {
            self.swap(&mut request.expected);
        }
        request
    }

    /// The completion of a request of this function, of such a register.
    pub fn of_completion(self, function: Function, completion: &Completion) -> Completion {
        let mut completion = *completion;
        if function == Function::Read && completion.outcome == Outcome::Ok {
            self.swap(&mut completion.result);
        }
        completion
    }
}

impl History {
    /// The same history, of registers that hold nothing at first where these hold `initial`. Its
    /// values have their names.
    ///
    /// `initial` is a value as [`History::value_name`] shows it; quotes may be left out where no
    /// other value is called so.
    #[must_use]
    pub fn beginning_with(&self, initial: &str) -> History {
        let mut history = self.clone();
        let nothing = FIRST_WORD + history.labels.values.len() as u64;
        history.labels.values.push("nil".to_string());
        let value = self.value_of(initial).unwrap_or(nothing + 1);
        let begins = InitialValue { value, nothing };
        let columns = &mut history.operations;
        for at in 0..columns.len() {
            let function = columns.function[at];
            if function.is_mutation() {
                begins.swap(&mut columns.argument[at]);
            }
            if function == Function::Cas {
                begins.swap(&mut columns.expected[at]);
            }
            if function == Function::Read && columns.outcome[at] == Outcome::Ok {
                begins.swap(&mut columns.result[at]);
            }
        }
        history.labels.initial = Some(initial.to_string());
        history
    }

    /// The number of the value that is called so.
    fn value_of(&self, name: &str) -> Option<u64> {
        let word = |name: &str| self.labels.values.iter().position(|known| known == name);
        let number = name.parse().ok().filter(|number| *number < FIRST_WORD);
        let columns = &self.operations;
        let occurs = |number: &u64| columns.result.contains(number) || columns.argument.contains(number);
        let bare = name.strip_prefix('"').and_then(|name| name.strip_suffix('"'));
        let text = || {
            word(name).or_else(|| word(&quoted(name))).or_else(|| word(bare?)).map(|place| FIRST_WORD + place as u64)
        };
        match name {
            "nil" | "null" => Some(NIL),
            _ => number.filter(occurs).or_else(text).or(number),
        }
    }
}

impl Transactions {
    /// The same transactions, on registers that hold nothing at first where these hold `initial`.
    ///
    /// If `initial` is also written to a register, a read of it is ambiguous. Such reads are
    /// dropped, and their number is returned.
    #[must_use]
    pub fn beginning_with(&self, initial: &str) -> (Transactions, usize) {
        let mut begun = self.clone();
        let quoted = quoted(initial);
        let bare = initial.strip_prefix('"').and_then(|name| name.strip_suffix('"')).unwrap_or(initial);
        let is_initial = |version: u32| {
            let value = self.value(version);
            version < INITIAL && (value == initial || value == quoted || value == bare)
        };
        let written: BTreeSet<u32> = self
            .ops
            .iter()
            .filter(|op| op.kind == MicroOpKind::Write && is_initial(op.value))
            .map(|op| op.value)
            .collect();
        let mut nothing: BTreeMap<u32, u32> = BTreeMap::new();
        let mut left_out = 0;
        for at in 0..begun.ops.len() {
            let op = begun.ops[at];
            if op.kind != MicroOpKind::Read {
                continue;
            }
            begun.ops[at].value = match op.value {
                INITIAL => *nothing.entry(op.key).or_insert_with(|| begun.new_text(op.key, "nil")),
                version if written.contains(&version) => {
                    left_out += 1;
                    UNREAD
                }
                version if is_initial(version) => INITIAL,
                version => version,
            };
        }
        begun.texts.insert(INITIAL, initial.to_string());
        (begun, left_out)
    }

    fn new_text(&mut self, key: u32, text: &str) -> u32 {
        let version = self.version_key.len() as u32;
        self.version_key.push(key);
        self.version_value.push(0);
        self.texts.insert(version, text.to_string());
        version
    }
}
