//! Decodes the messages of the calls that send.

use std::mem::offset_of;

use libc::mmsghdr;
use rustix::io::Errno;

use super::arguments::read_address;
use crate::arch::nr;
use crate::kernel::{IoVec, Memory, MessageHeader};
use crate::network::address::RawAddress;
use crate::syscall::{Syscall, buffers, read_iovecs, total_length};

/// One message of a send call. Only `sendmmsg` has several.
pub(crate) struct Message {
    memory: Memory,
    pub address: RawAddress,
    buffers: Vec<IoVec>,
    /// Where `sendmmsg` reports the bytes that were sent.
    length_at: Option<u64>,
}

impl Message {
    /// `None` if there are fewer messages, or if the call is not valid on a socket.
    pub fn read(call: &Syscall, position: u64) -> Option<Message> {
        let memory = call.memory();
        let [_, header, _, _, name, name_length] = call.args;
        let address = match call.number {
            nr::SYS_sendmmsg => return Message::from_batch(call, position),
            _ if position > 0 => return None,
            nr::SYS_sendmsg => return Message::from_header(memory, header),
            nr::SYS_sendto => read_address(memory, name, name_length as u32),
            nr::SYS_write | nr::SYS_writev | nr::SYS_pwritev2 => RawAddress::default(),
            _ => return None,
        };
        Some(Message { memory, address, buffers: buffers(call), length_at: None })
    }

    fn from_batch(call: &Syscall, position: u64) -> Option<Message> {
        let [_, batch, count, ..] = call.args;
        let count = (count as u32).min(libc::UIO_MAXIOV as u32);
        if position >= u64::from(count) {
            return None;
        }
        let entry = batch.wrapping_add(position * size_of::<mmsghdr>() as u64);
        let length_at = entry.wrapping_add(offset_of!(mmsghdr, msg_len) as u64);
        Some(Message { length_at: Some(length_at), ..Message::from_header(call.memory(), entry)? })
    }

    fn from_header(memory: Memory, at: u64) -> Option<Message> {
        let header: MessageHeader = memory.read(at).ok()?;
        let address = read_address(memory, header.name, header.name_length);
        let buffers = read_iovecs(memory, header.iovecs, header.iovec_count);
        Some(Message { memory, address, buffers, length_at: None })
    }

    pub fn length(&self) -> usize {
        total_length(&self.buffers) as usize
    }

    /// Copies a part of it out of the program's memory.
    pub fn bytes(&self, mut skip: usize, length: usize) -> Result<Vec<u8>, Errno> {
        let mut bytes = vec![0; length];
        let mut filled = 0;
        for buffer in &self.buffers {
            let skipped = skip.min(buffer.length as usize);
            let taken = (buffer.length as usize - skipped).min(length - filled);
            self.memory.read_into(buffer.address.wrapping_add(skipped as u64), &mut bytes[filled..][..taken])?;
            skip -= skipped;
            filled += taken;
        }
        debug_assert_eq!(filled, length, "the part lies within the message");
        Ok(bytes)
    }

    /// Records how much of it was sent, and returns the result of a call that sent only this.
    pub fn report(&self, sent: usize) -> i64 {
        let Some(at) = self.length_at else { return sent as i64 };
        // `sendmmsg` counts messages.
        i64::from(self.memory.write(at, &(sent as u32)).is_ok())
    }
}
