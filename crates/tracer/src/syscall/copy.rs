//! Decodes the calls that copy from one descriptor to another.

use super::Syscall;
use crate::arch::{Request, nr};

/// The arguments of `sendfile`, `splice` or `copy_file_range`.
pub(crate) struct CopyArguments {
    pub source: CopyEnd,
    pub target: CopyEnd,
    request: Request,
    length_position: usize,
}

#[derive(Clone, Copy)]
pub(crate) struct CopyEnd {
    pub fd: u64,
    /// The address of the offset, or 0 for that of the descriptor.
    pub offset_at: u64,
}

impl CopyArguments {
    pub fn decode(call: &Syscall) -> CopyArguments {
        let [first, second, third, fourth, ..] = call.args;
        let end = |fd, offset_at| CopyEnd { fd, offset_at };
        let request = call.request();
        match call.number {
            nr::SYS_sendfile => {
                CopyArguments { source: end(second, third), target: end(first, 0), request, length_position: 3 }
            }
            _ => CopyArguments { source: end(first, second), target: end(third, fourth), request, length_position: 4 },
        }
    }

    pub fn length(&self) -> u64 {
        self.request.args[self.length_position]
    }

    /// The same call with another length.
    pub fn with_length(&self, length: u64) -> Request {
        self.request.with_argument(self.length_position, length)
    }
}
