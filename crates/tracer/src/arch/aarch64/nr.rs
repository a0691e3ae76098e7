//! The numbers of the system calls that programs make.
//!
//! ARM64 lacks the calls that have a more general successor, such as `open` and `poll`. They get
//! numbers that Linux leaves unused, so that handlers can name them on every processor.

#![expect(non_upper_case_globals, reason = "libc names system calls so")]

pub(crate) use libc::*;

pub(crate) use crate::arch::recent_calls::*;

pub(crate) const SYS_renameat: i64 = 38;
pub(crate) const SYS_sync_file_range: i64 = 84;
pub(crate) const SYS_getrlimit: i64 = 163;
pub(crate) const SYS_setrlimit: i64 = 164;
pub(crate) const SYS_io_pgetevents: i64 = 292;
pub(crate) const SYS_fchmodat2: i64 = 452;

pub(crate) const SYS_access: i64 = 300;
pub(crate) const SYS_alarm: i64 = 301;
pub(crate) const SYS_chmod: i64 = 302;
pub(crate) const SYS_chown: i64 = 303;
pub(crate) const SYS_creat: i64 = 304;
pub(crate) const SYS_epoll_wait: i64 = 305;
pub(crate) const SYS_futimesat: i64 = 306;
pub(crate) const SYS_lchown: i64 = 307;
pub(crate) const SYS_link: i64 = 308;
pub(crate) const SYS_lstat: i64 = 309;
pub(crate) const SYS_mkdir: i64 = 310;
pub(crate) const SYS_mknod: i64 = 311;
pub(crate) const SYS_open: i64 = 312;
pub(crate) const SYS_pause: i64 = 313;
pub(crate) const SYS_poll: i64 = 314;
pub(crate) const SYS_rename: i64 = 315;
pub(crate) const SYS_rmdir: i64 = 316;
pub(crate) const SYS_select: i64 = 317;
pub(crate) const SYS_signalfd: i64 = 318;
pub(crate) const SYS_stat: i64 = 319;
pub(crate) const SYS_symlink: i64 = 320;
pub(crate) const SYS_time: i64 = 321;
pub(crate) const SYS_unlink: i64 = 322;
pub(crate) const SYS_utime: i64 = 323;
pub(crate) const SYS_utimes: i64 = 324;

/// Whether this processor has a call that is named here.
pub(crate) fn exists(number: i64) -> bool {
    !(SYS_access..=SYS_utimes).contains(&number)
}
