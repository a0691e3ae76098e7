//! The released names of items that have been renamed.

pub(crate) mod level {
    pub use crate::level::tool_name as of_tools;
}
