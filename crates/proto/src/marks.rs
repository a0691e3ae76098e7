//! Coverage marks: named rare code paths of a protocol, so that a seed search can report which ones
//! it never reached.

/// Defines a protocol's registry of rare code paths: `enum Mark`, with one variant each, and `const
/// MARKS: &[&str]` with their names. At most 64 are allowed.
///
/// An actor calls [`Out::mark`](crate::Out::mark) when it takes such a path. A seed search lists
/// the paths that no run took, which it has therefore not tested.
///
/// ```
/// proto::marks! {
///     Empty = "an echo of nothing";
///     Late = "an echo after the client has gone";
/// }
/// assert_eq!(MARKS[usize::from(u8::from(Mark::Late))], "an echo after the client has gone");
/// ```
#[macro_export]
macro_rules! marks {
    ($($variant:ident = $name:literal;)+) => {
        /// A rare path.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Mark { $(#[doc = $name] $variant,)+ }

        impl From<Mark> for u8 {
            fn from(mark: Mark) -> u8 {
                mark as u8
            }
        }

        /// The names of the rare paths, by number.
        pub const MARKS: &[&str] = &[$($name,)+];

        const _: () = assert!(MARKS.len() <= 64, "a set of marks is one word");
    };
}
