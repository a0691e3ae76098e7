//! Kafka's protocol. A call is a request, named with its topics: `Produce orders`.
//!
//! A broker answers in the order of the requests. Newer versions give a topic by its id, whose name is
//! learnt from the replies to `Metadata`.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use self::ErrorPlace::{AfterThrottle, First, Nested};
use crate::CallKind::{Commit, Control, Login, Read, TransactionWrite, Unknown, Write};
use crate::framing::{BodySize, FrameReader, MessageFields, StreamData};
use crate::names::{MAX_NAME_BYTES, bounded, name_with_path};
use crate::protocol::{Decoded, EventSink, ProtocolDecoder, Undecodable, require};
use crate::{Call, CallKind, CallProtocol, CallReply};

/// The length, the key, the version, the correlation id, and the length of the client's id.
const REQUEST_HEADER_BYTES: usize = 14;
/// The length and the correlation id.
const REPLY_HEADER_BYTES: usize = 8;
/// Topics and errors behind this are not seen.
const KEPT_BYTES: usize = 64 << 10;
const MAX_MESSAGE_BYTES: usize = 1 << 30;
/// Far above those of today. They only tell Kafka from other protocols.
const MAX_KEY: u16 = 200;
const MAX_VERSION: u16 = 40;
const MAX_TOPICS: usize = 10_000;
/// The broker's own limit.
const MAX_TOPIC_BYTES: usize = 250;
const NEVER: u16 = u16::MAX;

const PRODUCE: u16 = 0;
const FETCH: u16 = 1;
const LIST_OFFSETS: u16 = 2;
const METADATA: u16 = 3;
const OFFSET_COMMIT: u16 = 8;
const API_VERSIONS: u16 = 18;
const ADD_PARTITIONS_TO_TXN: u16 = 24;
const END_TXN: u16 = 26;
const TXN_OFFSET_COMMIT: u16 = 28;

/// Where a reply has its error code.
#[derive(Clone, Copy)]
enum ErrorPlace {
    First,
    /// Behind the throttle time, which it has from this version on.
    AfterThrottle(u16),
    /// In its topics or other parts. Only `read_nested_errors` finds those.
    Nested,
}

