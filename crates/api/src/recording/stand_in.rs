//! Answers the services' calls to outside hosts with the replies of a recording.
//!
//! - `matching`: which recorded call a live one stands for.
//! - `reply`: that call's reply, with the values of the live one and with fresh ids.

mod matching;
mod reply;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::{IpAddr, TcpStream};
use std::ops::Range;
use std::sync::{Arc, Mutex, OnceLock};

use base::thread::lock;
use import::RecordedExchange;
use import::recorder::{Greeting, HttpTap};
use import::values::{maskable_words, path_shape};
use plan::secret::register_token;
use sut::outside::{
    AllowedHosts, MAX_STAND_IN_HOSTS, OutsideProxy, StandIn, StandInReply, StandInSession, UnansweredCall,
};

use self::matching::{CallMatcher, recorded_forms};
use self::reply::ReplyWriter;
use super::analysis::source::RecordedStep;

const NOT_RECORDED: &str = "the recording has no such call to this outside host; record a visit that makes it";
const REFUSED: &str = "a service refuses the run's certificate; let it trust the authorities of its environment";
/// No recorded success is made up.
const NO_REPLY: &str = "HTTP/1.1 501 Not Implemented\r\nServer: assize\r\nContent-Length: 0\r\n\r\n";
/// Of each table that grows with a load. Beyond it, entries are forgotten.
const MAX_REMEMBERED: usize = 50_000;
const MAX_UNANSWERED: usize = 20;

type ReadCalls = Box<dyn Fn() -> Result<Vec<RecordedStep>, String> + Send + Sync>;

/// Clones share their state.
#[derive(Clone)]
pub(crate) struct RecordedHosts(Arc<SharedHosts>);

struct SharedHosts {
    /// Most plans that are read are never run.
    read: ReadCalls,
    calls: OnceLock<Result<Vec<RecordedStep>, String>>,
    state: Mutex<HostState>,
}

#[derive(Default)]
struct HostState {
    matcher: CallMatcher,
    writer: ReplyWriter,
    /// By the name of the call and its idempotency key.
    first_replies: BTreeMap<[String; 2], StandInReply>,
    unanswered: BTreeSet<UnansweredCall>,
}

impl RecordedHosts {
    pub fn new(read: impl Fn() -> Result<Vec<RecordedStep>, String> + Send + Sync + 'static) -> RecordedHosts {
        RecordedHosts(Arc::new(SharedHosts { read: Box::new(read), calls: OnceLock::new(), state: Mutex::default() }))
    }

    /// The next calls belong to the step that was recorded during these milliseconds.
    pub fn expect_step(&self, recorded: Range<i64>) {
        lock(&self.0.state).matcher.expect_step(recorded);
    }

    /// The application's state was undone, so it may use its idempotency keys anew.
    pub fn undo(&self) {
        lock(&self.0.state).first_replies.clear();
    }

    fn calls(&self) -> &Result<Vec<RecordedStep>, String> {
        self.0.calls.get_or_init(&self.0.read)
    }

    fn answer(&self, host: &str, request: RecordedExchange) -> StandInReply {
        let is_close = |(name, value): &(String, String)| {
            name.eq_ignore_ascii_case("connection") && value.eq_ignore_ascii_case("close")
        };
        let closes = request.headers.iter().any(is_close);
        let live = RecordedStep::new(RecordedExchange { origin: format!("http://{host}"), ..request });
        let name = format!("{} {host}{}", live.request.method, path_shape(&live.request.target));
        let key = idempotency_key(&live).map(|key| [name.clone(), key]);
        let calls = self.calls().as_deref().unwrap_or_default();
        let state = &mut *lock(&self.0.state);
        if let Some(first) = key.as_ref().and_then(|key| state.first_replies.get(key)) {
            return StandInReply { closes, ..first.clone() };
        }
        let found = state.matcher.find(calls, &live);
        register_secrets(&live, found.map(|index| &calls[index]));
        let Some(index) = found else {
            state.note_unanswered(name, NOT_RECORDED);
            return StandInReply { bytes: NO_REPLY.into(), closes, ..StandInReply::default() };
        };
        let reply =
            StandInReply { bytes: state.writer.write(calls, index, &live), took: calls[index].response.took, closes };
        if let Some(key) = key.filter(|_| calls[index].response.status < 400) {
            remember(&mut state.first_replies, key, reply.clone());
        }
        reply
    }

