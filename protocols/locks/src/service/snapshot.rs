//! Encodes and decodes the lock service's whole state for Raft snapshots.

use base::{Bytes, Time};
use proto::DecodeError;
use proto::codec::{Codec, Reader, put, put_bytes};

use super::{Lock, LockService, Node, Session};
use crate::command::{Mode, nanos};

type Read<T> = Result<T, DecodeError>;

pub(super) fn write(service: &LockService) -> Bytes {
    let LockService { time, instances, generations, nodes, locks, sessions, events: _ } = service;
    let mut buffer = Vec::new();
    put(&mut buffer, &[time.0, *instances, *generations]);
    put(&mut buffer, &[nodes.len() as u64]);
    for (path, Node { instance, content_generation, content, ephemeral }) in nodes.iter() {
        put_bytes(&mut buffer, path.as_bytes());
        put(&mut buffer, &[*instance, *content_generation]);
        ephemeral.write_to(&mut buffer);
        content.write_to(&mut buffer);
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
        let path: String = reader.read()?;
        let instance = reader.number()?;
        let content_generation = reader.number()?;
        let ephemeral = reader.read()?;
        // Copied, so that the snapshot's buffer can be freed.
        let content = if reader.flag()? { Some(Bytes::copy_from_slice(&reader.bytes()?)) } else { None };
        service.nodes.insert(path, Node { instance, content_generation, content, ephemeral });
    }
    for _ in 0..reader.number()? {
        let path: String = reader.read()?;
        let generation = reader.number()?;
        let mode = reader.read()?;
        let free_from = reader.read()?;
        let delay = reader.read()?;
        let holders = (0..reader.number()?).map(|_| reader.number()).collect::<Read<_>>()?;
        let waiters = (0..reader.number()?).map(|_| reader.read()).collect::<Read<_>>()?;
        service.locks.insert(path, Lock { generation, mode, holders, waiters, free_from, delay });
    }
    for _ in 0..reader.number()? {
        let id = reader.number()?;
        let listener = reader.number()?;
        let lease = reader.read()?;
        let ends = Time(reader.number()?);
        let planted = reader.small("set of bugs")?;
        let mut paths = || (0..reader.number()?).map(|_| reader.read::<String>()).collect::<Read<_>>();
        let locks = paths()?;
        let files = paths()?;
        service.sessions.insert(id, Session { listener, lease, ends, planted, locks, files });
    }
    reader.finish("snapshot").map(|()| service)
}

fn is_shared(mode: Mode) -> u64 {
    u64::from(mode == Mode::Shared)
}
