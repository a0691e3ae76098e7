//! The wire encoding of the commit protocols' messages.

use std::sync::Arc;

use base::{Bytes, NodeId, NodeSet};
use proto::DecodeError;
use proto::codec::{Reader, put};

use crate::id::{Age, Decision, TxnId};
use crate::message::{Answer, Ballot, Message, Work};
use crate::step::{Value, put_steps, steps};

impl Work {
    pub(crate) fn encode(&self, buffer: &mut Vec<u8>) {
        self.age.encode(buffer);
        put(buffer, &[self.oldest, self.participants.0]);
        put_steps(buffer, &self.steps);
    }

    pub(crate) fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let (age, oldest) = (Age::decode(reader)?, reader.number()?);
        Ok(Work { age, oldest, participants: NodeSet(reader.number()?), steps: steps(reader)? })
    }
}

impl Ballot {
    pub(crate) fn encode(self, buffer: &mut Vec<u8>) {
        put(buffer, &[self.round, u64::from(self.node.0), self.life]);
    }

    pub(crate) fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Ballot { round: reader.number()?, node: NodeId(reader.small("node")?), life: reader.number()? })
    }
}

pub(crate) fn put_accepted(buffer: &mut Vec<u8>, accepted: Option<(Ballot, Decision)>) {
    put(buffer, &[u64::from(accepted.is_some())]);
    if let Some((ballot, decision)) = accepted {
        ballot.encode(buffer);
        decision.encode(buffer);
    }
}

pub(crate) fn accepted(reader: &mut Reader<'_>) -> Result<Option<(Ballot, Decision)>, DecodeError> {
    Ok(if reader.flag()? { Some((Ballot::decode(reader)?, Decision::decode(reader)?)) } else { None })
}

fn put_reads(buffer: &mut Vec<u8>, reads: &[(u16, Value)]) {
    put(buffer, &[reads.len() as u64]);
    for (place, value) in reads {
        put(buffer, &[u64::from(*place)]);
        value.encode(buffer);
    }
}

fn reads(reader: &mut Reader<'_>) -> Result<Arc<[(u16, Value)]>, DecodeError> {
    let count: u16 = reader.small("number of reads")?;
    (0..count).map(|_| Ok((reader.small("place")?, Value::decode(reader)?))).collect()
}

impl Message {
    /// The first byte on the wire. Never reuse one.
    fn tag(&self) -> u8 {
        match self {
            Message::Request { .. } => 1,
            Message::Reply { .. } => 2,
            Message::Prepare { .. } => 3,
            Message::Yes { .. } => 4,
            Message::No { .. } => 5,
            Message::Wound { .. } => 6,
            Message::PreCommit { .. } => 7,
            Message::PreCommitted { .. } => 8,
            Message::Decided { .. } => 9,
            Message::Done { .. } => 10,
            Message::Inquire { .. } => 11,
            Message::Wait { .. } => 12,
            Message::Collect { .. } => 13,
            Message::Stage { .. } => 14,
            Message::Recover { .. } => 15,
            Message::Promise { .. } => 16,
            Message::Accept { .. } => 17,
            Message::Accepted { .. } => 18,
            Message::Refused { .. } => 19,
        }
    }
}

