//! The name of one part of a state, such as an object, a page, or the new rows of a table.

use std::fmt;

use serde::{Deserialize, Serialize};

/// It is stored as its text, like `new orders`.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(from = "String", into = "String")]
pub(crate) struct View {
    pub kind: ViewKind,
    /// A resource, an endpoint, a step, a table, or a pattern of keys.
    pub subject: String,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum ViewKind {
    /// What a read returns.
    #[default]
    Read,
    /// The entry of an object in its list.
    Listed,
    /// The objects or rows that the requests have created.
    New,
    NewListed,
    Changed,
    Deleted,
    /// The rows of a trial's fresh objects.
    OwnRows,
    /// The keys of Redis that were set or deleted.
    Keys,
}

/// A prefix comes before those that begin it.
const PREFIXES: [(ViewKind, &str); 8] = [
    (ViewKind::NewListed, "new listed "),
    (ViewKind::New, "new "),
    (ViewKind::Listed, "listed "),
    (ViewKind::Changed, "changed "),
    (ViewKind::Deleted, "deleted "),
    (ViewKind::OwnRows, "row of "),
    (ViewKind::Keys, "keys "),
    (ViewKind::Read, ""),
];

impl ViewKind {
    /// Those that show the objects of a resource.
    pub const OF_OBJECTS: [ViewKind; 4] = [ViewKind::Read, ViewKind::New, ViewKind::Listed, ViewKind::NewListed];

    pub fn of(self, subject: &str) -> View {
        View { kind: self, subject: subject.into() }
    }

    /// With its space.
    pub fn prefix(self) -> &'static str {
        PREFIXES.iter().find(|(kind, _)| *kind == self).map_or("", |(_, prefix)| prefix)
    }
}

impl View {
    /// The same for the objects that the requests have created.
    pub fn of_results(&self) -> View {
        if self.kind == ViewKind::Listed { ViewKind::NewListed } else { ViewKind::New }.of(&self.subject)
    }

    /// The view and the field of a mask like `new orders: number`.
    pub fn of_mask(mask: &str) -> Option<(View, &str)> {
        mask.split_once(": ").map(|(view, field)| (view.into(), field))
    }
}

impl fmt::Display for View {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}", self.kind.prefix(), self.subject)
    }
}

impl From<&str> for View {
    fn from(text: &str) -> View {
        let mut views = PREFIXES.iter().filter_map(|(kind, prefix)| Some(kind.of(text.strip_prefix(prefix)?)));
        views.next().expect("the last prefix is empty")
    }
}

impl From<String> for View {
    fn from(text: String) -> View {
        text.as_str().into()
    }
}

impl From<View> for String {
    fn from(view: View) -> String {
        view.to_string()
    }
}
