//! The system calls that `libc` does not name yet. New calls have one number on all processors.

#![expect(non_upper_case_globals, reason = "libc names system calls so")]

pub(crate) const SYS_futex_wake: i64 = 454;
pub(crate) const SYS_futex_wait: i64 = 455;
pub(crate) const SYS_futex_requeue: i64 = 456;
pub(crate) const SYS_setxattrat: i64 = 463;
pub(crate) const SYS_removexattrat: i64 = 466;
