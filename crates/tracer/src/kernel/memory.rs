//! Reads and writes the memory of a traced thread.

use std::ffi::c_void;

use rustix::io::Errno;

use super::structures::{Plain, bytes_of, bytes_of_mut};
use crate::ids::Tid;

/// A string may end just before an unmapped page, so it is read in aligned blocks of this size.
const TEXT_BLOCK_BYTES: usize = 256;

/// A thread's address space. An access fails with `EFAULT` unless the whole range allows it.
#[derive(Clone, Copy)]
pub(crate) struct Memory(Tid);

impl Memory {
    pub fn of(tid: Tid) -> Memory {
        Memory(tid)
    }

    pub fn read<T: Plain>(self, address: u64) -> Result<T, Errno> {
        let mut value = T::zeroed();
        self.read_into(address, value.as_bytes_mut())?;
        Ok(value)
    }

    pub fn read_array<T: Plain>(self, address: u64, count: usize) -> Result<Vec<T>, Errno> {
        let mut values = vec![T::zeroed(); count];
        self.read_into(address, bytes_of_mut(&mut values))?;
        Ok(values)
    }

    pub fn read_bytes(self, address: u64, length: usize) -> Result<Vec<u8>, Errno> {
        self.read_array(address, length)
    }

    /// Reads a null-terminated string of at most `PATH_MAX` bytes, without the terminator.
    pub fn read_text(self, address: u64) -> Result<Vec<u8>, Errno> {
        let mut text = Vec::new();
        while text.len() < libc::PATH_MAX as usize {
            let at = address + text.len() as u64;
            let mut block = self.read_bytes(at, TEXT_BLOCK_BYTES - at as usize % TEXT_BLOCK_BYTES)?;
            if let Some(end) = block.iter().position(|byte| *byte == 0) {
                text.extend_from_slice(&block[..end]);
                return Ok(text);
            }
            text.append(&mut block);
        }
        Err(Errno::NAMETOOLONG)
    }

    pub fn read_into(self, address: u64, bytes: &mut [u8]) -> Result<(), Errno> {
        if bytes.is_empty() {
            return Ok(());
        }
        let local = libc::iovec { iov_base: bytes.as_mut_ptr().cast(), iov_len: bytes.len() };
        let remote = libc::iovec { iov_base: address as *mut c_void, iov_len: bytes.len() };
        // SAFETY: `local` is a slice that lives on and may be written to; the other address is only
        // looked up in the other process.
        let copied = unsafe { libc::process_vm_readv(self.0.into(), &raw const local, 1, &raw const remote, 1, 0) };
        if copied == bytes.len() as isize { Ok(()) } else { Err(Errno::FAULT) }
    }

    pub fn write<T: Plain>(self, address: u64, value: &T) -> Result<(), Errno> {
        self.write_bytes(address, value.as_bytes())
    }

    /// Writes an output argument that may be null.
    pub fn write_optional<T: Plain>(self, address: u64, value: &T) -> Result<(), Errno> {
        if address == 0 { Ok(()) } else { self.write(address, value) }
    }

    pub fn write_array<T: Plain>(self, address: u64, values: &[T]) -> Result<(), Errno> {
        self.write_bytes(address, bytes_of(values))
    }

    pub fn write_bytes(self, address: u64, bytes: &[u8]) -> Result<(), Errno> {
        let local = libc::iovec { iov_base: bytes.as_ptr().cast_mut().cast(), iov_len: bytes.len() };
        let remote = libc::iovec { iov_base: address as *mut c_void, iov_len: bytes.len() };
        // SAFETY: `local` is only read; the other address is only looked up in the other process.
        let copied = unsafe { libc::process_vm_writev(self.0.into(), &raw const local, 1, &raw const remote, 1, 0) };
        if copied == bytes.len() as isize { Ok(()) } else { Err(Errno::FAULT) }
    }
}
