//! A string type for HTML and XML that keeps text and markup apart.

use std::borrow::Cow;
use std::fmt::{self, Display, Formatter};
use std::ops::{Add, AddAssign};

/// Formats [`Markup`] from a literal template and positional arguments. Text is escaped, and
/// arguments that are already markup are inserted unchanged. Attribute values must be quoted.
///
/// ```
/// let name = base::draw::markup!("<b>{}</b>", "<'R&D'>\u{1b}\u{202e}");
/// let line = base::draw::markup!("<p data-x=\"{}\">{}</p>", 1.0 / 3.0, name);
/// assert_eq!(line.to_string(), "<p data-x=\"0.33\"><b>&lt;&#39;R&amp;D&#39;&gt;\u{fffd}\u{fffd}</b></p>");
/// ```
///
/// Captured variables would bypass the escaping, so they do not compile:
///
/// ```compile_fail
/// let name = "<script>";
/// base::draw::markup!("<b>{name}</b>");
/// ```
#[macro_export]
macro_rules! markup {
    ($template:literal $(, $value:expr)* $(,)?) => {
        // `format!` captures no variables from a template that another macro has produced.
        $crate::draw::Markup::unescaped(format!(concat!($template) $(, $crate::draw::Escaped(&$value))*))
    };
}

/// A fragment of HTML or XML in which all text is escaped. Fragments are joined with `+` or
/// `collect`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Markup(String);

impl Markup {
    /// Takes a string as markup without escaping it: for stylesheets and scripts of our own.
    pub fn unescaped(markup: impl Into<String>) -> Markup {
        Markup(markup.into())
    }

    /// Whether the fragment has no content.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl Display for Markup {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl AddAssign for Markup {
    fn add_assign(&mut self, other: Markup) {
        self.0.push_str(&other.0);
    }
}

impl Add for Markup {
    type Output = Markup;

    fn add(self, other: Markup) -> Markup {
        Markup(self.0 + &other.0)
    }
}

impl FromIterator<Markup> for Markup {
    fn from_iter<I: IntoIterator<Item = Markup>>(parts: I) -> Markup {
        parts.into_iter().fold(Markup::default(), Markup::add)
    }
}

/// A value that [`markup!`] accepts as an argument.
pub trait ToMarkup {
    /// Writes the value, escaped if it is text.
    fn write(&self, f: &mut Formatter<'_>) -> fmt::Result;
}

impl ToMarkup for str {
    fn write(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let mut escaped = String::with_capacity(self.len());
        crate::escape::xml(&mut escaped, self);
        f.write_str(&escaped)
    }
}

impl ToMarkup for String {
    fn write(&self, f: &mut Formatter<'_>) -> fmt::Result {
        self.as_str().write(f)
    }
}

impl ToMarkup for Cow<'_, str> {
    fn write(&self, f: &mut Formatter<'_>) -> fmt::Result {
        self.as_ref().write(f)
    }
}

/// At most two decimals, which is enough for coordinates, unless the template sets a precision.
impl ToMarkup for f64 {
    fn write(&self, f: &mut Formatter<'_>) -> fmt::Result {
        if f.precision().is_some() { self.fmt(f) } else { ((self * 100.0).round() / 100.0).fmt(f) }
    }
}

/// `None` writes nothing.
impl<T: ToMarkup> ToMarkup for Option<T> {
    fn write(&self, f: &mut Formatter<'_>) -> fmt::Result {
        self.as_ref().map_or(Ok(()), |value| value.write(f))
    }
}

impl<T: ToMarkup + ?Sized> ToMarkup for &T {
    fn write(&self, f: &mut Formatter<'_>) -> fmt::Result {
        (**self).write(f)
    }
}

macro_rules! needs_no_escaping {
    ($($type:ty),*) => {$(
        impl ToMarkup for $type {
            fn write(&self, f: &mut Formatter<'_>) -> fmt::Result {
                self.fmt(f)
            }
        }
    )*};
}

needs_no_escaping!(Markup, u8, u32, u64, usize);

/// An argument of [`markup!`].
#[doc(hidden)]
pub struct Escaped<'a>(pub &'a dyn ToMarkup);

impl Display for Escaped<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        self.0.write(f)
    }
}
