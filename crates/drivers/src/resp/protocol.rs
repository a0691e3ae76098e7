//! The conversations with a RESP server: the login, a Sentinel's lookup, and an operation.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::native::{DataType, Operation, Parameter, Progress, Protocol, Role, error_answer};
use base::NodeId;
use history::{Answer, Completion, ErrorKind};
use proto::client::Effects;
use redis_protocol::resp2::decode::decode_range;
use redis_protocol::resp2::types::RangeFrame;
use sut::Servers;

use crate::resp::command::{Command, put_command};
use crate::resp::driver::RespSettings;
use crate::resp::errors;
use crate::resp::reply::Reply;
use crate::resp::topology::Topology;

pub(crate) struct Resp {
    settings: Arc<RespSettings>,
    topology: Topology,
    sentinels: usize,
    /// Goes before the number of every key.
    prefix: String,
    awaited: Awaited,
    /// The last redirect, which determines how the next request begins.
    redirect: Option<Redirect>,
    /// The nodes whose current connection has sent `READONLY`.
    read_only: BTreeSet<NodeId>,
    /// Scratch space for one word.
    word: String,
}

/// The reply that is expected next.
enum Awaited {
    /// The replies to `AUTH` and `SELECT`, with the number remaining. The role follows.
    Login(usize),
    Role,
    Master,
    Slots,
    Asking,
    ReadOnly,
    Command,
    Multi,
    /// `QUEUED` for this many commands, then the reply to `EXEC`. The text is the first error.
    Exec(usize, Option<String>),
    /// The reply to `WAIT`, with the answer to return if it succeeds.
    Wait(Answer),
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Redirect {
    Moved,
    Ask(NodeId),
}

impl Resp {
    pub fn new(settings: Arc<RespSettings>, servers: &Servers<'_>, sentinels: usize) -> Resp {
        // A cluster runs a transaction only if its keys share a slot, which the hash tag ensures.
        let has_transactions = matches!(settings.data, DataType::ListTransactions | DataType::RegisterTransactions);
        let prefix = format!("{}{}", servers.site.prefix, if has_transactions { "{txn}" } else { "" });
        let topology = Topology::new(servers);
        Resp {
            settings,
            topology,
            sentinels,
            prefix,
            awaited: Awaited::Role,
            redirect: None,
            read_only: BTreeSet::new(),
            word: String::new(),
        }
    }

    fn is_sentinel(&self, node: NodeId) -> bool {
        node.index() >= self.topology.nodes()
    }

    fn request(&mut self, node: NodeId, words: &[&str], awaited: Awaited, effects: &mut Effects) -> Progress {
        effects.write(node, |out| put_command(words, out));
        self.awaited = awaited;
        Progress::Pending
    }

    /// The command that ends a login. A single server gets `PING`, as a proxy may not know `ROLE`.
    fn role_command(&self, node: NodeId) -> &'static str {
        if self.is_sentinel(node) || self.topology.nodes() + self.sentinels == 1 { "PING" } else { "ROLE" }
    }

    fn send_commands(&mut self, node: NodeId, operation: &Operation, effects: &mut Effects) -> Progress {
        let steps = operation.steps();
        if steps.is_empty() {
            return self.request(node, &["PING"], Awaited::Command, effects);
        }
        self.awaited = if steps.len() > 1 { Awaited::Multi } else { Awaited::Command };
        effects.write(node, |out| {
            if steps.len() > 1 {
                put_command(&["MULTI"], out);
            }
            for step in steps {
                let command = self.settings.commands.get(step.action).expect("the workload's commands are resolved");
                command.encode(step, &self.prefix, &mut self.word, out);
            }
            if steps.len() > 1 {
                put_command(&["EXEC"], out);
            }
        });
        Progress::Pending
    }

