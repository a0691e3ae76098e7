//! A [`Step`] is one command or statement: the template to use, and the values to bind.

use proto::padding::{Filler, Padding};

base::named_enum! {
    /// The name of a template.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    pub enum Action {
        /// Reads an object, also within a transaction.
        Read => "read",
        /// Writes a register, also within a transaction.
        Write => "write",
        /// Writes a register if it holds the expected value.
        Cas => "cas",
        /// Writes a register if it holds nothing.
        Create => "create",
        /// Appends to a list within a transaction.
        Append => "append",
        /// Adds to a set or a counter.
        Add => "add",
        /// Puts a value at the end of a queue.
        Enqueue => "enqueue",
        /// Takes the first value of a queue.
        Dequeue => "dequeue",
        /// Takes all values of a queue.
        Drain => "drain",
        /// Returns a new id.
        Generate => "generate",
        /// Opens an account before the load.
        Open => "open",
        /// Moves money, if the account has enough.
        Transfer => "transfer",
        /// Deletes a register.
        Delete => "delete",
    }
    with all, display
}

impl Action {
    /// Whether the server may answer that its condition does not hold.
    pub fn is_conditional(self) -> bool {
        matches!(self, Action::Cas | Action::Create | Action::Transfer)
    }
}

base::named_enum! {
    /// A placeholder of a template that stands for a value of the step.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    pub enum Parameter {
        /// The number of the object.
        Key => "key",
        /// What is written, added or enqueued.
        Value => "value",
        /// The value that a compare-and-set expects.
        Expected => "expected",
        /// The account that pays.
        From => "from",
        /// The account that is paid or opened.
        To => "to",
        /// The amount of money.
        Amount => "amount",
    }
    with all, find
}

/// One command or statement of an operation.
#[derive(Clone, Copy, Debug)]
pub struct Step {
    /// Its template.
    pub action: Action,
    /// By [`Parameter`].
    values: [i64; Parameter::ALL.len()],
    /// By [`Parameter`]: the length to which it is padded, or 0.
    lengths: [u32; Parameter::ALL.len()],
    filler: Filler,
}

impl Step {
    pub(crate) fn new(action: Action, key: i64) -> Step {
        Step { action, values: [0; _], lengths: [0; _], filler: Filler::default() }.with(Parameter::Key, key)
    }

    /// Pads the values of a register, for a request of this size.
    pub(crate) fn padded(mut self, padding: &Padding, size: u32) -> Step {
        for index in [Parameter::Value as usize, Parameter::Expected as usize] {
            self.lengths[index] = padding.length(self.values[index] as u64, size) as u32;
        }
        Step { filler: padding.filler, ..self }
    }

    pub(crate) fn with(mut self, parameter: Parameter, value: i64) -> Step {
        self.values[parameter as usize] = value;
        self
    }

    /// Appends a value as decimal text.
    pub fn put(&self, parameter: Parameter, out: &mut String) {
        let value = self.values[parameter as usize];
        match self.lengths[parameter as usize] {
            0 => out.push_str(itoa::Buffer::new().format(value)),
            length => self.filler.write(out, value as u64, length as usize),
        }
    }
}
