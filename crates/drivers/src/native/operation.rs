//! Turns an invocation into steps, and the replies to those steps into its answer.

use history::{Answer, Completion, Datum, ErrorKind, Function, Invocation, NIL};
use proto::client::SETUP;
use proto::padding::{self, BadValue, Padding};

use crate::native::protocol::error_answer;
use crate::native::step::{Action, Parameter, Step};
use crate::native::templates::DataType;

/// The initial balance of every account.
const OPENING_BALANCE: i64 = 100;

/// The operation in flight. A client reuses it, so that most operations allocate nothing.
#[derive(Debug, Default)]
pub struct Operation {
    data: DataType,
    pub(crate) padding: Padding,
    steps: Vec<Step>,
    is_setup: bool,
    /// The micro-operations, if it is a transaction.
    body: Datum,
    /// The numbers in the reply to the current step.
    numbers: Vec<i64>,
    /// The result of each step that has ended.
    results: Vec<Datum>,
    /// Set if a reply rules out `ok`.
    error: Option<Answer>,
}

impl Operation {
    pub(crate) fn new(data: DataType) -> Operation {
        Operation { data, ..Operation::default() }
    }

    /// Replaces the operation. Returns whether the invocation is one that has steps.
    pub(crate) fn load(&mut self, invocation: &Invocation) -> bool {
        self.steps.clear();
        self.is_setup = invocation.object == SETUP;
        self.body = Datum::Nil;
        match (self.is_setup, self.data) {
            (true, DataType::Bank(accounts)) => {
                let open = Step::new(Action::Open, 0).with(Parameter::Amount, OPENING_BALANCE);
                self.steps.extend((0..accounts as i64).map(|account| open.with(Parameter::To, account)));
            }
            (true, _) => {}
            _ if invocation.request.function == Function::Txn => {
                self.body = invocation.body.clone();
                self.steps.extend(self.body.items().iter().filter_map(micro_operation));
            }
            _ => self.steps.extend(single_step(invocation, &self.padding)),
        }
        self.is_setup || !self.steps.is_empty()
    }

    /// Forgets the replies, before the operation is sent to a node.
    pub(crate) fn restart(&mut self) {
        self.numbers.clear();
        self.results.clear();
        self.error = None;
    }

    /// The steps of the operation. Several steps form one transaction.
    pub fn steps(&self) -> &[Step] {
        &self.steps
    }

    /// The first step that has no reply yet.
    pub fn current_step(&self) -> Option<&Step> {
        self.steps.get(self.results.len())
    }

    /// Whether the operation prepares the system for the load.
    pub fn is_setup(&self) -> bool {
        self.is_setup
    }

    /// Whether the operation may modify data.
    pub fn writes(&self) -> bool {
        self.is_setup || self.steps.iter().any(|step| step.action != Action::Read)
    }

    /// The answer after an error that does not say whether the operation took effect.
    pub fn indefinite(&self, error: ErrorKind, text: &str) -> Answer {
        error_answer(if self.writes() { Completion::info(error) } else { Completion::fail(error) }, text)
    }

    /// Adds a number of the reply to the current step.
    pub fn push_number(&mut self, number: i64) {
        if self.reads_register() {
            self.push_register(itoa::Buffer::new().format(number).as_bytes())
        } else {
            self.numbers.push(number)
        }
    }

    /// Adds a number that the reply has as text. The padding of a register's value is verified.
    pub fn push_text(&mut self, text: &[u8]) {
        if self.reads_register() {
            return self.push_register(text);
        }
        match str::from_utf8(text).ok().and_then(|digits| digits.parse().ok()) {
            Some(number) => self.numbers.push(number),
            None => self.reject_foreign(text),
        }
    }

    fn reads_register(&self) -> bool {
        self.data == DataType::Register && self.current_step().is_some_and(|step| step.action == Action::Read)
    }

    fn push_register(&mut self, text: &[u8]) {
        match self.padding.read(text) {
            Ok(number) => self.numbers.push(number as i64),
            Err(BadValue::Foreign) => self.reject_foreign(text),
            Err(corrupt) => self.error = Some(corrupt.into_answer(text)),
        }
    }

    /// Notes that the reply has this text instead of a number, if the current step returns any.
    fn reject_foreign(&mut self, text: &[u8]) {
        let Some(step) = self.current_step().filter(|step| returns_values(step.action)) else { return };
        let reason = format!("`{}`: expected a whole number, not {}", step.action, padding::show(text));
        // For other objects, a text may be the right value in a format that is not understood.
        let is_foreign = self.reads_register() || padding::is_binary(text);
        let answer = self.indefinite(if is_foreign { ErrorKind::ForeignValue } else { ErrorKind::Malformed }, &reason);
        self.error.get_or_insert(answer);
    }