    fn on_reply(
        &mut self,
        node: NodeId,
        reply: Reply<'_>,
        operation: &mut Operation,
        effects: &mut Effects,
    ) -> Progress {
        let credentials = if self.is_sentinel(node) { "client.sentinel" } else { "client" };
        let error = reply.error();
        self.awaited = match (std::mem::replace(&mut self.awaited, Awaited::Command), error.as_deref()) {
            // A server that hides its role counts as a primary.
            (Awaited::Role, Some(text)) if text.starts_with("NOPERM") || text.starts_with("ERR unknown") => {
                return self.ready(Role::Primary);
            }
            (Awaited::Login(_) | Awaited::Role | Awaited::Master, Some(text)) => {
                return errors::refused_login(text, credentials);
            }
            (Awaited::Login(1), None) => Awaited::Role,
            (Awaited::Login(left), None) => Awaited::Login(left - 1),
            (Awaited::Role, None) => {
                let is_replica = matches!(reply.items().next().and_then(Reply::string), Some(b"slave" | b"replica"));
                return self.ready(if is_replica { Role::Replica } else { Role::Primary });
            }
            (Awaited::Master, None) => return self.on_master(node, reply),
            (Awaited::Slots, _) => {
                self.topology.learn_slots(reply, node);
                return self.send_commands(node, operation, effects);
            }
            (Awaited::Asking, _) | (Awaited::ReadOnly, None) => return self.send_commands(node, operation, effects),
            (Awaited::ReadOnly, Some(text)) => {
                return misconfigured(&format!(
                    "reads from replicas need `READONLY`: {text}; allow it, or set `client.target = \"leader\"`"
                ));
            }
            (Awaited::Command, Some(text)) => {
                let command = operation.current_step().and_then(|step| self.settings.commands.get(step.action));
                return self.on_error(node, text, command.is_some_and(Command::is_script), operation, effects);
            }
            (Awaited::Command, None) => {
                reply.end_step(operation);
                return self.confirm(node, operation, effects);
            }
            // If `MULTI` fails, the pipelined commands run without a transaction.
            (Awaited::Multi, Some(text)) => return Progress::Broken(operation.indefinite(ErrorKind::Other, text)),
            (Awaited::Multi, None) => Awaited::Exec(operation.steps().len(), None),
            (Awaited::Exec(left @ 1.., first_error), text) => {
                Awaited::Exec(left - 1, first_error.or(text.map(str::to_string)))
            }
            (Awaited::Exec(_, first_error), Some(text)) => {
                let cause = first_error.as_deref().filter(|_| errors::code(text) == "EXECABORT");
                return self.on_error(node, cause.unwrap_or(text), false, operation, effects);
            }
            (Awaited::Exec(..), None) => return self.on_exec(node, reply, operation, effects),
            (Awaited::Wait(answer), _) => return self.on_wait(reply, answer),
        };
        Progress::Pending
    }

    /// Ends a login, unless the plan asks for Sentinels and has none.
    fn ready(&self, role: Role) -> Progress {
        let Some(sentinels) = self.settings.sentinels.as_ref().filter(|_| self.sentinels == 0) else {
            return Progress::Ready(role);
        };
        misconfigured(&format!(
            "no node has a port `{}`; add it to `system.ports`, or list `client.sentinel.endpoints`",
            sentinels.port
        ))
    }

    fn on_master(&mut self, node: NodeId, reply: Reply<'_>) -> Progress {
        let address: Vec<_> = reply.items().filter_map(Reply::string).map(String::from_utf8_lossy).collect();
        match &address[..] {
            [host, port] => self.redirect_to(host, port, node),
            _ => {
                let text = "no Sentinel knows the master; check `client.sentinel.master`";
                Progress::Refused(error_answer(Completion::fail(ErrorKind::Unavailable), text))
            }
        }
    }

    fn redirect_to(&self, host: &str, port: &str, sender: NodeId) -> Progress {
        let unknown = || misconfigured(&format!("the system redirects to {host}:{port}; add it to `system.endpoints`"));
        self.topology.find(host, port, sender).map_or_else(unknown, Progress::Redirected)
    }

    fn on_error(
        &mut self,
        node: NodeId,
        text: &str,
        is_script: bool,
        operation: &Operation,
        effects: &mut Effects,
    ) -> Progress {
        let code = errors::code(text);
        let address = text.rsplit(' ').next().and_then(|address| address.rsplit_once(':'));
        let (true, Some((host, port))) = (matches!(code, "MOVED" | "ASK"), address) else {
            return errors::classify(text, is_script, operation);
        };
        // A cluster's replica redirects every read until the connection has sent `READONLY`. Servers
        // outside a cluster reject that command, so it waits for the first `MOVED`.
        let may_read_here = self.settings.connection.reads_replicas() && !operation.writes();
        if code == "MOVED" && may_read_here && self.read_only.insert(node) {
            return self.request(node, &["READONLY"], Awaited::ReadOnly, effects);
        }
        let progress = self.redirect_to(host, port, node);
        if let Progress::Redirected(to) = progress {
            self.redirect = Some(if code == "ASK" { Redirect::Ask(to) } else { Redirect::Moved });
        }
        progress
    }

    fn on_exec(
        &mut self,
        node: NodeId,
        reply: Reply<'_>,
        operation: &mut Operation,
        effects: &mut Effects,
    ) -> Progress {
        if matches!(reply.frame, RangeFrame::Null) {
            return Progress::Done(Completion::fail(ErrorKind::Conflict).into());
        }
        // The other commands have run, and nothing is rolled back.
        if let Some(text) = reply.items().find_map(Reply::error) {
            return Progress::Done(operation.indefinite(ErrorKind::Other, &text));
        }
        reply.items().for_each(|item| item.end_step(operation));
        self.confirm(node, operation, effects)
    }

