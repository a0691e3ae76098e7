//! Why a suite cannot be run. A case that fails is a result, not an error.

use std::fmt;

/// Why a suite cannot be run or evaluated.
#[derive(Debug)]
pub enum SuiteError {
    /// The suite or a plan has mistakes at these places.
    Plan(plan::Diagnostics),
    /// The suite, a plan or a patch is invalid in another way.
    BadData(String),
    /// A file does not exist.
    NotFound(String),
    /// The options select nothing, or do not fit the suite.
    Usage(String),
    /// A file cannot be written, or a program does not work.
    Unavailable(String),
    /// The user has stopped it.
    Interrupted,
}

impl fmt::Display for SuiteError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::BadData(text) | Self::NotFound(text) | Self::Usage(text) | Self::Unavailable(text) => {
                f.write_str(text.trim_end())
            }
            Self::Plan(diagnostics) => f.write_str(diagnostics.to_string().trim_end()),
            Self::Interrupted => f.write_str("interrupted"),
        }
    }
}

impl std::error::Error for SuiteError {}

impl From<std::io::Error> for SuiteError {
    fn from(error: std::io::Error) -> SuiteError {
        SuiteError::Unavailable(error.to_string())
    }
}

impl From<plan::Diagnostics> for SuiteError {
    fn from(diagnostics: plan::Diagnostics) -> SuiteError {
        SuiteError::Plan(diagnostics)
    }
}