    fn try_serve(&self, node: TcpStream) -> Option<()> {
        let greeting = Greeting::read(&node).ok()?;
        let host = greeting.host.clone()?;
        let stream = greeting.open(node, std::slice::from_ref(&host)).inspect_err(|error| {
            if error.kind() == std::io::ErrorKind::InvalidData {
                self.note_refusal(&host);
            }
        });
        let stream = stream.ok()?;
        let mut session = self.connect(&host);
        while let Some(bytes) = stream.read() {
            let reply = session(&bytes);
            std::thread::sleep(reply.took);
            if stream.write(&reply.bytes).is_err() || reply.closes {
                break;
            }
        }
        stream.close();
        Some(())
    }
}

impl HostState {
    fn note_unanswered(&mut self, name: String, reason: &'static str) {
        if self.unanswered.len() < MAX_UNANSWERED {
            self.unanswered.insert(UnansweredCall { name, reason });
        }
    }
}

/// The recording lacks the credentials of a call, so a run learns them here. A random word of the URL may be one if it
/// is the same as in the recording, or if the call was not recorded.
fn register_secrets(live: &RecordedStep, recorded: Option<&RecordedStep>) {
    live.request.secrets(&BTreeSet::new()).iter().for_each(|secret| register_token(&secret.value));
    for word in maskable_words(&live.request.target) {
        if recorded.is_none_or(|call| recorded_forms(word).iter().any(|form| call.request.target.contains(form))) {
            register_token(word);
        }
    }
}

/// In a header or in the body. PayPal has another name for it.
fn idempotency_key(call: &RecordedStep) -> Option<String> {
    let is_key =
        |name: &str| name.to_lowercase().contains("idempoten") || name.eq_ignore_ascii_case("paypal-request-id");
    let in_body = call.request.body_fields().into_iter().map(|(context, value)| (context.name, value));
    let mut fields = call.request.headers.iter().cloned().chain(in_body);
    fields.find(|(name, value)| is_key(name) && !value.is_empty() && !call.is_read).map(|(_, value)| value)
}

fn remember<K: Ord, V>(table: &mut BTreeMap<K, V>, key: K, value: V) {
    if table.len() >= MAX_REMEMBERED {
        table.pop_first();
    }
    table.insert(key, value);
}

impl OutsideProxy for RecordedHosts {
    fn hosts(&self) -> Result<AllowedHosts, String> {
        let hosts = BTreeSet::from_iter(self.calls().as_ref()?.iter().map(RecordedStep::host_name));
        Ok(AllowedHosts::new(&Vec::from_iter(hosts.into_iter().take(MAX_STAND_IN_HOSTS))))
    }

    fn serve(&self, node: TcpStream, _port: u16, _address: Option<IpAddr>) {
        // The service sees its connection close.
        let _ = self.try_serve(node);
    }

    fn as_stand_in(&self) -> Option<&dyn StandIn> {
        Some(self)
    }
}

impl StandIn for RecordedHosts {
    fn connect(&self, host: &str) -> StandInSession {
        let (hosts, host) = (self.clone(), host.to_string());
        let mut tap = HttpTap::default();
        Box::new(move |bytes| {
            tap.client_sent(bytes, 0);
            let mut all = StandInReply { closes: tap.is_opaque(), ..StandInReply::default() };
            if all.closes {
                lock(&hosts.0.state).note_unanswered(format!("to {host}"), "it is not HTTP/1");
            }
            while let Some(request) = tap.take_request() {
                let reply = hosts.answer(&host, request);
                all.bytes.extend(reply.bytes);
                all.took += reply.took;
                all.closes |= reply.closes;
            }
            all
        })
    }

    fn note_refusal(&self, host: &str) {
        lock(&self.0.state).note_unanswered(format!("to {host}"), REFUSED);
    }

    fn take_unanswered(&self) -> Vec<UnansweredCall> {
        std::mem::take(&mut lock(&self.0.state).unanswered).into_iter().collect()
    }
}

impl fmt::Debug for RecordedHosts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("RecordedHosts")
    }
}
