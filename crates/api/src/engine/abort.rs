//! Why a sequence of requests was given up.

use std::fmt;

pub(crate) type ApiResult<T> = Result<T, Abort>;

#[derive(Clone, Debug)]
pub(crate) enum Abort {
    /// The run has gone on to a later stage.
    StageOver,
    Failed(String),
}

impl From<String> for Abort {
    fn from(why: String) -> Abort {
        Abort::Failed(why)
    }
}

impl From<&str> for Abort {
    fn from(why: &str) -> Abort {
        Abort::Failed(why.into())
    }
}

impl fmt::Display for Abort {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Abort::StageOver => f.write_str("the run was stopped"),
            Abort::Failed(why) => f.write_str(why),
        }
    }
}

/// Keeps a failure as a value, so that `?` passes on only the end of the stage.
pub(crate) fn attempt<T>(result: ApiResult<T>) -> ApiResult<Result<T, String>> {
    match result {
        Ok(value) => Ok(Ok(value)),
        Err(Abort::Failed(why)) => Ok(Err(why)),
        Err(Abort::StageOver) => Err(Abort::StageOver),
    }
}
