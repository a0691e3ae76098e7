//! Records the history of a simulated run, and chooses the next operation of each client.

use std::collections::{BTreeMap, VecDeque};
use std::rc::Rc;
use std::time::Duration;

use base::{NodeId, ProcessId, Time};
use history::{
    AdminAction, AdminOperation, Answer, Completion, Datum, ErrorKind, Invocation, NIL, Operation, Outcome, Phase,
    Request,
};
use proto::{Address, Target, Token};

use crate::generator::{ActiveGenerator, Exchange};

/// The operations of driven clients, by index. `None` ends the load.
pub(crate) type Source = Rc<dyn Fn(u64) -> Option<(Request, Target)>>;

/// A client that sends admin operations.
#[derive(Clone)]
struct AdminClient {
    client: u32,
    think: (Duration, Duration),
    /// Its remaining admin operations, in reverse order.
    actions: Vec<(AdminAction, Target)>,
}

#[derive(Clone, Default)]
pub(crate) struct Operations {
    all: Vec<OperationEntry>,
    clients: Vec<ClientState>,
    processes: u32,
    pub(crate) source: Option<Source>,
    /// The generator that driven clients use instead, for objects other than registers.
    pub(crate) generator: Option<ActiveGenerator>,
    next_index: u64,
    /// The completed operations that the caller has not taken yet, if it collects them.
    pub(crate) completed: Option<VecDeque<Token>>,
    think: (Duration, Duration),
    /// The phase of subsequent operations.
    pub(crate) phase: Phase,
    admin_clients: Vec<AdminClient>,
    /// By token, the invocation and the result body of operations on objects other than registers.
    extended: BTreeMap<u32, (Invocation, Datum)>,
}

#[derive(Clone)]
struct OperationEntry {
    operation: Operation,
    target: Target,
    /// The admin action, if it is one. The request is then unused.
    action: Option<AdminAction>,
    client: u32,
    open: bool,
}

#[derive(Clone)]
struct ClientState {
    process: ProcessId,
    driven: bool,
    /// The pending operation.
    open: Option<Token>,
    /// When its last `ok` operation was invoked.
    last_ok_invoked: Option<Time>,
}

impl Operations {
    /// Adds a client, which is a new logical process.
    pub(crate) fn add_client(&mut self) -> u32 {
        let process = self.next_process();
        self.clients.push(ClientState { process, driven: false, open: None, last_ok_invoked: None });
        self.clients.len() as u32 - 1
    }

    /// Whether the client has a pending operation.
    pub(crate) fn is_open(&self, client: u32) -> bool {
        self.clients[client as usize].open.is_some()
    }

    pub(crate) fn pending_operations(&self) -> usize {
        self.clients.iter().filter(|client| client.open.is_some()).count()
    }

    /// Records an operation before it is invoked.
    pub(crate) fn record(
        &mut self,
        client: u32,
        request: Request,
        action: Option<AdminAction>,
        target: Target,
        now: Time,
    ) -> Token {
        let token = Token(self.all.len() as u32);
        let node = target.node_or(NodeId(0));
        let state = &mut self.clients[client as usize];
        state.open = Some(token);
        let process = state.process;
        let completion = Completion::info(ErrorKind::Abandoned);
        let phase = self.phase;
        let operation = Operation { process, node, request, due: now, sent: now, done: Time::MAX, completion, phase };
        self.all.push(OperationEntry { operation, target, action, client, open: true });
        token
    }

    /// Keeps the next operation's invocation, if the request alone does not describe it.
    pub(crate) fn record_invocation(&mut self, invocation: &Invocation) {
        if !invocation.is_plain() {
            self.extended.insert(self.all.len() as u32, (invocation.clone(), Datum::Nil));
        }
    }

    /// An operation's invocation, if the request alone does not describe it.
    pub(crate) fn extended(&self, token: Token) -> Option<&Invocation> {
        // Fast path: most runs use only registers.
        if self.extended.is_empty() { None } else { self.extended.get(&token.0).map(|(invocation, _)| invocation) }
    }

    /// Keeps the body of the completion that follows, if the operation is still pending.
    pub(crate) fn set_result_body(&mut self, token: Token, body: Datum) {
        if self.client_of_open(token).is_some()
            && let Some((_, answer)) = self.extended.get_mut(&token.0)
        {
            *answer = body;
        }
    }

    pub(crate) fn answer(&self, token: Token) -> Option<Answer> {
        let completion = self.get(token)?.completion;
        let body = self.extended.get(&token.0).filter(|_| completion.outcome == Outcome::Ok);
        Some(Answer { completion, body: body.map_or(Datum::Nil, |(_, body)| body.clone()) })
    }

