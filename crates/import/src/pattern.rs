//! Compiles a fixed pattern once. That can take a millisecond, which is too long for each request of a file.

/// The `&'static Regex` of a pattern that is the same at each call.
macro_rules! pattern {
    ($text:expr) => {{
        static COMPILED: std::sync::LazyLock<regex::Regex> =
            std::sync::LazyLock::new(|| regex::Regex::new($text).expect("a valid pattern"));
        &*COMPILED
    }};
}

pub(crate) use pattern;