/// The key, the name, what it does, the first flexible version, and the place of the error.
type Api = (u16, &'static str, CallKind, u16, ErrorPlace);

const APIS: &[Api] = &[
    (0, "Produce", Write, 9, Nested),
    (1, "Fetch", Read, 12, Nested),
    (2, "ListOffsets", Read, 6, Nested),
    (3, "Metadata", Control, 9, Nested),
    (8, "OffsetCommit", Write, 8, Nested),
    (9, "OffsetFetch", Read, 6, Nested),
    (10, "FindCoordinator", Control, 3, Nested),
    (11, "JoinGroup", Control, 6, AfterThrottle(2)),
    (12, "Heartbeat", Control, 4, AfterThrottle(1)),
    (13, "LeaveGroup", Control, 4, AfterThrottle(1)),
    (14, "SyncGroup", Control, 4, AfterThrottle(1)),
    (15, "DescribeGroups", Read, 5, Nested),
    (16, "ListGroups", Read, 3, AfterThrottle(1)),
    (17, "SaslHandshake", Login, NEVER, First),
    (18, "ApiVersions", Login, 3, First),
    (19, "CreateTopics", Write, 5, Nested),
    (20, "DeleteTopics", Write, 4, Nested),
    (21, "DeleteRecords", Write, 2, Nested),
    (22, "InitProducerId", Control, 2, AfterThrottle(0)),
    (23, "OffsetForLeaderEpoch", Read, 4, Nested),
    (24, "AddPartitionsToTxn", Control, 3, Nested),
    (25, "AddOffsetsToTxn", Control, 3, AfterThrottle(0)),
    (26, "EndTxn", Commit, 3, AfterThrottle(0)),
    (27, "WriteTxnMarkers", Write, 1, Nested),
    (28, "TxnOffsetCommit", TransactionWrite, 3, Nested),
    (32, "DescribeConfigs", Read, 4, Nested),
    (33, "AlterConfigs", Write, 2, Nested),
    (34, "AlterReplicaLogDirs", Write, 2, Nested),
    (35, "DescribeLogDirs", Read, 2, Nested),
    (36, "SaslAuthenticate", Login, 2, First),
    (37, "CreatePartitions", Write, 2, Nested),
    (42, "DeleteGroups", Write, 2, Nested),
    (43, "ElectLeaders", Write, 2, Nested),
    (44, "IncrementalAlterConfigs", Write, 1, Nested),
    (45, "AlterPartitionReassignments", Write, 0, Nested),
    (46, "ListPartitionReassignments", Read, 0, AfterThrottle(0)),
    (47, "OffsetDelete", Write, NEVER, First),
    (52, "Vote", Control, 0, First),
    (53, "BeginQuorumEpoch", Control, 1, First),
    (54, "EndQuorumEpoch", Control, 1, First),
    (55, "DescribeQuorum", Read, 0, First),
    (56, "AlterPartition", Write, 0, AfterThrottle(0)),
    (57, "UpdateFeatures", Write, 0, AfterThrottle(0)),
    (58, "Envelope", Unknown, 0, Nested),
    (59, "FetchSnapshot", Read, 0, AfterThrottle(0)),
    (60, "DescribeCluster", Read, 0, AfterThrottle(0)),
    (61, "DescribeProducers", Read, 0, Nested),
    (62, "BrokerRegistration", Control, 0, AfterThrottle(0)),
    (63, "BrokerHeartbeat", Control, 0, AfterThrottle(0)),
    (64, "UnregisterBroker", Write, 0, AfterThrottle(0)),
    (65, "DescribeTransactions", Read, 0, Nested),
    (66, "ListTransactions", Read, 0, AfterThrottle(0)),
    (67, "AllocateProducerIds", Control, 0, AfterThrottle(0)),
    (68, "ConsumerGroupHeartbeat", Control, 0, AfterThrottle(0)),
    (69, "ConsumerGroupDescribe", Read, 0, Nested),
    (70, "ControllerRegistration", Control, 0, AfterThrottle(0)),
    (71, "GetTelemetrySubscriptions", Control, 0, AfterThrottle(0)),
    (72, "PushTelemetry", Control, 0, AfterThrottle(0)),
    (73, "AssignReplicasToDirs", Control, 0, AfterThrottle(0)),
    (74, "ListConfigResources", Read, 0, AfterThrottle(0)),
    (75, "DescribeTopicPartitions", Read, 0, Nested),
    (76, "ShareGroupHeartbeat", Control, 0, AfterThrottle(0)),
    (77, "ShareGroupDescribe", Read, 0, Nested),
    (78, "ShareFetch", Read, 0, AfterThrottle(0)),
    (79, "ShareAcknowledge", Write, 0, AfterThrottle(0)),
    (80, "AddRaftVoter", Write, 0, AfterThrottle(0)),
    (81, "RemoveRaftVoter", Write, 0, AfterThrottle(0)),
    (82, "UpdateRaftVoter", Control, 0, AfterThrottle(0)),
    (88, "StreamsGroupHeartbeat", Control, 0, AfterThrottle(0)),
];

/// The names of Kafka's topics by their ids. Its clones share them, so that the connections of one system can.
#[derive(Clone, Debug, Default)]
pub struct KafkaTopics(Arc<Mutex<BTreeMap<Vec<u8>, Vec<u8>>>>);

impl KafkaTopics {
    fn names(&self) -> MutexGuard<'_, BTreeMap<Vec<u8>, Vec<u8>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[derive(Debug, Default)]
pub(crate) struct KafkaDecoder {
    requests: FrameReader<REQUEST_HEADER_BYTES>,
    replies: FrameReader<REPLY_HEADER_BYTES>,
    open: VecDeque<OpenRequest>,
    has_seen_request: bool,
    topics: KafkaTopics,
}

#[derive(Debug)]
struct OpenRequest {
    key: u16,
    version: u16,
    correlation_id: [u8; 4],
    /// False with `acks=0`.
    gets_reply: bool,
}

impl KafkaDecoder {
    pub fn new(topics: KafkaTopics) -> KafkaDecoder {
        KafkaDecoder { topics, ..KafkaDecoder::default() }
    }
}

impl ProtocolDecoder for KafkaDecoder {
    fn read_client(&mut self, data: &mut StreamData<'_>, events: &mut EventSink<'_>) -> Decoded {
        let is_first = !self.has_seen_request;
        let Some(frame) = self.requests.read(data, |header| request_body_size(header, is_first))? else {
            return Ok(());
        };
        let [.., k0, k1, v0, v1, c0, c1, c2, c3, l0, l1] = frame.header;
        let key = u16::from_be_bytes([k0, k1]);
        let version = u16::from_be_bytes([v0, v1]);
        let mut message = Message::new(key, version, &frame.body, &self.topics);
        let client_id = message.rest.bytes(i16::from_be_bytes([l0, l1]).max(0) as usize).ok_or(Undecodable)?;
        require(!is_first || !client_id.iter().any(u8::is_ascii_control))?;
        self.has_seen_request = true;
        // A message may be longer than what was kept, so all that was read before its end counts.
        message.skip_tags().and_then(|()| read_request(&mut message));

        if self.open.iter().all(|request| !request.gets_reply) {
            self.open.clear();
            events.leave_unanswered(frame.start);
        }
        let correlation_id = [c0, c1, c2, c3];
        let gets_reply = message.gets_reply;
        self.open.push_back(OpenRequest { key, version, correlation_id, gets_reply });
        events.send(frame.start, message.into_call());
        Ok(())
    }

    fn read_server(&mut self, data: &mut StreamData<'_>, events: &mut EventSink<'_>) -> Decoded {
        require(!self.open.is_empty())?;
        let body_size = |header: [u8; REPLY_HEADER_BYTES]| body_size(&header);
        let Some(frame) = self.replies.read(data, body_size)? else { return Ok(()) };
        let request = loop {
            let request = self.open.pop_front().ok_or(Undecodable)?;
            if request.gets_reply {
                break request;
            }
            events.reply(frame.start, CallReply::ok("not acknowledged"));
        };
        require(frame.header.ends_with(&request.correlation_id))?;
        let mut message = Message::new(request.key, request.version, &frame.body, &self.topics);
        read_reply(&mut message);
        events.reply(frame.start, message.error.map_or(CallReply::ok("OK"), describe_error));
        Ok(())
    }
}

fn find_api(key: u16) -> Option<&'static Api> {
    APIS.iter().find(|api| api.0 == key)
}

fn body_size(header: &[u8]) -> Decoded<BodySize> {
    let whole = MessageFields(header).big_endian(4).ok_or(Undecodable)?;
    require(whole <= MAX_MESSAGE_BYTES)?;
    Ok(BodySize { length: (whole + 4).checked_sub(header.len()).ok_or(Undecodable)?, keep: KEPT_BYTES })
}

/// Other protocols begin with a length and zeros too, ZooKeeper's for one. So the first request must be a usual one.
fn request_body_size(header: [u8; REQUEST_HEADER_BYTES], is_first: bool) -> Decoded<BodySize> {
    let field = |at: usize| u16::from_be_bytes([header[at], header[at + 1]]);
    let key = field(4);
    let version = field(6);
    // It is -1 without an id.
    let client_id_bytes = field(12) as i16;
    let size = body_size(&header)?;
    require(key <= MAX_KEY && version <= MAX_VERSION && (-1..=size.length as i64).contains(&client_id_bytes.into()))?;
    let is_current = find_api(key).is_some() && (key > FETCH || version >= 3);
    require(!is_first || (is_current && (client_id_bytes != 0 || key == API_VERSIONS)))?;
    Ok(size)
}

/// The unread fields of a request or a reply, and what the others have said.
struct Message<'a> {
    key: u16,
    version: u16,
    /// Such versions have lengths as varints, and tagged fields at the end of each structure.
    is_flexible: bool,
    rest: MessageFields<'a>,
    known_topics: &'a KafkaTopics,
    topics: BTreeSet<Vec<u8>>,
    kind: CallKind,
    gets_reply: bool,
    /// The first one.
    error: Option<i16>,
}