    pub(crate) fn request(&self, token: Token) -> (Request, Target) {
        let OperationEntry { operation, target, .. } = &self.all[token.0 as usize];
        (operation.request, *target)
    }

    /// Records an operation's outcome and returns its client, or `None` if it has already ended.
    pub(crate) fn complete(&mut self, token: Token, completion: Completion, now: Time) -> Option<u32> {
        let entry = self.all.get_mut(token.0 as usize).filter(|entry| entry.open)?;
        entry.open = false;
        entry.operation.completion = completion;
        if completion.outcome != Outcome::Info {
            entry.operation.done = now;
        }
        if let Some(completed) = &mut self.completed {
            completed.push_back(token);
        }
        let client = entry.client;
        let sent = entry.operation.sent;
        if completion.outcome == Outcome::Info {
            // The `info` operation may still take effect, so its process is retired.
            self.clients[client as usize].process = self.next_process();
        }
        let state = &mut self.clients[client as usize];
        state.open = None;
        if completion.outcome == Outcome::Ok {
            state.last_ok_invoked = Some(sent);
        }
        if state.driven
            && let Some(generator) = &self.generator
            && let (Some(invocation), Some(answer)) = (self.extended(token), self.answer(token))
        {
            generator.operations.borrow_mut().on_complete(client, invocation, &answer);
        }
        Some(client)
    }

    /// Attributes a client's pending operation to the node that last responded, unless the
    /// operation targets only one node.
    pub(crate) fn attribute_to(&mut self, client: u32, node: NodeId) {
        let open = self.clients.get(client as usize).and_then(|client| client.open);
        if let Some(entry) = open.map(|token| &mut self.all[token.0 as usize])
            && !matches!(entry.target, Target::Only(_))
        {
            entry.operation.node = node;
        }
    }

    /// The client of a pending operation.
    pub(crate) fn client_of_open(&self, token: Token) -> Option<u32> {
        self.all.get(token.0 as usize).filter(|entry| entry.open).map(|entry| entry.client)
    }

    /// A client's pending operation and its invocation time.
    pub(crate) fn open(&self, client: u32) -> Option<(Token, Time)> {
        let token = self.clients.get(client as usize)?.open?;
        Some((token, self.get(token)?.sent))
    }

    /// All pending operations.
    pub(crate) fn all_open(&self) -> Vec<Token> {
        self.clients.iter().filter_map(|client| client.open).collect()
    }

    /// Makes these clients run the operations of the source or the generator, one at a time each.
    pub(crate) fn drive(&mut self, clients: &[u32], think: (Duration, Duration)) {
        clients.iter().for_each(|client| self.clients[*client as usize].driven = true);
        self.think = think;
    }

    /// The generator's next operation for this client.
    pub(crate) fn next_invocation(&mut self, client: u32) -> Option<(Invocation, Target)> {
        let generator = self.generator.as_ref().filter(|generator| !generator.is_over)?;
        let index = self.next_index;
        self.next_index += 1;
        Some((generator.operations.borrow_mut().next(index, client), (generator.targets)(index)))
    }

    /// The operations on objects other than registers, in order of invocation. Pending ones are
    /// `info`.
    pub(crate) fn exchanges(&self) -> Vec<Exchange> {
        let exchange = |(token, (invocation, _)): (&u32, &(Invocation, Datum))| {
            let token = Token(*token);
            Some(Exchange { operation: self.get(token)?, asked: invocation.clone(), answer: self.answer(token)? })
        };
        self.extended.iter().filter_map(exchange).collect()
    }

    /// The admin action, if this is an admin operation.
    pub(crate) fn action(&self, token: Token) -> Option<AdminAction> {
        self.all.get(token.0 as usize)?.action
    }

    /// Adds a client that runs these admin operations in sequence.
    pub(crate) fn add_admin_client(
        &mut self,
        client: u32,
        think: (Duration, Duration),
        mut actions: Vec<(AdminAction, Target)>,
    ) {
        actions.reverse();
        self.admin_clients.push(AdminClient { client, think, actions });
    }

    /// The next admin operation, if this is an admin client.
    pub(crate) fn next_action(&mut self, client: u32) -> Option<(AdminAction, Target)> {
        self.admin_clients.iter_mut().find(|admin| admin.client == client)?.actions.pop()
    }

    pub(crate) fn is_admin_client(&self, client: u32) -> bool {
        self.admin_clients.iter().any(|admin| admin.client == client)
    }

    /// An idle driven client, or an idle admin client.
    pub(crate) fn idle(&self, is_admin: bool) -> Option<u32> {
        let is_idle = |client: &u32| {
            let state = &self.clients[*client as usize];
            state.open.is_none() && if is_admin { self.is_admin_client(*client) } else { state.driven }
        };
        (0..self.clients.len() as u32).find(is_idle)
    }