impl proto::Message for Message {
    fn encode(&self, buffer: &mut Vec<u8>) {
        buffer.push(self.tag());
        self.transaction().iter().for_each(|id| id.encode(buffer));
        match self {
            Message::Request { id, steps } => {
                put(buffer, &[*id]);
                put_steps(buffer, steps);
            }
            Message::Reply { id, answer } => {
                put(buffer, &[*id]);
                answer.encode(buffer);
            }
            Message::Prepare { work, .. } => work.encode(buffer),
            Message::Yes { at, reads, .. } => {
                put(buffer, &[*at]);
                put_reads(buffer, reads);
            }
            Message::No { precondition, .. } => put(buffer, &[u64::from(*precondition)]),
            Message::PreCommit { at, .. } => put(buffer, &[*at]),
            Message::Decided { decision, .. } => decision.encode(buffer),
            Message::Stage { pre_committed, .. } => match pre_committed {
                Some(at) => put(buffer, &[1, *at]),
                None => put(buffer, &[0]),
            },
            Message::Recover { ballot, .. }
            | Message::Accepted { ballot, .. }
            | Message::Refused { promised: ballot, .. } => ballot.encode(buffer),
            Message::Promise { ballot, accepted, .. } => {
                ballot.encode(buffer);
                put_accepted(buffer, *accepted);
            }
            Message::Accept { ballot, decision, oldest, .. } => {
                ballot.encode(buffer);
                decision.encode(buffer);
                put(buffer, &[*oldest]);
            }
            Message::Wound { .. }
            | Message::PreCommitted { .. }
            | Message::Done { .. }
            | Message::Inquire { .. }
            | Message::Wait { .. }
            | Message::Collect { .. } => {}
        }
    }

    fn decode(bytes: &Bytes) -> Result<Self, DecodeError> {
        let mut reader = Reader::new(bytes);
        let message = match reader.byte()? {
            1 => Message::Request { id: reader.number()?, steps: steps(&mut reader)? },
            2 => Message::Reply { id: reader.number()?, answer: Answer::decode(&mut reader)? },
            tag => decode_of_servers(&mut reader, tag)?,
        };
        reader.finish(message.kind())?;
        Ok(message)
    }

    fn kind(&self) -> &'static str {
        match self {
            Message::Request { .. } => "request",
            Message::Reply { .. } => "reply",
            Message::Prepare { .. } => "prepare",
            Message::Yes { .. } => "yes",
            Message::No { .. } => "no",
            Message::Wound { .. } => "wound",
            Message::PreCommit { .. } => "pre-commit",
            Message::PreCommitted { .. } => "pre-committed",
            Message::Decided { decision: Decision::Commit(_), .. } => "commit",
            Message::Decided { decision: Decision::Abort, .. } => "abort",
            Message::Done { .. } => "done",
            Message::Inquire { .. } => "inquire",
            Message::Wait { .. } => "wait",
            Message::Collect { .. } => "collect",
            Message::Stage { .. } => "stage",
            Message::Recover { .. } => "recover",
            Message::Promise { .. } => "promise",
            Message::Refused { .. } => "refused",
            Message::Accept { .. } => "accept",
            Message::Accepted { .. } => "accepted",
        }
    }
}

fn decode_of_servers(reader: &mut Reader<'_>, tag: u8) -> Result<Message, DecodeError> {
    if !(3..=19).contains(&tag) {
        return Err(DecodeError(format!("message of tag {tag}")));
    }
    let id = TxnId::decode(reader)?;
    Ok(match tag {
        3 => Message::Prepare { id, work: Work::decode(reader)? },
        4 => Message::Yes { id, at: reader.number()?, reads: reads(reader)? },
        5 => Message::No { id, precondition: reader.flag()? },
        6 => Message::Wound { id },
        7 => Message::PreCommit { id, at: reader.number()? },
        8 => Message::PreCommitted { id },
        9 => Message::Decided { id, decision: Decision::decode(reader)? },
        10 => Message::Done { id },
        11 => Message::Inquire { id },
        12 => Message::Wait { id },
        13 => Message::Collect { id },
        14 => Message::Stage { id, pre_committed: if reader.flag()? { Some(reader.number()?) } else { None } },
        15 => Message::Recover { id, ballot: Ballot::decode(reader)? },
        16 => Message::Promise { id, ballot: Ballot::decode(reader)?, accepted: accepted(reader)? },
        17 => {
            let (ballot, decision) = (Ballot::decode(reader)?, Decision::decode(reader)?);
            Message::Accept { id, ballot, decision, oldest: reader.number()? }
        }
        18 => Message::Accepted { id, ballot: Ballot::decode(reader)? },
        _ => Message::Refused { id, promised: Ballot::decode(reader)? },
    })
}