impl<'a> Message<'a> {
    fn new(key: u16, version: u16, body: &'a [u8], known_topics: &'a KafkaTopics) -> Message<'a> {
        let (kind, flexible_from) = find_api(key).map_or((Unknown, NEVER), |api| (api.2, api.3));
        Message {
            key,
            version,
            is_flexible: version >= flexible_from,
            rest: MessageFields(body),
            known_topics,
            topics: BTreeSet::new(),
            kind,
            gets_reply: true,
            error: None,
        }
    }

    fn into_call(self) -> Call {
        let api = find_api(self.key).map_or(format!("request {}", self.key), |api| api.1.into());
        let mut call = Call::new(CallProtocol::Kafka, api, self.kind);
        let topics = BTreeSet::from_iter(self.topics.iter().map(|topic| name_with_path("", topic, &mut call.values)));
        call.name = bounded((call.name + &Vec::from_iter(topics).join(",")).as_bytes(), MAX_NAME_BYTES);
        if self.key == END_TXN {
            call.values.push(if self.kind == Commit { "commit" } else { "abort" }.into());
        }
        call
    }

    fn skip(&mut self, bytes: usize) -> Option<()> {
        self.rest.bytes(bytes).map(drop)
    }

    /// Skips a field that exists from a version on.
    fn skip_since(&mut self, version: u16, bytes: usize) -> Option<()> {
        self.skip(if self.version >= version { bytes } else { 0 })
    }

    fn varint(&mut self) -> Option<usize> {
        let length = 1 + self.rest.0.iter().take(4).take_while(|byte| **byte >= 0x80).count();
        Some(self.rest.bytes(length)?.iter().rfold(0, |number, byte| number << 7 | usize::from(byte & 0x7f)))
    }

    /// The length of a string, of bytes or of an array, which older versions give in `size` bytes. Null is 0.
    fn length(&mut self, size: usize) -> Option<usize> {
        if self.is_flexible {
            return Some(self.varint()?.saturating_sub(1));
        }
        let is_negative = *self.rest.0.first()? >= 0x80;
        self.rest.big_endian(size).map(|length| if is_negative { 0 } else { length })
    }

    fn string(&mut self) -> Option<&'a [u8]> {
        let length = self.length(2)?;
        self.rest.bytes(length)
    }

    fn skip_strings(&mut self, count: usize) -> Option<()> {
        (0..count).try_for_each(|_| self.string().map(drop))
    }

    /// Skips an array of numbers with `size` bytes each.
    fn skip_array(&mut self, size: usize) -> Option<()> {
        let count = self.length(4)?;
        self.skip(count.checked_mul(size)?)
    }

    fn skip_tags(&mut self) -> Option<()> {
        for _ in 0..if self.is_flexible { self.varint()? } else { 0 } {
            let _tag = self.varint()?;
            let length = self.varint()?;
            self.skip(length)?;
        }
        Some(())
    }

    /// Reads an array of structures. Each must consume a byte, so that a wrong count ends with the message.
    fn each(&mut self, read: impl Fn(&mut Self) -> Option<()>) -> Option<()> {
        (0..self.length(4)?).try_for_each(|_| read(self).and_then(|()| self.skip_tags()))
    }

    /// A topic is given by its id from the version `id_since` on.
    fn topic(&mut self, id_since: u16) -> Option<()> {
        let name = if self.version >= id_since {
            self.known_topics.names().get(self.rest.bytes(16)?).cloned()
        } else {
            Some(self.string()?.to_vec())
        };
        self.topics.extend(name);
        Some(())
    }

    /// Reads an array of topics, each with an array of partitions that begin with their index.
    fn partitions(&mut self, id_since: u16, read: impl Fn(&mut Self) -> Option<()>) -> Option<()> {
        self.each(|topic| {
            topic.topic(id_since)?;
            topic.each(|partition| partition.skip(4).and_then(|()| read(partition)))
        })
    }

    fn error_code(&mut self) -> Option<()> {
        let code = self.rest.big_endian(2)? as i16;
        self.error = self.error.or((code != 0).then_some(code));
        Some(())
    }
}

