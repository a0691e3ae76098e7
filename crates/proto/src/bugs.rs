//! Planted bugs: deliberate mistakes that a setting switches on in a reference protocol, to show
//! that the checkers find them.

/// The description of a bug that can be planted in a reference protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Bug {
    /// The switch: `stale-read`.
    pub name: &'static str,
    /// What the code does wrong, in one sentence.
    pub about: &'static str,
    /// The real-world source: an issue, a paper or an analysis.
    pub source: &'static str,
    /// The oracle, checker or objective that must catch it; the workload (`total-queue`), if no
    /// history of registers shows it.
    pub caught_by: &'static str,
}

/// Defines a protocol's registry of planted bugs: `enum PlantedBug`, with one variant each, and
/// `const BUGS: &[Bug]`.
///
/// ```
/// proto::bugs! {
///     "echo";
///     Silent = "silent", "progress", "somebody's echo, issue 1", "the server answers nothing";
/// }
/// assert_eq!(PlantedBug::parse("silent"), Ok(Some(PlantedBug::Silent)));
/// assert_eq!(PlantedBug::parse("none"), Ok(None));
/// assert_eq!(PlantedBug::Silent.about(), &BUGS[0]);
/// ```
#[macro_export]
macro_rules! bugs {
    ($protocol:literal; $($variant:ident = $name:literal, $caught_by:expr, $source:literal, $about:literal;)+) => {
        /// A planted bug.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum PlantedBug { $(#[doc = $about] $variant,)+ }

        impl PlantedBug {
            /// Every bug, in the order of [`BUGS`].
            pub const ALL: &[PlantedBug] = &[$(PlantedBug::$variant,)+];

            /// The bug that a setting names; empty and `none` name none.
            ///
            /// # Errors
            ///
            /// If there is no such bug. The message lists the known ones.
            pub fn parse(text: &str) -> Result<Option<PlantedBug>, String> {
                match text {
                    "" | "none" => Ok(None),
                    $($name => Ok(Some(PlantedBug::$variant)),)+
                    _ => Err(format!(
                        "`{text}` is not a bug of {}; known: {}",
                        $protocol,
                        BUGS.iter().map(|bug| bug.name).collect::<Vec<_>>().join(", "),
                    )),
                }
            }

            /// Its entry in the registry.
            pub fn about(self) -> &'static $crate::Bug {
                &BUGS[self as usize]
            }
        }

        /// The registry of planted bugs: `bug = NAME`.
        pub const BUGS: &[$crate::Bug] = &[
            $($crate::Bug { name: $name, about: $about, source: $source, caught_by: $caught_by },)+
        ];
    };
}

#[cfg(test)]
mod tests {
    crate::bugs! {
        "echo";
        Silent = "silent", "progress", "issue 1", "the server answers nothing";
        Twice = "twice", "integrity", "issue 2", "the server answers twice";
    }

    #[test]
    fn every_bug_is_found_by_its_name_and_a_wrong_name_names_the_right_ones() {
        for (bug, planted) in BUGS.iter().zip(PlantedBug::ALL) {
            assert_eq!(PlantedBug::parse(bug.name), Ok(Some(*planted)));
            assert_eq!(planted.about(), bug);
        }
        assert_eq!([PlantedBug::parse(""), PlantedBug::parse("none")], [Ok(None), Ok(None)]);
        let wrong = PlantedBug::parse("typo").unwrap_err();
        assert_eq!(wrong, "`typo` is not a bug of echo; known: silent, twice");
    }
}
