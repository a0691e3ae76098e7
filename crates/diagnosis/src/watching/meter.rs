//! Adds calls up, interval by interval. They come from packets, or from the record of a run in
//! virtual time.

use std::collections::{BTreeMap, VecDeque};

use base::Time;
use calls::{Call, CallKind, CallProtocol, CallReply};

use super::host::HostMeter;
use super::link::{BegunReply, LinkMeter, OTHER_CALLS, WatchedTransaction};
use super::stream::Sender;
use crate::activity::{LinkActivity, LoneRequest, NodeActivity};
use crate::{ActivityInterval, CLIENTS, CallCount};

/// The index of the clients among the hosts.
const CLIENT_HOST: usize = 0;
/// In one interval.
const MAX_LONE_REQUESTS: usize = 50;
const MAX_NAMES_OF_REQUEST: usize = 150;
/// The name of an attempt to connect that has failed.
const CONNECT: &str = "connect";

/// Takes the calls of a run in order of time.
pub struct CallMeter {
    now: f64,
    interval: ActivityInterval,
    hosts: Vec<HostMeter>,
    links: Vec<LinkMeter>,
    link_indices: BTreeMap<([usize; 2], u16), usize>,
    connections: BTreeMap<u64, MeteredConnection>,
    sampled_hosts: Vec<String>,
    /// The clients' only open request, unless another has overlapped it.
    lone_request: Option<LoneRequest>,
    /// For how long the clients had awaited answers when the interval began.
    clients_waited: f64,
}

#[derive(Default)]
struct MeteredConnection {
    link: usize,
    calls: VecDeque<OpenCall>,
    transaction: Option<WatchedTransaction>,
    /// The reply whose body is still on its way.
    unfinished: Option<BegunReply>,
}

struct OpenCall {
    name: String,
    may_lock: bool,
    sent: f64,
    /// If the server had no other call, how many it had received with this one.
    alone_as: Option<u64>,
    server_waited: f64,
}

impl Default for CallMeter {
    fn default() -> CallMeter {
        CallMeter {
            now: 0.0,
            interval: ActivityInterval::default(),
            hosts: vec![HostMeter::new(CLIENTS)],
            links: Vec::new(),
            link_indices: BTreeMap::new(),
            connections: BTreeMap::new(),
            sampled_hosts: Vec::new(),
            lone_request: None,
            clients_waited: 0.0,
        }
    }
}

impl CallMeter {
    /// Sets the time of what follows. It never goes back.
    pub fn advance(&mut self, to: Time) {
        self.now = self.now.max(to.seconds());
    }

    /// Announces a connection, unless its number is known.
    pub fn open(&mut self, connection: u64, from: &str, to: &str, port: u16) {
        let hosts = [from, to].map(|name| self.host_index(name));
        let link = *self.link_indices.entry((hosts, port)).or_insert(self.links.len());
        if link == self.links.len() {
            let activity = LinkActivity { from: from.into(), to: to.into(), port, ..LinkActivity::default() };
            self.links.push(LinkMeter::new(hosts, activity));
        }
        self.connections.entry(connection).or_insert(MeteredConnection { link, ..MeteredConnection::default() });
    }

    /// Begins a call.
    pub fn send(&mut self, connection: u64, call: Call) {
        self.finish_reply(connection);
        let Some(connection) = self.connections.get_mut(&connection) else { return };
        let link = &mut self.links[connection.link];
        if connection.calls.is_empty() {
            self.hosts[link.to].waiting_connections += 1;
            if let Some(transaction) = &connection.transaction {
                let meanwhile = self.hosts[link.from].call_between(transaction.last_reply, self.now);
                meanwhile.into_iter().for_each(|(call, seconds)| link.hold_during(transaction, call, seconds));
            } else {
                link.change_busy_connections(1, self.now);
            }
        }
        let may_lock = !matches!(call.kind, CallKind::Control | CallKind::Login);
        let is_undecoded = call.protocol == CallProtocol::Turns;
        let name = link.name_of(call);
        let is_idle = self.hosts[CLIENT_HOST].outgoing == 0;
        let counts = link.call(&name);
        counts.sent += 1.0;
        counts.sent_while_idle += f64::from(is_idle);

        if link.from == CLIENT_HOST {
            let is_lone = is_idle && self.sampled_hosts.is_empty();
            self.lone_request = is_lone.then(|| LoneRequest { sent: self.now, calls: Vec::new(), next_call: None });
        } else if is_idle && let Some(request) = self.interval.lone_requests.last_mut() {
            request.next_call.get_or_insert(self.now);
        } else if self.hosts[link.from].incoming > 0
            && let Some(request) = &mut self.lone_request
        {
            count_call(&mut request.calls, CallCount { is_undecoded, ..CallCount::new(&link.activity.to, &name, 1) });
        }

        self.hosts[link.from].begin_outgoing(self.now);
        let server = &mut self.hosts[link.to];
        server.incoming += 1;
        server.received += 1;
        let alone_as = (server.incoming == 1).then_some(server.received);
        let server_waited = server.waited(self.now);
        connection.calls.push_back(OpenCall { name, may_lock, sent: self.now, alone_as, server_waited });
    }

    /// Ends the oldest call of a connection, with a reply or without.
    pub fn end_call(&mut self, connection: u64, reply: Option<&CallReply>, is_in_transaction: bool) {
        self.begin_reply(connection, reply, is_in_transaction);
        self.finish_reply(connection);
    }

    /// The last byte of a reply has come.
    pub(super) fn finish_reply(&mut self, connection: u64) {
        let Some(connection) = self.connections.get_mut(&connection) else { return };
        if let Some(reply) = connection.unfinished.take() {
            self.links[connection.link].finish_reply(reply, self.interval.start, self.now);
        }
    }

