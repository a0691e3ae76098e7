//! [`named_enum!`](crate::named_enum): declares an enum together with the names of its variants.

/// Declares an enum without fields, and its method `name`. A last line lists what else it gets:
///
/// | | |
/// | --- | --- |
/// | `all`, `all_array` | `ALL`: the variants in order, as a slice or an array |
/// | `names` | `NAMES`: the names with their variants |
/// | `find` | `find`: the variant of a name |
/// | `display` | `Display`, which writes the name |
///
/// ```
/// base::named_enum! {
///     /// A Raft role.
///     #[derive(Clone, Copy, Debug, PartialEq)]
///     pub enum Role {
///         /// It votes.
///         Follower => "follower",
///         /// It replicates.
///         Leader => "leader",
///     }
///     with all, find, display
/// }
/// assert_eq!((Role::ALL[1].to_string(), Role::find("follower")), ("leader".into(), Some(Role::Follower)));
/// ```
#[macro_export]
macro_rules! named_enum {
    (
        $(#[$attribute:meta])*
        pub enum $name:ident { $($(#[$inner:meta])* $variant:ident $(= $code:literal)? => $text:literal,)+ }
        $(with $($extra:ident),+)?
    ) => {
        $(#[$attribute])*
        pub enum $name { $($(#[$inner])* $variant $(= $code)?,)+ }

        impl $name {
            /// Its name in text: plans, files, reports and the command line.
            pub fn name(self) -> &'static str {
                match self { $($name::$variant => $text,)+ }
            }
        }

        $crate::named_enum!(@each $name [$($variant $text)+] $($($extra)+)?);
    };
    (@each $name:ident $variants:tt $($extra:ident)*) => { $($crate::named_enum!(@$extra $name $variants);)* };
    (@all $name:ident [$($variant:ident $text:literal)+]) => {
        impl $name {
            /// Every variant, in order.
            pub const ALL: &[$name] = &[$($name::$variant,)+];
        }
    };
    (@all_array $name:ident [$($variant:ident $text:literal)+]) => {
        impl $name {
            /// Every variant, in order.
            pub const ALL: [$name; [$($text,)+].len()] = [$($name::$variant,)+];
        }
    };
    (@names $name:ident [$($variant:ident $text:literal)+]) => {
        impl $name {
            /// Every variant, with its name.
            pub const NAMES: &[(&str, $name)] = &[$(($text, $name::$variant),)+];
        }
    };
    (@find $name:ident $variants:tt) => {
        impl $name {
            /// The variant of this name.
            pub fn find(name: &str) -> Option<$name> {
                Self::ALL.iter().copied().find(|variant| variant.name() == name)
            }
        }
    };
    (@display $name:ident $variants:tt) => {
        impl ::std::fmt::Display for $name {
            fn fmt(&self, f: &mut ::std::fmt::Formatter<'_>) -> ::std::fmt::Result {
                f.write_str(self.name())
            }
        }
    };
}
