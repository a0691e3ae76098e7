//! Runs a client script that uses the library `assize_client`: provides its files, and builds its
//! command line.

use std::path::{Path, PathBuf};

use base::escape::shell_word;
use plan::Table;
use plan::reference::{Field, Section, field};
use sut::{MissingDependency, ModelCommand, NodeTemplates, REQUIREMENT_FIELDS, Requirement, Servers};

use crate::stdio::arguments::ClientArguments;
use crate::stdio::custom;
use crate::stdio::interpreter::PythonLookup;

const LIBRARY: &str = include_str!("../../../../python/assize_client.py");

/// The folder below `clients/` that has the library, and the script of a built-in product.
const FOLDER: &str = "python";

#[derive(Clone)]
pub(crate) struct PythonClient {
    script: String,
    /// The source of a built-in product's script, which has no file on this machine.
    built_in: Option<String>,
    python: PythonLookup,
    arguments: ClientArguments,
    /// Whether the script is written for `assize_model`, which then runs it.
    pub has_own_operations: bool,
}

impl PythonClient {
    pub(crate) fn from_plan(client: &Table<'_>) -> Option<PythonClient> {
        let script: Option<String> = client.need("script");
        let text = client
            .attached("script")
            .and_then(|text| text.map_err(|reason| client.error("script", reason, "name a file beside the plan")).ok());
        Some(PythonClient {
            python: PythonLookup::new(client.get("python"), Requirement::from_plan(client, &["module"])),
            arguments: ClientArguments::from_plan(client),
            built_in: text.filter(|_| script.as_ref().is_some_and(|it| !Path::new(it).is_absolute())).map(String::from),
            script: script?,
            has_own_operations: false,
        })
    }

    pub(crate) fn files(&self) -> Vec<(PathBuf, String)> {
        let script = self.built_in.clone().map(|text| ("client.py".into(), text));
        let mut files = vec![library_file()];
        files.extend(script);
        if self.has_own_operations {
            files.extend(custom::package_files());
        }
        files.into_iter().map(|(name, text)| (Path::new(FOLDER).join(name), text)).collect()
    }

    pub(crate) fn command(&self, templates: NodeTemplates<'_>, servers: &Servers<'_>) -> String {
        let folder = servers.site.folder.join("clients").join(FOLDER);
        let script = if self.built_in.is_some() { folder.join("client.py") } else { PathBuf::from(&self.script) };
        let python = self.python.program();
        let [folder, python, script, prefix] =
            [&*folder.to_string_lossy(), python, &script.to_string_lossy(), &servers.site.prefix].map(shell_word);
        let arguments =
            format!("--address={{addr}} --peers={{peers}} --process={{process}} {}", self.arguments.template());
        let module_folders = self.python.module_folders().iter();
        let more: String = module_folders.map(|it| format!(":{}", shell_word(it))).collect();
        let path = format!("PYTHONPATH={folder}{more}");
        let script = if self.has_own_operations { format!("{folder}/{} {script}", custom::PACKAGE) } else { script };
        let exports = templates.command(&self.arguments.exports());
        format!("{exports}{path} {python} -B {script} --prefix={prefix} {}", templates.command(&arguments))
    }

    pub(crate) fn model(&self) -> ModelCommand {
        custom::model_command(&self.python, &self.script)
    }

    pub(crate) fn missing(&self) -> Vec<MissingDependency> {
        self.python.missing()
    }
}

pub(crate) fn library_file() -> (PathBuf, String) {
    ("assize_client.py".into(), LIBRARY.into())
}

const REQUIRES_FIELDS: [Field; 4] = [
    field("module", "a name", "required", "a top-level module that the script imports"),
    REQUIREMENT_FIELDS[0],
    REQUIREMENT_FIELDS[1],
    REQUIREMENT_FIELDS[2],
];

pub(crate) const SECTIONS: [Section; 2] = [
    Section {
        path: "client",
        when: Some(("kind", "python")),
        about: "A client in Python that uses a product's own SDK. [The library `assize_client`](clients.md#the-python-library) comes with \
            assize; it connects again after errors and reports the outcomes. With the workload `custom`, the script has \
            [your own operations and model](clients.md#your-own-model).",
        fields: &[
            field("kind", "`python`", "required", "the driver"),
            field("script", "a path", "required", "the script, beside the plan"),
            field(
                "options",
                "a table of values",
                "none",
                "what the script gets as `settings.options`; texts are templates",
            ),
            crate::stdio::PADDED,
            crate::stdio::DELETES,
            field("requires", "list of tables", "none", "the modules that the script needs"),
            field(
                "python",
                "a program",
                "the first with those modules",
                "the interpreter: `python3` on `PATH`, or `/usr/bin/python3`",
            ),
        ],
    },
    Section {
        path: "client.requires[]",
        when: None,
        about: "One module that must be installed.",
        fields: &REQUIRES_FIELDS,
    },
];
