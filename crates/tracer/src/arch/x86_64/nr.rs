//! The numbers of the system calls that programs make. Handlers take them from here instead of from
//! `libc`, so that a processor that lacks a call, such as `open`, can give it an unused number.

#![expect(non_upper_case_globals, reason = "libc names system calls so")]

pub(crate) use libc::*;

pub(crate) const SYS_io_pgetevents: i64 = 333;
pub(crate) const SYS_futex_wake: i64 = 454;
pub(crate) const SYS_futex_wait: i64 = 455;
pub(crate) const SYS_futex_requeue: i64 = 456;
pub(crate) const SYS_setxattrat: i64 = 463;
pub(crate) const SYS_removexattrat: i64 = 466;
