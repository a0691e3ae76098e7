//! The system calls on files. A handler decodes its call, asks the [`Storage`](super::Storage), and
//! returns what happens to the thread.

mod aio;
mod aio_submit;
mod arguments;
mod attributes;
mod content;
mod extended_attributes;
mod initial_files;
mod listing;
mod mappings;
mod names;
mod open;
mod permissions;
mod splice;
mod stat;
mod syncs;

pub(crate) use self::aio::{announce_aio_event, io_cancel, io_destroy, io_getevents, io_setup};
pub(crate) use self::aio_submit::io_submit;
pub(crate) use self::attributes::{adopt_open_files, chmod, chown, set_times};
pub(crate) use self::content::{fallocate, file_transfer, truncate};
pub(crate) use self::extended_attributes::change_extended_attribute;
pub(crate) use self::initial_files::ContainerFiles;
pub(crate) use self::listing::list_directory;
pub(crate) use self::mappings::{map_shared, msync, unprotect};
pub(crate) use self::names::{create_name, remove_name, rename};
pub(crate) use self::open::{get_file_flags, open_on_disk, open_variant};
pub(crate) use self::permissions::{check_permissions, check_permissions_on_host, read_only_target};
pub(crate) use self::splice::{check_copy_source, copy};
pub(crate) use self::stat::{stat, statfs, statx};
pub(crate) use self::syncs::{fsync, sync, sync_file_range, syncfs};
