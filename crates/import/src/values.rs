//! Decides what the values in a recording are: tokens, ids, uploaded files, or values that a user has typed.
//!
//! `assize import`, `capacity --har` and `explore --har` all decide by this module, and `tests.rs` has its table of
//! examples. Each function takes time in proportion to its input, and none looks for values inside a file.
//!
//! - `shape`: what a value looks like. `names`: what the name of its field says.
//! - `parts`: the values inside a URL or a longer text, each with the [`ValueContext`] in which it stands.
//! - `typed`: which values a user has made up, and where a later request means such a value.
//! - `mask`: made-up words in place of the random ones of an outgoing call.

mod mask;
mod names;
mod parts;
mod shape;
#[cfg(test)]
mod tests;
mod typed;

pub use mask::{maskable_words, masked, masked_word, of_same_form, replace_random_words};
pub(crate) use names::kind_of;
pub use names::{may_have_values, names_account, names_choice, names_person, noun};
pub use parts::{
    MAX_NESTING, PartEncoding, ValueContext, ValuePart, bare_path, base64_decoded, is_separator, parts, path_shape,
    percent_decoded, query_parts, url_parts, without_origin,
};
pub(crate) use shape::{file_contents, is_code, is_redacted, is_route, outside_files};
pub use shape::{is_date, is_email, is_file_content, is_token, is_uuid, is_variable, may_be_token};
pub use typed::{Reference, TypedValue, WordOrigins, is_account, words};
