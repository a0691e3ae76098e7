//! The errors of a testbed. Each carries a hint, such as the package to install or the privilege
//! needed.

use std::fmt;
use std::io;

use base::io_error::explain;

/// Why a testbed operation failed, with a hint on what to do.
#[derive(Debug)]
pub enum Error {
    /// A program is not installed.
    MissingProgram {
        /// The program, as it would be called: `etcd`.
        program: String,
        /// The Debian package that has it, if known.
        package: Option<String>,
        /// What it is needed for.
        purpose: String,
    },
    /// The process lacks a privilege.
    Privilege {
        /// The refused operation.
        what: String,
        /// A hint on how to get it.
        hint: &'static str,
    },
    /// This testbed does not support the operation.
    Unsupported {
        /// The unsupported operation.
        what: String,
        /// A hint: the testbed that supports it, or the setting to change.
        hint: &'static str,
    },
    /// A call that does not fit the state of the testbed: a node that was never started, a run id
    /// in use.
    State(String),
    /// The operating system refused.
    Io {
        /// The operation that failed.
        what: String,
        /// The system's error.
        source: io::Error,
    },
}

/// The result of a change on a testbed.
pub type Result<T, E = Error> = std::result::Result<T, E>;

impl Error {
    /// Whether a program, privilege or testbed is missing, as opposed to a fault in the plan or in
    /// assize (exit code 69 of sysexits).
    pub fn is_unavailable(&self) -> bool {
        matches!(self, Error::MissingProgram { .. } | Error::Privilege { .. } | Error::Unsupported { .. })
    }

    /// A hint, if one is known: a command, a privilege or a setting.
    pub fn hint(&self) -> Option<String> {
        match self {
            Error::MissingProgram { package, .. } => package.as_deref().map(install),
            Error::Privilege { hint, .. } | Error::Unsupported { hint, .. } => Some(hint.to_string()),
            Error::State(_) | Error::Io { .. } => None,
        }
    }
}

/// The command with which this user can install Debian packages on this machine.
pub fn install(packages: &str) -> String {
    sut::MissingDependency::apt_hint(packages)
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Error::MissingProgram { program, package: Some(package), purpose } => {
                write!(f, "`{program}` is missing, {purpose}; {}", install(package))
            }
            Error::MissingProgram { program, package: None, purpose } => write!(f, "`{program}` is missing, {purpose}"),
            Error::Privilege { what, hint } | Error::Unsupported { what, hint } => write!(f, "{what}; {hint}"),
            Error::State(message) => f.write_str(message),
            Error::Io { what, source } => write!(f, "{what}: {}", explain(source)),
        }
    }
}

impl From<Error> for sut::RunError {
    fn from(error: Error) -> Self {
        sut::RunError::Unavailable(error.to_string())
    }
}

impl std::error::Error for Error {
    fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
        match self {
            Error::Io { source, .. } => Some(source),
            _ => None,
        }
    }
}

/// Adds a description of the failed operation to an I/O error.
pub(crate) trait IoContext<T> {
    fn context(self, what: impl FnOnce() -> String) -> Result<T>;
}

impl<T, E: Into<io::Error>> IoContext<T> for std::result::Result<T, E> {
    fn context(self, what: impl FnOnce() -> String) -> Result<T> {
        self.map_err(|source| Error::Io { what: what(), source: source.into() })
    }
}
