//! The client program: does the I/O of each operation in the run's subfolder.

use std::fs;
use std::io::{self, BufRead, Write};
use std::path::Path;

use crate::stdio::built_in::{self, OperationError};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::files::measured::{IoClient, IoRequest};
use crate::files::shared::{self, WriteRequest};

/// The value of an operation.
#[derive(Deserialize)]
#[serde(untagged)]
enum FileRequest {
    Write(WriteRequest),
    Read { file: String },
    Measure(IoRequest),
    Setup,
}

/// Serves the operations. The only argument is the subfolder.
///
/// # Errors
/// If the arguments or an operation are malformed.
pub fn serve(arguments: &[String], input: &mut dyn BufRead, output: &mut dyn Write) -> io::Result<()> {
    let [folder] = arguments else { return Err(io::Error::other("expected one argument")) };
    let folder = Path::new(folder);
    let mut client = IoClient::new(folder);
    built_in::serve(input, output, |request| {
        let explain = |error: io::Error| match error.kind() {
            io::ErrorKind::NotFound if !folder.is_dir() => {
                format!("`{}` is missing; all folders must be mounts of the same one", folder.display())
            }
            _ => error.to_string(),
        };
        let fail = |error| OperationError::Fail(explain(error));
        match request {
            FileRequest::Write(write) => shared::write(folder, &write)
                .map(|()| Value::Null)
                .map_err(|error| OperationError::Info(explain(error))),
            FileRequest::Read { file } => shared::read(folder, &file).map_err(fail),
            FileRequest::Measure(request) => client.run(&request).map_err(fail),
            FileRequest::Setup => {
                set_up(folder).map_err(|error| OperationError::Fail(base::io_error::at(folder, error).to_string()))
            }
        }
    })
}

fn set_up(folder: &Path) -> io::Result<Value> {
    fs::create_dir(folder)?;
    shared::sync_folder(folder.parent().unwrap_or(folder))?;
    Ok(json!(null))
}
