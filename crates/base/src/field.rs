//! Describes one plan setting for the generated reference pages.

/// The documentation of one setting: its key, type, default and description.
#[derive(Clone, Copy, Debug)]
pub struct Field {
    /// Its name.
    pub key: &'static str,
    /// The expected type: `duration`, `rate`, `` `open` or `closed` ``.
    pub kind: &'static str,
    /// The default as TOML, or a word such as `required` or `none`.
    pub default: &'static str,
    /// A description in one sentence.
    pub about: &'static str,
}

/// Builds a [`Field`] from its key, type, default and description.
pub const fn field(key: &'static str, kind: &'static str, default: &'static str, about: &'static str) -> Field {
    Field { key, kind, default, about }
}
