//! The user's own operations on the stdio protocol, and the Python library `assize_model`.

use std::path::{Path, PathBuf};

use base::escape::shell_word;
use history::{Answer, Completion, Datum, ErrorKind, Invocation};
use sut::ModelCommand;

use crate::stdio::interpreter::PythonLookup;
use crate::stdio::python;

/// The name of the workload, and of its object.
pub(crate) const NAME: &str = "custom";

/// The package's folder. Python runs its `__main__.py`.
pub(crate) const PACKAGE: &str = "assize_model";

/// What the Python library adds to some answers: the value with its types, and facts about the client.
const LIBRARY_FIELDS: [&str; 2] = ["typed", "client"];

macro_rules! modules {
    ($($name:literal)+) => {
        &[$(($name, include_str!(concat!("../../../../python/assize_model/", $name))),)+]
    };
}

const MODULES: &[(&str, &str)] = modules! {
    "__init__.py" "__main__.py" "_arguments.py" "_choice_table.py" "_choices.py" "_client.py" "_declarations.py"
    "_matching.py" "_returns.py" "_rules.py" "_script.py" "_serve_client.py" "_serve_model.py" "_states.py"
    "_steps.py" "_typed.py" "_validation.py" "_values.py"
};

/// The program for the model in a Python script, with the `python3` on `PATH`.
pub fn python_model(script: &str) -> ModelCommand {
    model_command(&PythonLookup::new(None, Vec::new()), script)
}

pub(crate) fn model_command(python: &PythonLookup, script: &str) -> ModelCommand {
    let [python, script] = [python.program(), script].map(shell_word);
    // The order of sets must be the same in every check.
    let environment = r#"export PYTHONHASHSEED=0 PYTHONPATH="$1${PYTHONPATH:+:$PYTHONPATH}""#;
    let mut model = ModelCommand::new(format!(r#"{environment}; exec {python} -B "$1/{PACKAGE}" {script}"#));
    model.files = package_files().chain([python::library_file()]).collect();
    model
}

pub(crate) fn package_files() -> impl Iterator<Item = (PathBuf, String)> {
    MODULES.iter().map(|(name, text)| (Path::new(PACKAGE).join(name), text.to_string()))
}

pub(crate) fn request_line(process: u32, invocation: &Invocation) -> String {
    let field = |name| invocation.body.get(name).cloned().unwrap_or_default();
    let key = invocation.request.key.into();
    let fields = [("process", process.into()), ("f", field("name")), ("key", key), ("value", field("arguments"))];
    Datum::map(fields.into_iter().chain(named_field(&invocation.body, "typed"))).to_string()
}

/// The answer, for the replies that mean something else here than in other workloads.
pub(crate) fn answer(reply: &Datum) -> Option<Answer> {
    if reply.get("outcome")?.text() == Some("ok") {
        // A history repeats the argument in place of a bare `null`.
        let value = ("value", reply.get("value").cloned().unwrap_or_default());
        let of_library = LIBRARY_FIELDS.into_iter().filter_map(|name| named_field(reply, name));
        return Some(Answer::ok(Datum::map([value].into_iter().chain(of_library))));
    }
    let mistake = reply.get("error")?.text()?.strip_prefix("malformed: ")?;
    Some(Answer { completion: Completion::info(ErrorKind::Malformed), body: super::client::error_body(mistake, reply) })
}

fn named_field(map: &Datum, name: &'static str) -> Option<(&'static str, Datum)> {
    Some((name, map.get(name)?.clone()))
}