    /// Ends an operation that the server has run, after a `WAIT` if the plan wants one.
    fn confirm(&mut self, node: NodeId, operation: &mut Operation, effects: &mut Effects) -> Progress {
        let answer = operation.answer();
        match self.settings.wait {
            Some(wait) if answer.is_ok() && operation.writes() => {
                let replicas = wait.replicas.to_string();
                let timeout = wait.timeout.as_millis().to_string();
                self.request(node, &["WAIT", &replicas, &timeout], Awaited::Wait(answer), effects)
            }
            _ => Progress::Done(answer),
        }
    }

    /// A write that too few replicas have confirmed is on the master, and may or may not survive.
    fn on_wait(&self, reply: Reply<'_>, answer: Answer) -> Progress {
        let wanted = self.settings.wait.map_or(0, |wait| i64::from(wait.replicas));
        let text = match reply.frame {
            RangeFrame::Integer(count) if *count >= wanted => return Progress::Done(answer),
            RangeFrame::Integer(count) => format!("`WAIT` reached {count} of {wanted} replicas"),
            _ => format!("`WAIT` failed: {}", reply.error().unwrap_or_default()),
        };
        Progress::Broken(error_answer(Completion::info(ErrorKind::Unavailable), &text))
    }
}

fn misconfigured(text: &str) -> Progress {
    Progress::Refused(error_answer(Completion::fail(ErrorKind::Other), text))
}

impl Protocol for Resp {
    fn log_in(&mut self, node: NodeId, effects: &mut Effects) {
        self.read_only.remove(&node);
        let settings = &*self.settings;
        let (user, password, database) = match &settings.sentinels {
            Some(sentinels) if self.is_sentinel(node) => (&sentinels.user, &sentinels.password, 0),
            _ => (&settings.connection.user, &settings.connection.password, settings.database),
        };
        effects.write(node, |out| {
            match (user, password) {
                (Some(user), Some(password)) => put_command(&["AUTH", user, password], out),
                (None, Some(password)) => put_command(&["AUTH", password], out),
                (_, None) => {}
            }
            if database > 0 {
                put_command(&["SELECT", &database.to_string()], out);
            }
            put_command(&[self.role_command(node)], out);
        });
        let before_role = usize::from(password.is_some()) + usize::from(database > 0);
        self.awaited = if before_role > 0 { Awaited::Login(before_role) } else { Awaited::Role };
    }

    fn check_role(&mut self, node: NodeId, effects: &mut Effects) {
        self.request(node, &["ROLE"], Awaited::Role, effects);
    }

    fn send(&mut self, node: NodeId, operation: &mut Operation, effects: &mut Effects) {
        if self.is_sentinel(node) {
            let master = self.settings.sentinels.as_ref().map(|sentinels| sentinels.master.clone()).unwrap_or_default();
            self.request(node, &["SENTINEL", "GET-MASTER-ADDR-BY-NAME", &master], Awaited::Master, effects);
            return;
        }
        match self.redirect.take() {
            Some(Redirect::Moved) => self.request(node, &["CLUSTER", "SLOTS"], Awaited::Slots, effects),
            Some(Redirect::Ask(to)) if to == node => self.request(node, &["ASKING"], Awaited::Asking, effects),
            _ => self.send_commands(node, operation, effects),
        };
    }

    fn receive(
        &mut self,
        node: NodeId,
        bytes: &[u8],
        operation: &mut Operation,
        effects: &mut Effects,
    ) -> Option<(usize, Progress)> {
        let Ok(decoded) = decode_range(bytes) else {
            let start = bytes[..bytes.len().min(40)].escape_ascii();
            let text = format!("the server sent `{start}`, which is not RESP; check the port and `client.tls`");
            return Some((bytes.len(), Progress::Broken(operation.indefinite(ErrorKind::Malformed, &text))));
        };
        let (frame, length) = decoded?;
        Some((length, self.on_reply(node, Reply { frame: &frame, bytes }, operation, effects)))
    }

    fn is_in_doubt(&self, last_unsent: bool) -> bool {
        match self.awaited {
            Awaited::Command | Awaited::Multi | Awaited::Exec(..) => !last_unsent,
            Awaited::Wait(_) => true,
            Awaited::Login(_)
            | Awaited::Role
            | Awaited::Master
            | Awaited::Slots
            | Awaited::Asking
            | Awaited::ReadOnly => false,
        }
    }

    fn locate(&mut self, operation: &Operation) -> Option<NodeId> {
        self.redirect = None;
        let step = operation.steps().first().filter(|_| self.topology.has_slots())?;
        self.word.clone_from(&self.prefix);
        step.put(Parameter::Key, &mut self.word);
        self.topology.owner(&self.word)
    }

    fn forget_shards(&mut self) {
        self.topology.forget_slots();
    }
}
