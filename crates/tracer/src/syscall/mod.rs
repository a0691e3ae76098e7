pub(crate) mod execution;
pub(crate) mod transfer;
pub(crate) mod waiting;
