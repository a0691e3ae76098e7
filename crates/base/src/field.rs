//! Describes one plan setting for the generated reference pages.

/// The documentation of one setting: its key, type, default and description.
#[derive(Clone, Copy, Debug)]
pub struct Field {
    /// Its name.
    pub key: &'static str,
    /// What is wanted: `duration`, `rate`, `` `open` or `closed` ``.
    pub kind: &'static str,
    /// What happens when it is not set: the default as TOML, or words such as `required` or `none`.
    pub default: &'static str,
    /// What it does: one sentence.
    pub about: &'static str,
}

/// A setting, as a row: its name, what is wanted, the default, what it does.
pub const fn field(key: &'static str, kind: &'static str, default: &'static str, about: &'static str) -> Field {
    Field { key, kind, default, about }
}