impl Answer {
    fn encode(&self, buffer: &mut Vec<u8>) {
        match self {
            Answer::Done(read) => {
                put(buffer, &[0]);
                put_reads(buffer, read);
            }
            Answer::Precondition => put(buffer, &[1]),
            Answer::Unavailable => put(buffer, &[2]),
            Answer::Unknown => put(buffer, &[3]),
            Answer::Overloaded => put(buffer, &[4]),
        }
    }

    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(match reader.number()? {
            0 => Answer::Done(reads(reader)?),
            1 => Answer::Precondition,
            2 => Answer::Unavailable,
            3 => Answer::Unknown,
            4 => Answer::Overloaded,
            code => return Err(DecodeError(format!("reply of code {code}"))),
        })
    }
}

#[cfg(test)]
mod tests {
    use history::Datum;
    use proto::Message as _;

    use super::*;
    use crate::step::{Key, KeyOperation, Object, Step, Steps};

    fn samples() -> Vec<Message> {
        let id = TxnId { node: NodeId(4), sequence: TxnId::first_of_life(3) + 17 };
        let ballot = Ballot { round: 300, node: NodeId(2), life: 9 };
        let key = |cell| Key { object: Object::Cells, part: 0, cell };
        let value = Value { datum: Datum::Integer(-7), size: 100 };
        let acts = [
            KeyOperation::Read,
            KeyOperation::Write(value.clone()),
            KeyOperation::Append(Datum::parse(r#"{"a":[1,"x"]}"#).expect("JSON")),
            KeyOperation::Cas(Datum::Nil, value.clone()),
            KeyOperation::Move(-3),
        ];
        let steps: Steps = (0..).zip(acts).map(|(place, act)| (place, Step { key: key("é".into()), act })).collect();
        let age = Age { stamp: 1 << 40, node: NodeId(1), count: 5 };
        let work = Work { age, oldest: 7, participants: NodeSet::first(3), steps: steps.clone() };
        let reads: Arc<[(u16, Value)]> = [(3, value), (4, Value::default())].into();
        let mut all = vec![
            Message::Request { id: u64::MAX, steps },
            Message::Prepare { id, work },
            Message::Yes { id, at: 5, reads: reads.clone() },
            Message::No { id, precondition: true },
            Message::Wound { id },
            Message::PreCommit { id, at: 8 },
            Message::PreCommitted { id },
            Message::Decided { id, decision: Decision::Commit(8) },
            Message::Decided { id, decision: Decision::Abort },
            Message::Done { id },
            Message::Inquire { id },
            Message::Wait { id },
            Message::Collect { id },
            Message::Stage { id, pre_committed: Some(8) },
            Message::Stage { id, pre_committed: None },
            Message::Recover { id, ballot },
            Message::Promise { id, ballot, accepted: Some((Ballot::default(), Decision::Commit(1))) },
            Message::Promise { id, ballot, accepted: None },
            Message::Accept { id, ballot, decision: Decision::Abort, oldest: 300 },
            Message::Accepted { id, ballot },
            Message::Refused { id, promised: ballot },
        ];
        let answers =
            [Answer::Done(reads), Answer::Precondition, Answer::Unavailable, Answer::Unknown, Answer::Overloaded];
        all.extend(answers.map(|answer| Message::Reply { id: 3, answer }));
        all
    }

    #[test]
    fn messages_survive_the_wire_and_cut_ones_are_refused() {
        for message in samples() {
            let mut buffer = Vec::new();
            message.encode(&mut buffer);
            let bytes = Bytes::from(buffer);
            assert_eq!(Message::decode(&bytes).as_ref(), Ok(&message));
            for end in 0..bytes.len() {
                assert!(Message::decode(&bytes.slice(..end)).is_err(), "{message:?} cut at {end}");
            }
        }
    }
}
