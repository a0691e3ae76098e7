//! Encodes and decodes the lock service's whole state for Raft snapshots.

use std::time::Duration;

use base::{Bytes, Time};
use proto::DecodeError;
use proto::codec::{Reader, put, put_bytes};

use super::{Lock, LockService, Node, Session};
use crate::command::{Mode, nanos, text};

type Read<T> = Result<T, DecodeError>;

pub(super) fn write(service: &LockService) -> Bytes {
    let LockService { time, instances, generations, nodes, locks, sessions, events: _ } = service;
    let mut buffer = Vec::new();
    put(&mut buffer, &[time.0, *instances, *generations]);
    put(&mut buffer, &[nodes.len() as u64]);
    for (path, Node { instance, content_generation, content, ephemeral }) in nodes.iter() {
        put_bytes(&mut buffer, path.as_bytes());
        put(&mut buffer, &[*instance, *content_generation]);
        put_option(&mut buffer, *ephemeral);
        buffer.push(u8::from(content.is_some()));
        content.iter().for_each(|content| put_bytes(&mut buffer, content));
    }
    put(&mut buffer, &[locks.len() as u64]);
    for (path, Lock { generation, mode, holders, waiters, free_from, delay }) in locks.iter() {
        put_bytes(&mut buffer, path.as_bytes());
        put(&mut buffer, &[*generation, is_shared(*mode), free_from.0, nanos(*delay), holders.len() as u64]);
        holders.iter().for_each(|holder| put(&mut buffer, &[*holder]));
        put(&mut buffer, &[waiters.len() as u64]);
        waiters.iter().for_each(|(waiter, mode)| put(&mut buffer, &[*waiter, is_shared(*mode)]));
    }
    put(&mut buffer, &[sessions.len() as u64]);
    for (id, Session { listener, lease, ends, planted, locks, files }) in sessions.iter() {
        put(&mut buffer, &[*id, *listener, nanos(*lease), ends.0, u64::from(*planted)]);
        for paths in [locks, files] {
            put(&mut buffer, &[paths.len() as u64]);
            paths.iter().for_each(|path| put_bytes(&mut buffer, path.as_bytes()));
        }
    }
    buffer.into()
}

pub(super) fn read(bytes: &Bytes) -> Read<LockService> {
    let reader = &mut Reader::new(bytes);
    let mut service = LockService {
        time: Time(reader.number()?),
        instances: reader.number()?,
        generations: reader.number()?,
        ..LockService::default()
    };
    for _ in 0..reader.number()? {
        let path = text(&reader.bytes()?)?;
        let (instance, content_generation) = (reader.number()?, reader.number()?);
        let ephemeral = if reader.flag()? { Some(reader.number()?) } else { None };
        // Of its own: the snapshot's bytes need not stay for it.
        let content = if reader.flag()? { Some(Bytes::copy_from_slice(&reader.bytes()?)) } else { None };
        service.nodes.insert(path, Node { instance, content_generation, content, ephemeral });
    }
    for _ in 0..reader.number()? {
        let path = text(&reader.bytes()?)?;
        let (generation, mode) = (reader.number()?, read_mode(reader)?);
        let (free_from, delay) = (Time(reader.number()?), Duration::from_nanos(reader.number()?));
        let holders = (0..reader.number()?).map(|_| reader.number()).collect::<Read<_>>()?;
        let waiters = (0..reader.number()?).map(|_| Ok((reader.number()?, read_mode(reader)?))).collect::<Read<_>>()?;
        service.locks.insert(path, Lock { generation, mode, holders, waiters, free_from, delay });
    }
    for _ in 0..reader.number()? {
        let (id, listener, lease) = (reader.number()?, reader.number()?, Duration::from_nanos(reader.number()?));
        let (ends, planted) = (Time(reader.number()?), reader.small("set of bugs")?);
        let mut paths = || (0..reader.number()?).map(|_| text(&reader.bytes()?)).collect::<Read<_>>();
        let (locks, files) = (paths()?, paths()?);
        service.sessions.insert(id, Session { listener, lease, ends, planted, locks, files });
    }
    reader.finish("snapshot").map(|()| service)
}

fn put_option(buffer: &mut Vec<u8>, number: Option<u64>) {
    buffer.push(u8::from(number.is_some()));
    number.iter().for_each(|number| put(buffer, &[*number]));
}

fn is_shared(mode: Mode) -> u64 {
    u64::from(mode == Mode::Shared)
}

fn read_mode(reader: &mut Reader<'_>) -> Read<Mode> {
    Ok(if reader.flag()? { Mode::Shared } else { Mode::Exclusive })
}
