//! The calls that a request has made between the services, and faults at one of them.

use std::fmt;
use std::time::Duration;

use calls::{CallKind, CallProtocol, TlsContent};
use runner::calls::CallRecord;
use runner::{FaultState, FaultStatus, HookContext};
use serde_json::{Value, json};

use super::channel::Sent;
use crate::judging::answers::ApiResponse;
use crate::judging::model::SetId;
use crate::judging::state::TAG;
use crate::session::ApiSession;

const CLIENTS: &str = "clients";
/// No test command has this number.
const OWNER: u64 = u64::MAX;
/// A fault ends by itself if the load ends before its request.
const MAX_FAULT_LENGTH: &str = "1m";
const TIME_TO_RESTART: &str = "100ms";

/// One call of a request, by which the same call of the next such request is found.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub(crate) struct RequestCall {
    pub from: String,
    pub to: String,
    pub kind: CallKind,
    /// Without the tag of its set. `None` for a turn, whose name depends on the age of its connection.
    pub name: Option<String>,
    /// Its number among the request's calls with this link and name, from 1.
    nth: usize,
    /// Its number among those of them that have a reply; `None` if it has none.
    nth_reply: Option<usize>,
    tls: Option<TlsContent>,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum CallEffect {
    LostReply,
    Reset,
    KillCaller,
    Delay(Duration),
}

#[derive(Clone, Debug)]
pub(crate) struct AimedFault {
    pub call: RequestCall,
    pub effect: CallEffect,
}

/// The calls from the start of a request until `linger` after its response; `None` in real time.
pub(crate) async fn of_request(
    session: &mut ApiSession,
    set: SetId,
    response: &ApiResponse,
    linger: Duration,
) -> Sent<Option<Vec<RequestCall>>> {
    if !session.settings.hook.is_running() {
        return Ok(None);
    }
    let start = response.sent;
    let end = start + response.took + linger;
    let records = session.in_hook(move |context| context.calls_since(start)).await?;
    let Some(mut records) = records else { return Ok(None) };
    records.retain(|call| call.sent <= end && call.from != CLIENTS);
    Ok(Some(numbered(records, &session.objects.tag(set))))
}

fn numbered(records: Vec<CallRecord>, tag: &str) -> Vec<RequestCall> {
    let mut all: Vec<RequestCall> = Vec::new();
    for record in records {
        let name = (record.protocol != CallProtocol::Turns).then(|| record.name.replace(tag, TAG));
        let earlier = all.iter().filter(|it| it.from == record.from && it.to == record.to && it.name == name);
        let nth = earlier.clone().count() + 1;
        let nth_reply = record.reply.is_some().then(|| earlier.filter(|it| it.nth_reply.is_some()).count() + 1);
        let CallRecord { from, to, kind, tls, .. } = record;
        all.push(RequestCall { from, to, kind, name, nth, nth_reply, tls });
    }
    all
}

/// Splits the calls of a request that writes into those that may commit, the likeliest first, and the rest.
///
/// No text shows that a view or a rule writes. So every `COMMIT` counts, and if nothing else does, each read.
pub(crate) fn split_commits(calls: Vec<RequestCall>) -> (Vec<RequestCall>, Vec<RequestCall>) {
    let (mut commits, mut others): (Vec<_>, Vec<_>) = calls.into_iter().partition(RequestCall::may_commit);
    commits.extend(others.extract_if(.., |call| call.is_plain_commit()));
    others.retain(|call| matches!(call.kind, CallKind::Read | CallKind::TransactionWrite));
    if commits.is_empty() { (others, Vec::new()) } else { (commits, others) }
}

impl CallEffect {
    fn is_at_reply(self) -> bool {
        matches!(self, CallEffect::LostReply | CallEffect::KillCaller)
    }

    /// The kind of fault, as in plans.
    pub fn kind(self) -> &'static str {
        match self {
            CallEffect::LostReply => "lost-reply",
            CallEffect::Reset => "reset",
            CallEffect::KillCaller => "kill",
            CallEffect::Delay(_) => "delay",
        }
    }
}

impl RequestCall {
    /// Whether it may change something for good.
    pub fn may_commit(&self) -> bool {
        matches!(self.kind, CallKind::Commit | CallKind::Write | CallKind::Unknown)
    }

    pub fn may_write(&self) -> bool {
        self.may_commit() || self.kind == CallKind::TransactionWrite
    }

