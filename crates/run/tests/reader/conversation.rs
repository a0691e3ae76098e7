//! Plays the servers for the client of a plan, and writes down what the client does.

use base::{NodeId, Seed, Time};
use history::{Answer, Datum, Function, Invocation};
use proto::client::{Client, Effect, Effects};
use proto::{Target, TimerId, Token};
use runner::{PlanSource, RunPlan};
use sut::{Layout, Site};

/// A plan for three nodes at the ports 1 to 3, or its errors. Nothing connects to them.
pub fn read_plan(kind: &str, settings: &str) -> Result<RunPlan, String> {
    let text = format!(
        "system.endpoints = ['127.0.0.1:1', '127.0.0.1:2', '127.0.0.1:3']\nload.rate = '1/s'\n\
         client.kind = '{kind}'\n{settings}"
    );
    super::read(&PlanSource { name: "plan.toml", text: &text, ..PlanSource::default() }).map_err(|it| it.to_string())
}

/// A transaction that appends to one list and reads another.
pub fn transaction() -> Invocation {
    Invocation::new("txn", Function::Txn, 0, Datum::parse(r#"[["append",1,5],["r",2,null]]"#).expect("JSON"))
}

pub struct Conversation {
    client: Box<dyn Client>,
    /// Where the client wrote last.
    pub node: NodeId,
    /// What it wrote then.
    pub request: Vec<u8>,
    pub closed: Vec<NodeId>,
    answer: Option<Answer>,
}

impl Conversation {
    pub fn new(kind: &str, settings: &str) -> Conversation {
        let plan = read_plan(kind, settings).unwrap_or_else(|errors| panic!("{errors}"));
        let site = Site { layout: Layout::default(), folder: "/".into(), prefix: "run-".into(), seed: Seed(1) };
        let client = plan.system.client(0, &site);
        Conversation { client, node: NodeId(0), request: Vec::new(), closed: Vec::new(), answer: None }
    }

    pub fn invoke(&mut self, invocation: impl Into<Invocation>) -> &mut Self {
        self.invoke_at(invocation, Target::Leader)
    }

    pub fn invoke_at(&mut self, invocation: impl Into<Invocation>, target: Target) -> &mut Self {
        self.answer = None;
        self.call(|client, effects| client.ask(Time::ZERO, Token(1), &invocation.into(), target, effects))
    }

    /// Answers the last request one byte at a time, as the engine may deliver it.
    pub fn reply(&mut self, bytes: impl AsRef<[u8]>) -> &mut Self {
        let node = self.node;
        let closes = self.closed.len();
        let mut unread = Vec::new();
        for byte in bytes.as_ref() {
            unread.push(*byte);
            self.call(|client, effects| drop(unread.drain(..client.receive(Time::ZERO, node, &unread, effects))));
            if self.closed.len() > closes {
                break;
            }
        }
        self
    }

    pub fn hang_up(&mut self) -> &mut Self {
        let node = self.node;
        self.call(|client, effects| client.lost(Time::ZERO, node, false, effects))
    }

    pub fn time_out(&mut self) -> &mut Self {
        self.call(|client, effects| client.abandon(Token(1), effects))
    }

    /// The outcome with its value or error; or else the node at which the operation goes on.
    pub fn outcome(&mut self) -> String {
        self.call(|client, effects| client.timer(Time::ZERO, TimerId(0), effects));
        match &self.answer {
            Some(answer) if answer.is_ok() => format!("ok {}", answer.value()),
            Some(answer) => format!("{} {}", answer.completion.outcome, answer.completion.error),
            None => format!("goes on at {}", self.node),
        }
    }

    pub fn error_text(&self) -> &str {
        self.answer.as_ref().and_then(|answer| answer.body.error_message()).unwrap_or_default()
    }

    fn call(&mut self, call: impl FnOnce(&mut dyn Client, &mut Effects)) -> &mut Self {
        let mut effects = Effects::default();
        call(&mut *self.client, &mut effects);
        for effect in effects.effects {
            match effect {
                Effect::Write { node, start, end } => {
                    (self.node, self.request) = (node, effects.bytes[start..end].to_vec())
                }
                Effect::Close(node) => self.closed.push(node),
                Effect::Complete(_, completion) => self.answer = Some(completion.into()),
                Effect::Answer(_, answer) => self.answer = Some(*answer),
                _ => {}
            }
        }
        self
    }
}