    /// Stops all driven clients from invoking more operations.
    pub(crate) fn stop(&mut self) {
        self.source = None;
        self.generator.iter_mut().for_each(|generator| generator.is_over = true);
        self.admin_clients.clear();
    }

    /// A client's range of think times, or `None` if it has no further operation.
    pub(crate) fn think(&self, client: u32) -> Option<(Duration, Duration)> {
        if let Some(admin) = self.admin_clients.iter().find(|admin| admin.client == client) {
            return Some(admin.think);
        }
        let has_load = self.source.is_some() || self.generator.as_ref().is_some_and(|generator| !generator.is_over);
        (has_load && self.clients[client as usize].driven).then_some(self.think)
    }

    /// The next operation of the load.
    pub(crate) fn next_request(&mut self) -> Option<(Request, Target)> {
        let next = self.source.as_ref()?(self.next_index);
        self.next_index += 1;
        next
    }

    /// Driven clients that have had no `ok` for an operation invoked at or after `since`.
    pub(crate) fn without_progress(&self, since: Time) -> Vec<u32> {
        let is_stuck = |client: &ClientState| client.driven && client.last_ok_invoked.is_none_or(|sent| sent < since);
        (0..self.clients.len() as u32).filter(|&index| is_stuck(&self.clients[index as usize])).collect()
    }

    /// All operations in order of invocation. Pending ones are `info`.
    pub(crate) fn history(&self) -> Vec<Operation> {
        self.all.iter().filter(|entry| entry.action.is_none()).map(|entry| entry.operation).collect()
    }

    /// All admin operations in order of invocation.
    pub(crate) fn admin_history(&self) -> Vec<AdminOperation> {
        let to_admin_operation = |entry: &OperationEntry| {
            let Operation { sent, done, completion, .. } = entry.operation;
            Some(AdminOperation { action: entry.action?, sent, done, completion })
        };
        self.all.iter().filter_map(to_admin_operation).collect()
    }

    pub(crate) fn get(&self, token: Token) -> Option<Operation> {
        self.all.get(token.0 as usize).map(|entry| entry.operation)
    }

    /// A client's current process.
    pub(crate) fn process(&self, client: u32) -> ProcessId {
        self.clients[client as usize].process
    }

    /// The name of an operation's client, by process or by index.
    pub(crate) fn client_name(&self, token: Token, by_process: bool) -> String {
        let OperationEntry { operation, client, .. } = &self.all[token.0 as usize];
        if by_process { operation.process.to_string() } else { Address::Client(*client).to_string() }
    }

    pub(crate) fn describe_invocation(&self, token: Token, by_process: bool) -> String {
        let entry = &self.all[token.0 as usize];
        let client_name = self.client_name(token, by_process);
        match self.extended(token) {
            None => format!("{client_name} invokes {}", describe_entry(entry)),
            Some(invocation) => format!("{client_name} invokes {} {}", invocation.request.function, invocation.value()),
        }
    }

    pub(crate) fn describe_completion(&self, token: Token, by_process: bool) -> String {
        let entry = &self.all[token.0 as usize];
        let client_name = self.client_name(token, by_process);
        let OperationEntry { operation, .. } = entry;
        let request = describe_entry(entry);
        let Completion { outcome, result, error } = operation.completion;
        if let (Some(invocation), Some(answer)) = (self.extended(token), self.answer(token)) {
            let function = invocation.request.function;
            let invocation = invocation.value();
            return match outcome {
                Outcome::Ok => format!("{client_name} ok {function} {invocation} → {}", answer.value()),
                _ => format!("{client_name} {outcome} {function} {invocation}: {error}"),
            };
        }
        let is_read = entry.action.is_none() && operation.request.function == history::Function::Read;
        match outcome {
            Outcome::Ok if is_read && result == NIL => format!("{client_name} ok {request} → nothing"),
            Outcome::Ok if is_read => format!("{client_name} ok {request} → {result}"),
            Outcome::Ok => format!("{client_name} ok {request}"),
            _ => format!("{client_name} {outcome} {request}: {error}"),
        }
    }

    fn next_process(&mut self) -> ProcessId {
        self.processes += 1;
        ProcessId(self.processes - 1)
    }
}

fn describe_entry(entry: &OperationEntry) -> String {
    entry.action.map_or_else(|| describe_request(&entry.operation.request), |action| action.to_string())
}

pub(crate) fn describe_request(request: &Request) -> String {
    let Request { function, key, argument, expected, .. } = request;
    match function {
        history::Function::Read => format!("read k{key}"),
        history::Function::Write => format!("write k{key}={argument}"),
        history::Function::Cas => format!("cas k{key} {expected}→{argument}"),
        _ if *argument == NIL => function.to_string(),
        _ => format!("{function} {argument}"),
    }
}
