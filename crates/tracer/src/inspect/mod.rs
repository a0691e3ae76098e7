pub(crate) mod call_log;
pub(crate) mod checkpoints;
pub(crate) mod core_file;
pub(crate) mod functions;
pub(crate) mod observer;
pub(crate) mod output;
pub(crate) mod stacks;
pub(crate) mod symbols;
