pub(crate) mod container;
pub(crate) mod filter;
pub(crate) mod mount_calls;
pub(crate) mod mounts;
pub(crate) mod plan;