    /// Both hosts are free from now on, since a body may never end. The time of the call goes on.
    pub(super) fn begin_reply(&mut self, connection: u64, reply: Option<&CallReply>, is_in_transaction: bool) {
        self.finish_reply(connection);
        let Some(connection) = self.connections.get_mut(&connection) else { return };
        let Some(call) = connection.calls.pop_front() else { return };
        let link = &mut self.links[connection.link];
        self.hosts[link.from].end_outgoing(&call.name, call.sent, self.now);
        let server = &mut self.hosts[link.to];
        server.incoming -= 1;
        server.waiting_connections -= u32::from(connection.calls.is_empty());

        link.call(&call.name).open_seconds += self.now - call.sent.max(self.interval.start);
        if let Some(reply) = reply {
            link.count_error(&call.name, reply);
            let is_alone = call.alone_as == Some(server.received);
            connection.unfinished = Some(BegunReply {
                name: call.name.clone(),
                sent: call.sent,
                begun: self.now,
                found_server_idle: call.alone_as.is_some(),
                server_waited: is_alone.then(|| server.waited(self.now) - call.server_waited),
                keeps_connection: connection.calls.is_empty() && !is_in_transaction,
            });
        }
        if link.from == CLIENT_HOST
            && let Some(request) = self.lone_request.take()
            && reply.is_some()
            && self.interval.lone_requests.len() < MAX_LONE_REQUESTS
        {
            self.interval.lone_requests.push(request);
        }
        connection.after_call(call, is_in_transaction, link, self.now);
    }

    /// Ends the interval, and begins the next.
    pub fn end_interval(&mut self) -> ActivityInterval {
        let next = ActivityInterval { start: self.now, ..ActivityInterval::default() };
        let mut interval = std::mem::replace(&mut self.interval, next);
        for connection in self.connections.values() {
            for call in &connection.calls {
                self.links[connection.link].call(&call.name).open_seconds += self.now - call.sent.max(interval.start);
            }
            if let Some(BegunReply { name, begun, .. }) = &connection.unfinished {
                self.links[connection.link].call(name).open_seconds += self.now - begun.max(interval.start);
            }
        }
        interval.end = self.now;
        interval.links = self.links.iter_mut().filter_map(|link| link.end_interval(self.now)).collect();
        let waited = self.hosts[CLIENT_HOST].waited(self.now);
        interval.idle = interval.seconds() - (waited - self.clients_waited);
        self.clients_waited = waited;
        interval
    }

    /// The server has closed a connection before its first byte.
    pub(super) fn refuse(&mut self, connection: u64) {
        let Some(connection) = self.connections.get(&connection) else { return };
        let counts = self.links[connection.link].call(CONNECT);
        counts.sent += 1.0;
        counts.answered += 1.0;
        counts.errors += 1.0;
        counts.refuse("a refused connection");
    }

    /// `closer` is `None` if only we have lost track of the connection.
    pub(super) fn close(&mut self, connection: u64, closer: Option<Sender>) {
        self.finish_reply(connection);
        if let Some((closer, closed)) = closer.zip(self.connections.get(&connection)) {
            let link = &mut self.links[closed.link];
            closed.calls.iter().for_each(|call| link.count_cut_off(&call.name, closer, self.now - call.sent));
        }
        while self.connections.get(&connection).is_some_and(|it| !it.calls.is_empty()) {
            self.end_call(connection, None, false);
        }
        if let Some(MeteredConnection { link, transaction: Some(open), .. }) = self.connections.remove(&connection) {
            self.links[link].end_transaction(open, self.now);
            self.links[link].change_busy_connections(-1, self.now);
        }
    }

    pub(super) fn node(&mut self, name: &str) -> &mut NodeActivity {
        self.interval.nodes.entry(name.into()).or_default()
    }

    pub(super) fn open_requests(&self, node: &str) -> Option<u32> {
        let host = self.hosts.iter().position(|host| host.name == node)?;
        let is_sampled = self.sampled_hosts.iter().any(|name| name == node);
        if is_sampled { None } else { Some(self.hosts[host].waiting_connections) }
    }

    pub(super) fn add_dropped(&mut self, packets: u64) {
        self.interval.dropped_packets += packets;
    }

    pub(super) fn set_sampled_hosts(&mut self, hosts: Vec<String>) {
        self.sampled_hosts = hosts;
        self.lone_request = None;
    }

    fn host_index(&mut self, name: &str) -> usize {
        self.hosts.iter().position(|host| host.name == name).unwrap_or_else(|| {
            self.hosts.push(HostMeter::new(name));
            self.hosts.len() - 1
        })
    }
}

impl MeteredConnection {
    fn after_call(&mut self, call: OpenCall, is_in_transaction: bool, link: &mut LinkMeter, now: f64) {
        if let Some(transaction) = &self.transaction {
            link.hold_during(transaction, &call.name, now - call.sent);
        }
        if is_in_transaction {
            let transaction = self.transaction.get_or_insert_default();
            transaction.last_reply = now;
            if call.may_lock {
                transaction.add_statement(call.name, now);
            }
            return;
        }
        if let Some(transaction) = self.transaction.take() {
            link.end_transaction(transaction, now);
        }
        if self.calls.is_empty() && self.unfinished.is_none() {
            link.change_busy_connections(-1, now);
        }
    }
}

fn count_call(calls: &mut Vec<CallCount>, mut call: CallCount) {
    if calls.len() >= MAX_NAMES_OF_REQUEST {
        call.name = OTHER_CALLS.into();
    }
    match calls.iter_mut().find(|known| known.name == call.name && known.to == call.to) {
        Some(known) => known.count += 1,
        None => calls.push(call),
    }
}
