//! The structures that the tracer exchanges with programs and with the kernel. They are `libc`'s,
//! unless those have pointers or hidden padding.

/// A type that can be copied to and from bytes.
///
/// # Safety
/// Every bit pattern is a value, and there is no padding. Padding would also put bytes into a
/// program that differ between runs.
pub(crate) unsafe trait Plain: Copy {
    fn zeroed() -> Self {
        // SAFETY: every bit pattern is a value.
        unsafe { std::mem::zeroed() }
    }

    /// The value at the start of `bytes`, if there are enough.
    fn from_prefix(bytes: &[u8]) -> Option<Self> {
        let mut value = Self::zeroed();
        value.as_bytes_mut().copy_from_slice(bytes.get(..size_of::<Self>())?);
        Some(value)
    }

    fn as_bytes(&self) -> &[u8] {
        bytes_of(std::slice::from_ref(self))
    }

    fn as_bytes_mut(&mut self) -> &mut [u8] {
        bytes_of_mut(std::slice::from_mut(self))
    }
}

pub(super) fn bytes_of<T: Plain>(values: &[T]) -> &[u8] {
    // SAFETY: without padding, all bytes are initialised.
    unsafe { std::slice::from_raw_parts(values.as_ptr().cast(), size_of_val(values)) }
}

pub(super) fn bytes_of_mut<T: Plain>(values: &mut [T]) -> &mut [u8] {
    // SAFETY: all bytes are initialised, and any may be written.
    unsafe { std::slice::from_raw_parts_mut(values.as_mut_ptr().cast(), size_of_val(values)) }
}

macro_rules! plain {
    ($($name:ty),*) => {$(
        // SAFETY: integers, with no gap between or after them.
        unsafe impl Plain for $name {}
    )*};
}

plain!(u8, u16, u32, u64, i16, i32, i64);
plain!(libc::timespec, libc::timeval, libc::itimerspec, libc::itimerval, libc::tms, libc::rusage);
plain!(libc::pollfd, libc::ucred, libc::Elf64_Ehdr, libc::Elf64_Phdr);
plain!(IoVec, MessageHeader, CapabilityHeader, CapabilityData, AioRequest, OpenHow);

// SAFETY: an array has no gaps between its elements.
unsafe impl<T: Plain, const N: usize> Plain for [T; N] {}

/// `struct iovec`: a buffer of a program.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[repr(C)]
pub(crate) struct IoVec {
    pub address: u64,
    pub length: u64,
}

/// `struct msghdr`.
#[derive(Clone, Copy)]
#[repr(C)]
pub(crate) struct MessageHeader {
    pub name: u64,
    pub name_length: u32,
    _after_name: u32,
    pub iovecs: u64,
    pub iovec_count: u64,
    pub control: u64,
    pub control_length: u64,
    pub flags: i32,
    _after_flags: u32,
}

const _: () = assert!(size_of::<MessageHeader>() == size_of::<libc::msghdr>());

/// `struct open_how`, see openat2(2).
#[derive(Clone, Copy)]
#[repr(C)]
pub(crate) struct OpenHow {
    pub flags: u64,
    pub mode: u64,
    pub resolve: u64,
}

/// `struct __user_cap_header_struct`, see capget(2).
#[derive(Clone, Copy)]
#[repr(C)]
pub(crate) struct CapabilityHeader {
    pub version: u32,
    pub pid: i32,
}

impl CapabilityHeader {
    pub const VERSION_3: u32 = 0x2008_0522;
}

/// `struct __user_cap_data_struct`: 32 bits of each set. The calls take two, the lower bits first.
#[derive(Clone, Copy)]
#[repr(C)]
pub(crate) struct CapabilityData {
    pub effective: u32,
    pub permitted: u32,
    pub inheritable: u32,
}

/// `struct iocb`: a request of native AIO, see io_submit(2).
#[derive(Clone, Copy)]
#[repr(C)]
pub(crate) struct AioRequest {
    pub data: u64,
    pub key: u32,
    pub rw_flags: i32,
    pub opcode: u16,
    pub priority: i16,
    pub fd: u32,
    pub buffer: u64,
    pub length: u64,
    pub offset: i64,
    pub reserved: u64,
    pub flags: u32,
    pub eventfd: u32,
}

impl AioRequest {
    pub const PWRITE: u16 = 1;
    pub const PWRITEV: u16 = 8;
}
