//! The numbers of the system calls that programs make. Handlers take them from here instead of from
//! `libc`, so that a processor that lacks a call, such as `open`, can give it an unused number.

#![expect(non_upper_case_globals, reason = "libc names system calls so")]

pub(crate) use libc::*;

pub(crate) use crate::arch::recent_calls::*;

pub(crate) const SYS_io_pgetevents: i64 = 333;

/// Whether this processor has a call that is named here.
pub(crate) fn exists(_number: i64) -> bool {
    true
}
