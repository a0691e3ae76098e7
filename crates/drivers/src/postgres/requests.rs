//! Writes the messages of the extended query protocol, and tracks which statements each session has
//! prepared.

use std::collections::VecDeque;

use crate::native::{Action, DataType, Parameter, Step};
use base::NodeId;
use bytes::BytesMut;
use postgres_protocol::message::frontend;
use postgres_protocol::{IsNull, Oid};

use crate::postgres::driver::PostgresSettings;
use crate::postgres::statement::{Statement, short_hash, table_prefix};

const INT8: Oid = 20;
const INFERRED: Oid = 0;

/// The indices of `begin` and `commit` in `statements`, after those of the actions.
pub(crate) const BEGIN: usize = Action::ALL.len();
pub(crate) const COMMIT: usize = BEGIN + 1;

/// A statement as the server gets it.
#[derive(Default)]
struct Sql {
    /// Empty for the unnamed statement, which is parsed each time.
    name: String,
    text: String,
    parameters: Vec<(Parameter, Oid)>,
}

pub(crate) struct Requests {
    /// The messages that have yet to be sent.
    pub out: BytesMut,
    statements: Vec<Sql>,
    setup: Vec<String>,
    /// By node: a bit for each statement that the session has prepared.
    prepared: Vec<u32>,
    /// The bit of each `Parse` that awaits its reply.
    parsing: VecDeque<u32>,
    /// Scratch space for one value.
    value: String,
}

impl Requests {
    pub fn new(settings: &PostgresSettings, prefix: &str, nodes: usize) -> Requests {
        let run = short_hash(prefix);
        let prefix = table_prefix(prefix);
        // A register may be text or a number, so the server infers the type of its values.
        let typed = |parameter: &Parameter| match (settings.data, parameter) {
            (DataType::Register, Parameter::Value | Parameter::Expected) => (*parameter, INFERRED),
            _ => (*parameter, INT8),
        };
        // Behind a pooler, a plain name might find the statement of another client.
        let name = |name: &str| if settings.prepare { format!("{name}-{run}") } else { String::new() };
        let templated = |action: &Action| {
            let sql = |statement: &Statement| Sql {
                name: name(action.name()),
                text: statement.sql(&prefix),
                parameters: statement.parameters.iter().map(typed).collect(),
            };
            settings.statements.get(*action).map(sql).unwrap_or_default()
        };
        let fixed = [("begin", settings.begin.unwrap_or("begin")), ("commit", "commit")];
        let fixed = fixed.map(|(label, text)| Sql { name: name(label), text: text.into(), parameters: Vec::new() });
        Requests {
            out: BytesMut::new(),
            statements: Action::ALL.iter().map(templated).chain(fixed).collect(),
            setup: settings.setup.iter().map(|statement| statement.sql(&prefix)).collect(),
            prepared: vec![0; nodes],
            parsing: VecDeque::new(),
            value: String::new(),
        }
    }

    /// Forgets the prepared statements of a node's previous session.
    pub fn forget(&mut self, node: NodeId) {
        self.prepared[node.index()] = 0;
    }

    /// Begins a batch of messages. After an error, the server has skipped the rest of the last one.
    pub fn begin_batch(&mut self) {
        self.parsing.clear();
    }

    /// Notes a `ParseComplete`.
    pub fn parsed(&mut self, node: NodeId) {
        self.prepared[node.index()] |= self.parsing.pop_front().unwrap_or_default();
    }

    /// Runs the statement at `index`, with the values of a step.
    pub fn execute(&mut self, node: NodeId, index: usize, step: Option<&Step>) {
        self.prepare(node, index);
        let Requests { statements, out, value, .. } = self;
        let write = |(parameter, _): &(Parameter, Oid), out: &mut BytesMut| {
            value.clear();
            step.inspect(|step| step.put(*parameter, value));
            out.extend_from_slice(value.as_bytes());
            Ok(IsNull::No)
        };
        let sql = &statements[index];
        // These fail only for a NUL in a text, which the plan's reader refuses.
        let _ = frontend::bind("", &sql.name, [], &sql.parameters, write, [], out);
        let _ = frontend::execute("", 0, out);
    }

    fn prepare(&mut self, node: NodeId, index: usize) {
        let sql = &self.statements[index];
        let bit = if sql.name.is_empty() { 0 } else { 1 << index };
        if (self.prepared[node.index()] & bit == 0) && !self.parsing.iter().any(|sent| sent & bit != 0) {
            let _ = frontend::parse(&sql.name, &sql.text, sql.parameters.iter().map(|(_, oid)| *oid), &mut self.out);
            self.parsing.push_back(bit);
        }
    }

    /// One transaction that creates the tables, and runs the steps. It is durable whatever the
    /// session's settings, and it parses every statement, so that a mistake shows before the load.
    pub fn set_up(&mut self, node: NodeId, steps: &[Step]) {
        let first = ["begin", "set local synchronous_commit = on"].map(str::to_string);
        for text in first.iter().chain(&self.setup) {
            let _ = frontend::parse("", text, [], &mut self.out);
            let _ = frontend::bind("", "", [], [(); 0], |(), _| Ok(IsNull::Yes), [], &mut self.out);
            let _ = frontend::execute("", 0, &mut self.out);
            self.parsing.push_back(0);
        }
        // Most runs send no delete, so it is parsed when it is first used.
        for index in (0..BEGIN).filter(|index| *index != Action::Delete as usize) {
            if !self.statements[index].text.is_empty() {
                self.prepare(node, index);
            }
        }
        steps.iter().for_each(|step| self.execute(node, step.action as usize, Some(step)));
        self.execute(node, COMMIT, None);
    }
}