    /// Notes that the reply to the current step was not understood.
    pub fn reject(&mut self, reason: &str) {
        let name = self.current_step().map_or("txn", |step| step.action.name());
        self.error = Some(self.indefinite(ErrorKind::Malformed, &format!("`{name}`: {reason}")));
    }

    /// Ends the current step. `applied` says whether the condition of a conditional step held.
    pub fn end_step(&mut self, applied: bool) {
        let Some(action) = self.current_step().map(|step| step.action) else { return };
        let result = if returns_values(action) { self.result(action) } else { Ok(Datum::Nil) };
        if let Err(expected) = result
            && self.error.is_none()
        {
            self.reject(&format!("expected {expected}, not {:?}", &self.numbers[..self.numbers.len().min(8)]));
        }
        if action.is_conditional() && !applied {
            self.error.get_or_insert(Completion::fail(ErrorKind::Precondition).into());
        }
        self.results.push(result.unwrap_or_default());
        self.numbers.clear();
    }

    /// The result of a step in the form of a history, or what was expected instead.
    fn result(&self, action: Action) -> Result<Datum, &'static str> {
        match (self.data, action, &self.numbers[..]) {
            (DataType::Set | DataType::ListTransactions, _, numbers) | (_, Action::Drain, numbers) => {
                Ok(Datum::list(numbers.iter().copied().map(Datum::from)))
            }
            (DataType::Bank(_), _, numbers) => match numbers.as_chunks() {
                (pairs @ [_, ..], []) => {
                    Ok(Datum::map(pairs.iter().map(|[account, balance]| (*account, (*balance).into()))))
                }
                _ => Err("an account and its balance, for each account"),
            },
            (DataType::Counter, _, []) => Ok(0i64.into()),
            (DataType::Ids, _, []) => Err("an id"),
            (DataType::Register, _, [..0]) => Err("a value that was written"),
            (_, _, []) => Ok(Datum::Nil),
            (_, _, [number]) => Ok((*number).into()),
            _ => Err("one value"),
        }
    }

    /// The answer, once the server has confirmed every step.
    pub fn answer(&mut self) -> Answer {
        if !self.is_setup && self.current_step().is_some() {
            self.reject("no reply came");
        }
        if let Some(error) = self.error.take() {
            return error;
        }
        if self.body.is_nil() {
            return Answer::ok(self.results.pop().unwrap_or_default());
        }
        let with_result = |((sent, step), result): ((&Datum, &Step), Datum)| match sent.items() {
            [function, key, _] if step.action == Action::Read => [function.clone(), key.clone(), result].into(),
            _ => sent.clone(),
        };
        Answer::ok(Datum::list(self.body.items().iter().zip(&self.steps).zip(self.results.drain(..)).map(with_result)))
    }
}

fn returns_values(action: Action) -> bool {
    matches!(action, Action::Read | Action::Dequeue | Action::Drain | Action::Generate)
}

fn micro_operation(item: &Datum) -> Option<Step> {
    let [function, key, value] = item.items() else { return None };
    let action = match function.text()? {
        "r" => Action::Read,
        "w" => Action::Write,
        "append" => Action::Append,
        _ => return None,
    };
    Some(Step::new(action, key.integer()?).with(Parameter::Value, value.integer().unwrap_or_default()))
}

fn single_step(invocation: &Invocation, padding: &Padding) -> Option<Step> {
    let Invocation { request, body, .. } = invocation;
    let action = match request.function {
        Function::Read => Action::Read,
        Function::Write if request.argument == NIL => Action::Delete,
        Function::Write => Action::Write,
        Function::Cas if request.expected == NIL => Action::Create,
        Function::Cas => Action::Cas,
        Function::Add => Action::Add,
        Function::Enqueue => Action::Enqueue,
        Function::Dequeue => Action::Dequeue,
        Function::Drain => Action::Drain,
        Function::Generate => Action::Generate,
        Function::Transfer => Action::Transfer,
        _ => return None,
    };
    let step = Step::new(action, request.key.into());
    if action == Action::Transfer {
        let fill =
            |step: Step, parameter: Parameter| Some(step.with(parameter, body.get(parameter.name())?.integer()?));
        return [Parameter::From, Parameter::To, Parameter::Amount].into_iter().try_fold(step, fill);
    }
    // A negative amount is in the body.
    let value = body.integer().unwrap_or(request.argument as i64);
    Some(
        step.with(Parameter::Value, value)
            .with(Parameter::Expected, request.expected as i64)
            .padded(padding, request.size),
    )
}
