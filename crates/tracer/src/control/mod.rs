pub(crate) mod exec;
pub(crate) mod lifecycle;
pub(crate) mod signals;