fn read_request(request: &mut Message<'_>) -> Option<()> {
    let version = request.version;
    match request.key {
        PRODUCE => {
            if version >= 3 && !request.string()?.is_empty() {
                request.kind = TransactionWrite;
            }
            request.gets_reply = request.rest.big_endian(2)? != 0;
            request.skip(4)?;
            request.partitions(13, |records| records.skip_array(1))
        }
        FETCH => {
            request.skip(if version < 15 { 12 } else { 8 })?;
            [(3, 4), (4, 1), (7, 8)].into_iter().try_for_each(|(since, bytes)| request.skip_since(since, bytes))?;
            let fields = [(9, 4), (0, 8), (12, 4), (5, 8), (0, 4)];
            request.partitions(13, |it| fields.into_iter().try_for_each(|(since, bytes)| it.skip_since(since, bytes)))
        }
        LIST_OFFSETS => {
            request.skip(4)?;
            request.skip_since(2, 1)?;
            request.partitions(NEVER, |it| it.skip_since(4, 4).and_then(|()| it.skip(8)))
        }
        OFFSET_COMMIT if version >= 2 => {
            request.string()?;
            request.skip(4)?;
            request.skip_strings(if version >= 7 { 2 } else { 1 })?;
            request.skip(if version <= 4 { 8 } else { 0 })?;
            request.partitions(10, |it| skip_committed_offset(it, 6))
        }
        TXN_OFFSET_COMMIT => {
            request.skip_strings(2)?;
            request.skip(10)?;
            request.skip_since(3, 4)?;
            request.skip_strings(if version >= 3 { 2 } else { 0 })?;
            request.partitions(6, |it| skip_committed_offset(it, 2))
        }
        // Later versions are for brokers.
        ADD_PARTITIONS_TO_TXN if version <= 3 => {
            request.string()?;
            request.skip(10)?;
            request.each(|topic| topic.topic(NEVER).and_then(|()| topic.skip_array(4)))
        }
        END_TXN => {
            request.string()?;
            request.skip(10)?;
            request.kind = if request.rest.bytes(1)? == [0] { Control } else { Commit };
            Some(())
        }
        _ => Some(()),
    }
}

