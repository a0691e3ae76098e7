//! Carries many byte streams over one connection. Both ends have a socket for each stream.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read as _, Write as _};
use std::os::fd::OwnedFd;
use std::sync::mpsc::{self, Receiver, Sender};
use std::sync::{Arc, Mutex};

use base::thread::lock;

const ID_BYTES: usize = size_of::<u64>();
const MAX_CHUNK_BYTES: usize = 64 << 10;

/// The streams of one end, each with the queue of what has arrived for it. A queue has no limit, so
/// that a stream to a paused pod holds up no other.
#[derive(Default)]
pub(super) struct StreamTable(Mutex<BTreeMap<u64, Sender<Vec<u8>>>>);

/// A stream whose data is queued until it gets its socket.
pub(super) struct PendingStream {
    id: u64,
    queue: Receiver<Vec<u8>>,
}

impl StreamTable {
    /// Begins to queue the data of a stream.
    pub fn add(&self, id: u64) -> PendingStream {
        let (sender, queue) = mpsc::channel();
        lock(&self.0).insert(id, sender);
        PendingStream { id, queue }
    }

    pub fn remove(&self, id: u64) {
        lock(&self.0).remove(&id);
    }

    /// Ends every stream.
    pub fn clear(&self) {
        lock(&self.0).clear();
    }

    /// Takes the payload of a message from the other end.
    pub fn deliver(&self, payload: &[u8]) {
        let Some((id, data)) = payload.split_first_chunk() else { return };
        let id = u64::from_le_bytes(*id);
        let is_queued = !data.is_empty() && lock(&self.0).get(&id).is_some_and(|queue| queue.send(data.into()).is_ok());
        if !is_queued {
            self.remove(id);
        }
    }
}

impl PendingStream {
    /// Copies between the socket and the other end, on two threads. `send` sends the payload of a message.
    pub fn connect(self, socket: impl Into<OwnedFd>, send: impl Fn(&[u8]) -> io::Result<()> + Send + 'static) {
        let reader = Arc::new(File::from(socket.into()));
        let writer = Arc::clone(&reader);
        base::thread::spawn(move || {
            // If the socket's peer is gone, the other thread notices that too.
            let _ = self.queue.iter().try_for_each(|data| (&*writer).write_all(&data));
            let _ = rustix::net::shutdown(&*writer, rustix::net::Shutdown::Write);
        });
        base::thread::spawn(move || {
            let mut payload = vec![0; ID_BYTES + MAX_CHUNK_BYTES];
            payload[..ID_BYTES].copy_from_slice(&self.id.to_le_bytes());
            loop {
                let length = (&*reader).read(&mut payload[ID_BYTES..]).unwrap_or(0);
                if send(&payload[..ID_BYTES + length]).is_err() || length == 0 {
                    return;
                }
            }
        });
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::net::UnixStream;

    use super::*;

    #[test]
    fn each_direction_carries_its_bytes_and_ends_by_itself() {
        let tables = [(); 2].map(|()| Arc::new(StreamTable::default()));
        let [(mut client, near), (mut server, far)] = [(); 2].map(|()| UnixStream::pair().unwrap());
        let pending = [tables[0].add(7), tables[1].add(7)];
        for ((stream, socket), other) in pending.into_iter().zip([near, far]).zip(tables.iter().rev().cloned()) {
            stream.connect(socket, move |payload| {
                other.deliver(payload);
                Ok(())
            });
        }
        let request = vec![b'a'; 3 * MAX_CHUNK_BYTES];
        client.write_all(&request).unwrap();
        client.shutdown(std::net::Shutdown::Write).unwrap();
        assert_eq!(io::read_to_string(&server).unwrap().as_bytes(), request);
        server.write_all(b"reply").unwrap();
        drop(server);
        assert_eq!(io::read_to_string(client).unwrap(), "reply");
    }
}
