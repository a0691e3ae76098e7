//! A minimal example protocol: registers replicated from a primary (the first server) to its
//! backups.
//!
//! An operation completes once every earlier write is durable on every server, so acknowledged
//! writes are never lost. Nothing completes while any server is down, which makes it impractical.

#![forbid(unsafe_code)]

use std::collections::{BTreeSet, VecDeque};

use base::{Bytes, NodeId};
use history::{Completion, ErrorKind, Function, NIL};
use proto::codec::{Reader, put};
use proto::{Actor, Address, Barrier, Context, DecodeError, Input, Protocol, RecoveredState, TimerId, Token};

/// The cluster. `hasty` plants a bug for the simulator to find: the primary counts a write as
/// durable before its own disk has synced it.
pub struct PrimaryBackup {
    pub servers: usize,
    pub hasty: bool,
}

/// A message kind, then its fields, padded with zeros:
/// - `[REQUEST, id, function, key, value, expected]` and its `[REPLY, id, refused, old value]`
/// - `[COPY, log index, key, value]` to a backup, and its acknowledgement `[COPIED, log length]`
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Message([u64; 6]);

const REQUEST: u64 = 0;
const REPLY: u64 = 1;
const COPY: u64 = 2;
const COPIED: u64 = 3;

impl proto::Message for Message {
    fn encode(&self, buffer: &mut Vec<u8>) {
        put(buffer, &self.0);
    }

    fn decode(bytes: &Bytes) -> Result<Self, DecodeError> {
        let mut reader = Reader::new(bytes);
        let mut next = || reader.number();
        Ok(Message([next()?, next()?, next()?, next()?, next()?, next()?]))
    }

    fn kind(&self) -> &'static str {
        ["ask", "answer", "copy", "copied"].get(self.0[0] as usize).unwrap_or(&"nonsense")
    }
}

pub struct Server {
    me: NodeId,
    hasty: bool,
    /// Every write: key and value.
    log: Vec<[u64; 2]>,
    /// How much of the log each server has on its disk, as far as is known.
    durable: Vec<usize>,
    /// This server's unsynced writes, each with the length of the log after it.
    unsynced: VecDeque<(Barrier, usize)>,
    /// Pending replies, each with the log length that must first be durable on every server.
    waiting: VecDeque<(usize, Address, Message)>,
}

impl Actor for Server {
    type Message = Message;

    fn step(&mut self, ctx: &mut Context<'_, Message>, input: Input<Message>) {
        match input {
            Input::Message { from, message: Message([REQUEST, id, function, key, value, expected]) } => {
                let current = self.log.iter().rev().find(|write| write[0] == key).map_or(NIL, |write| write[1]);
                let refused = function == Function::Cas as u64 && current != expected;
                if function != Function::Read as u64 && !refused {
                    self.append(ctx, [key, value]);
                }
                let answer = Message([REPLY, id, refused.into(), current, 0, 0]);
                self.waiting.push_back((self.log.len(), from, answer));
            }
            Input::Message { from, message: Message([COPY, version, key, value, ..]) } => {
                if version == self.log.len() as u64 {
                    self.append(ctx, [key, value]);
                }
                ctx.out.send(from, Message([COPIED, self.log.len() as u64, 0, 0, 0, 0])); // waits for the disk
            }
            Input::Message { from: Address::Node(from), message: Message([COPIED, version, ..]) } => {
                self.durable[from.index()] = self.durable[from.index()].max(version as usize);
            }
            Input::Durable(barrier) => {
                while let Some(&(_, length)) = self.unsynced.front().filter(|(write, _)| *write <= barrier) {
                    self.unsynced.pop_front();
                    self.durable[self.me.index()] = length;
                }
            }
            Input::Timer(_) => self.copy(ctx),
            Input::DiskFailed { error } => ctx.out.halt(error),
            _ => {}
        }
        let everywhere = self.durable.iter().copied().min().unwrap_or(0);
        while let Some(&(_, client, answer)) = self.waiting.front().filter(|(length, ..)| *length <= everywhere) {
            self.waiting.pop_front();
            ctx.out.send_now(client, answer); // every disk has it
        }
    }
}

impl Server {
    fn append(&mut self, ctx: &mut Context<'_, Message>, write: [u64; 2]) {
        self.log.push(write);
        let record = write.map(u64::to_le_bytes).concat();
        self.unsynced.push_back((ctx.out.append(record.into()), self.log.len()));
        if self.hasty {
            self.durable[self.me.index()] = self.log.len();
        }
        self.copy(ctx);
    }

    /// The primary sends each backup what it may lack, and sets a retry timer.
    fn copy(&mut self, ctx: &mut Context<'_, Message>) {
        for backup in NodeId::all(self.durable.len()).skip(1).filter(|_| self.me == NodeId(0)) {
            for (version, &[key, value]) in self.log.iter().enumerate().skip(self.durable[backup.index()]).take(16) {
                ctx.out.send_now(Address::Node(backup), Message([COPY, version as u64, key, value, 0, 0]));
            }
        }
        ctx.out.set_timer(TimerId(0), std::time::Duration::from_millis(20));
    }
}

pub struct Client(BTreeSet<Token>); // the pending operations

impl Actor for Client {
    type Message = Message;

    fn step(&mut self, ctx: &mut Context<'_, Message>, input: Input<Message>) {
        match input {
            Input::Invoke { token, request, .. } => {
                self.0.insert(token);
                let function = request.function as u64;
                let key = request.key.into();
                let fields = [REQUEST, token.0.into(), function, key, request.argument, request.expected];
                ctx.out.send(Address::Node(NodeId(0)), Message(fields));
            }
            Input::Message { message: Message([REPLY, id, refused, current, ..]), .. } => {
                let token = Token(id as u32);
                let refusal = Completion::fail(ErrorKind::Precondition);
                if self.0.remove(&token) {
                    ctx.out.complete(token, if refused == 1 { refusal } else { Completion::ok(current) });
                }
            }
            Input::Abandon(token) => _ = self.0.remove(&token),
            _ => {}
        }
    }
}

impl Protocol for PrimaryBackup {
    type Message = Message;
    type Server = Server;
    type Client = Client;

    fn boot(&self, me: NodeId, disk: RecoveredState, ctx: &mut Context<'_, Message>) -> Server {
        let number = |bytes: &[u8]| u64::from_le_bytes(*bytes.first_chunk().expect("it was written whole"));
        let log: Vec<[u64; 2]> = disk.log.iter().map(|record| [number(record), number(&record[8..])]).collect();
        let durable = (0..self.servers).map(|server| if server == me.index() { log.len() } else { 0 }).collect();
        let mut server = Server { me, hasty: self.hasty, log, durable, unsynced: [].into(), waiting: [].into() };
        server.copy(ctx);
        server
    }

    fn client(&self, _: &mut Context<'_, Message>) -> Client {
        Client(BTreeSet::new())
    }
}