fn skip_committed_offset(partition: &mut Message<'_>, epoch_since: u16) -> Option<()> {
    partition.skip(8)?;
    partition.skip_since(epoch_since, 4)?;
    partition.skip_strings(1)
}

fn read_reply(reply: &mut Message<'_>) -> Option<()> {
    // The client does not know yet which versions the broker has, so this header is never flexible.
    if reply.key != API_VERSIONS {
        reply.skip_tags()?;
    }
    match find_api(reply.key)?.4 {
        First => reply.error_code(),
        AfterThrottle(since) => reply.skip_since(since, 4).and_then(|()| reply.error_code()),
        Nested => read_nested_errors(reply),
    }
}

fn read_nested_errors(reply: &mut Message<'_>) -> Option<()> {
    let version = reply.version;
    match reply.key {
        PRODUCE => reply.partitions(13, read_produce_result),
        FETCH => {
            reply.skip_since(1, 4)?;
            if version >= 7 {
                reply.error_code()?;
                reply.skip(4)?;
            }
            reply.partitions(13, read_fetch_result)
        }
        LIST_OFFSETS => {
            reply.skip_since(2, 4)?;
            reply.partitions(NEVER, |it| it.error_code().and_then(|()| it.skip(if version >= 4 { 20 } else { 16 })))
        }
        METADATA => read_metadata(reply),
        OFFSET_COMMIT => reply.skip_since(3, 4).and_then(|()| reply.partitions(10, Message::error_code)),
        TXN_OFFSET_COMMIT => reply.skip(4).and_then(|()| reply.partitions(6, Message::error_code)),
        ADD_PARTITIONS_TO_TXN if version <= 3 => {
            reply.skip(4).and_then(|()| reply.partitions(NEVER, Message::error_code))
        }
        _ => Some(()),
    }
}

fn read_produce_result(partition: &mut Message<'_>) -> Option<()> {
    partition.error_code()?;
    [(0, 8), (2, 8), (5, 8)].into_iter().try_for_each(|(since, bytes)| partition.skip_since(since, bytes))?;
    if partition.version >= 8 {
        partition.each(|record_error| record_error.skip(4).and_then(|()| record_error.skip_strings(1)))?;
        partition.skip_strings(1)?;
    }
    Some(())
}