    /// A message without a reply can only be reset or delayed.
    pub fn can_meet(&self, effect: CallEffect) -> bool {
        self.nth_reply.is_some() || !effect.is_at_reply()
    }

    /// The commit of a transaction in which no statement looks like a write.
    fn is_plain_commit(&self) -> bool {
        self.name.as_ref().is_some_and(|name| name.split("; ").any(|statement| statement == "COMMIT"))
    }
}

/// Replies do not count, since a server's heartbeat may look like one.
impl PartialEq for RequestCall {
    fn eq(&self, other: &Self) -> bool {
        let is_on_same_link = self.from == other.from && self.to == other.to;
        is_on_same_link && self.kind == other.kind && self.name == other.name && self.nth == other.nth
    }
}

impl AimedFault {
    /// The service whose failure this is.
    pub fn target(&self) -> &str {
        if self.effect == CallEffect::KillCaller { &self.call.from } else { &self.call.to }
    }

    /// Returns its id once it waits for its call.
    pub async fn start(&self, session: &mut ApiSession, set: SetId) -> Sent<u32> {
        let settings = self.settings(&session.objects.tag(set));
        inject(session, settings).await
    }

    /// As in `[[faults.at]]`.
    fn settings(&self, tag: &str) -> Value {
        let RequestCall { from, to, name, nth, nth_reply, .. } = &self.call;
        let kind = self.effect.kind();
        let mut settings = if self.effect == CallEffect::KillCaller {
            json!({ "kind": kind, "after": "call", "node": from, "to": to, "lasts": TIME_TO_RESTART })
        } else {
            json!({ "kind": kind, "from": from, "target": to, "limit": 1, "lasts": MAX_FAULT_LENGTH })
        };
        if let CallEffect::Delay(delay) = self.effect {
            settings["delay"] = format!("{}ms", delay.as_millis()).into();
        }
        match name {
            Some(name) => settings["call"] = name.replace(TAG, tag).into(),
            None => settings["matching"] = "^turn ".into(),
        }
        // A fault at a reply counts only the calls that get one.
        settings["nth"] = nth_reply.filter(|_| self.effect.is_at_reply()).unwrap_or(*nth).into();
        settings["optional"] = true.into();
        settings
    }
}

/// Returns the id of the fault once it is in force, or waits for its call.
pub(crate) async fn inject(session: &mut ApiSession, settings: Value) -> Sent<u32> {
    let submit = move |context: &mut HookContext<'_>| {
        let request = context.faults.read(&settings)?;
        context.faults.submit(request, &[OWNER])
    };
    let id = session.in_hook(submit).await??;
    let status = wait_for(session, id, |state| !state.is_changing()).await?;
    if status.state == FaultState::Refused { Err(status.record.evidence.join("; ").into()) } else { Ok(id) }
}

/// Waits until the services are ready again, and returns whether the fault has hit its call.
pub(crate) async fn heal(session: &mut ApiSession, id: u32) -> Sent<bool> {
    session.in_hook(move |context| context.faults.heal(id)).await?;
    let status = wait_for(session, id, FaultState::is_over).await?;
    if status.not_ready.is_empty() { Ok(status.record.proven) } else { Err(status.not_ready.join("; ").into()) }
}

async fn wait_for(session: &mut ApiSession, id: u32, is_done: fn(FaultState) -> bool) -> Sent<FaultStatus> {
    loop {
        let status = session.in_hook(move |context| context.faults.status(id).cloned()).await?;
        let status = status.expect("the fault was submitted");
        if is_done(status.state) {
            return Ok(status);
        }
    }
}

impl fmt::Display for RequestCall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (&self.name, self.nth) {
            (Some(name), 1) => write!(f, "`{name}`")?,
            (Some(name), nth) => write!(f, "`{name}` number {nth}")?,
            (None, nth) => write!(f, "turn {nth} of the request")?,
        }
        write!(f, " from {} to {}", self.from, self.to)?;
        self.tls.iter().try_for_each(|tls| write!(f, " ({})", tls.hint()))
    }
}

impl fmt::Display for AimedFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let call = &self.call;
        match self.effect {
            CallEffect::LostReply => write!(f, "a lost reply to {call}"),
            CallEffect::Reset => write!(f, "a reset before {call}"),
            CallEffect::KillCaller => write!(f, "a kill of {} after {call}", call.from),
            CallEffect::Delay(_) => write!(f, "a delay of {call}"),
        }
    }
}