fn read_fetch_result(partition: &mut Message<'_>) -> Option<()> {
    partition.error_code()?;
    [(0, 8), (4, 8), (5, 8)].into_iter().try_for_each(|(since, bytes)| partition.skip_since(since, bytes))?;
    if partition.version >= 4 {
        partition.each(|aborted_transaction| aborted_transaction.skip(16))?;
    }
    partition.skip_since(11, 4)?;
    partition.skip_array(1)
}

/// Learns the ids of the topics.
fn read_metadata(reply: &mut Message<'_>) -> Option<()> {
    let version = reply.version;
    reply.skip_since(3, 4)?;
    reply.each(|broker| {
        broker.skip(4)?;
        broker.skip_strings(1)?;
        broker.skip(4)?;
        broker.skip_strings(usize::from(version >= 1))
    })?;
    reply.skip_strings(usize::from(version >= 2))?;
    reply.skip_since(1, 4)?;
    reply.each(|topic| {
        topic.error_code()?;
        let name = topic.string()?;
        if version >= 10 {
            let id = topic.rest.bytes(16)?;
            let mut names = topic.known_topics.names();
            if names.len() < MAX_TOPICS && (1..MAX_TOPIC_BYTES).contains(&name.len()) {
                names.insert(id.to_vec(), name.to_vec());
            }
        }
        topic.skip_since(1, 1)?;
        topic.each(|partition| {
            partition.skip(if version >= 7 { 14 } else { 10 })?;
            (0..if version >= 5 { 3 } else { 2 }).try_for_each(|_| partition.skip_array(4))
        })?;
        topic.skip_since(8, 4)
    })
}

/// The usual errors have their names, and the others their numbers.
fn describe_error(code: i16) -> CallReply {
    let name = match code {
        -1 => "UNKNOWN_SERVER_ERROR",
        1 => "OFFSET_OUT_OF_RANGE",
        2 => "CORRUPT_MESSAGE",
        3 => "UNKNOWN_TOPIC_OR_PARTITION",
        5 => "LEADER_NOT_AVAILABLE",
        6 => "NOT_LEADER_OR_FOLLOWER",
        7 => "REQUEST_TIMED_OUT",
        10 => "MESSAGE_TOO_LARGE",
        14 => "COORDINATOR_LOAD_IN_PROGRESS",
        15 => "COORDINATOR_NOT_AVAILABLE",
        16 => "NOT_COORDINATOR",
        19 => "NOT_ENOUGH_REPLICAS",
        20 => "NOT_ENOUGH_REPLICAS_AFTER_APPEND",
        22 => "ILLEGAL_GENERATION",
        25 => "UNKNOWN_MEMBER_ID",
        27 => "REBALANCE_IN_PROGRESS",
        29 => "TOPIC_AUTHORIZATION_FAILED",
        30 => "GROUP_AUTHORIZATION_FAILED",
        35 => "UNSUPPORTED_VERSION",
        36 => "TOPIC_ALREADY_EXISTS",
        41 => "NOT_CONTROLLER",
        45 => "OUT_OF_ORDER_SEQUENCE_NUMBER",
        46 => "DUPLICATE_SEQUENCE_NUMBER",
        47 => "INVALID_PRODUCER_EPOCH",
        48 => "INVALID_TXN_STATE",
        49 => "INVALID_PRODUCER_ID_MAPPING",
        51 => "CONCURRENT_TRANSACTIONS",
        56 => "KAFKA_STORAGE_ERROR",
        58 => "SASL_AUTHENTICATION_FAILED",
        59 => "UNKNOWN_PRODUCER_ID",
        74 => "FENCED_LEADER_EPOCH",
        75 => "UNKNOWN_LEADER_EPOCH",
        78 => "OFFSET_NOT_AVAILABLE",
        79 => "MEMBER_ID_REQUIRED",
        88 => "UNSTABLE_OFFSET_COMMIT",
        89 => "THROTTLING_QUOTA_EXCEEDED",
        90 => "PRODUCER_FENCED",
        100 => "UNKNOWN_TOPIC_ID",
        110 => "FENCED_MEMBER_EPOCH",
        113 => "STALE_MEMBER_EPOCH",
        120 => "TRANSACTION_ABORTABLE",
        _ => return CallReply::error(format!("error {code}")),
    };
    CallReply::error(format!("error {name}"))
}
