//! Runs a client script that uses the library `assize_client`: finds an interpreter that has the
//! script's modules, and builds its command line.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::OnceLock;
use std::time::Duration;

use plan::reference::{Field, Section, field};
use plan::{Scalar, Table};
use sut::{MissingDependency, NodeTemplates, REQUIREMENT_FIELDS, Requirement, Servers, shell};

const LIBRARY: &str = include_str!("../../../python/assize_client.py");

/// The folder below `clients/` that has the library, and the script of a built-in product.
const FOLDER: &str = "python";

/// Prints the interpreter's own path, which saves the detour through a shim; the module folders
/// that it knows from the environment; and the modules among its arguments that it lacks.
const INSPECT: &str = "import importlib.util, os, site, sys\n\
    extra = [*os.environ.get('PYTHONPATH', '').split(':'), site.getusersitepackages()]\n\
    folders = [folder for folder in sys.path if folder in map(os.path.abspath, filter(None, extra))]\n\
    missing = [name for name in sys.argv[1:] if not importlib.util.find_spec(name.split('.')[0])]\n\
    print(sys.executable, ':'.join(folders), *missing, sep='\\n')";

pub(crate) struct PythonClient {
    script: String,
    /// The source of a built-in product's script, which has no file on this machine.
    built_in: Option<String>,
    python: Option<String>,
    modules: Vec<Requirement>,
    options: BTreeMap<String, Scalar>,
    timeout: Duration,
    interpreter: OnceLock<Option<Interpreter>>,
}

struct Interpreter {
    path: String,
    /// From `PYTHONPATH` and `pip install --user`. The clean environment of virtual time has neither.
    module_folders: Vec<String>,
    missing_modules: Vec<String>,
}

impl PythonClient {
    pub(crate) fn from_plan(client: &Table<'_>) -> Option<PythonClient> {
        let script: Option<String> = client.need("script");
        let text = client
            .attached("script")
            .and_then(|text| text.map_err(|reason| client.error("script", reason, "name a file beside the plan")).ok());
        Some(PythonClient {
            python: client.get("python"),
            modules: Requirement::from_plan(client, &["module"]),
            options: client.unexpanded().get("options").unwrap_or_default(),
            timeout: client.or_declared(&[proto::client::TIMEOUT_FIELD], "timeout"),
            built_in: text.filter(|_| script.as_ref().is_some_and(|it| !Path::new(it).is_absolute())).map(String::from),
            script: script?,
            interpreter: OnceLock::new(),
        })
    }

    pub(crate) fn files(&self) -> Vec<(PathBuf, String)> {
        let script = self.built_in.clone().map(|text| ("client.py", text));
        let files = [("assize_client.py", LIBRARY.to_string())].into_iter().chain(script);
        files.map(|(name, text)| (Path::new(FOLDER).join(name), text)).collect()
    }

    pub(crate) fn command(&self, templates: NodeTemplates<'_>, servers: &Servers<'_>) -> String {
        let folder = servers.site.folder.join("clients").join(FOLDER);
        let script = if self.built_in.is_some() { folder.join("client.py") } else { PathBuf::from(&self.script) };
        let python = self.interpreter().map_or("python3", |interpreter| &interpreter.path);
        let [folder, python, script, prefix] =
            [&*folder.to_string_lossy(), python, &script.to_string_lossy(), &servers.site.prefix]
                .map(|word| shell::quote_after("", word));
        let mut arguments = format!(
            "--address={{addr}} --peers={{peers}} --process={{process}} --timeout={}",
            self.timeout.as_secs_f64()
        );
        for (name, Scalar(value)) in &self.options {
            arguments += &format!(" --option='{}'", shell::quote_after("'", &format!("{name}={value}")));
        }
        let module_folders = self.interpreter().into_iter().flat_map(|interpreter| &interpreter.module_folders);
        let more: String = module_folders.map(|it| format!(":{}", shell::quote_after("", it))).collect();
        let path = format!("PYTHONPATH={folder}{more}");
        format!("{path} {python} -B {script} --prefix={prefix} {}", templates.command(&arguments))
    }

    pub(crate) fn missing(&self) -> Vec<MissingDependency> {
        let Some(interpreter) = self.interpreter() else {
            let what = format!("program `{}`", self.python.as_deref().unwrap_or("python3"));
            return vec![MissingDependency { what, way_out: MissingDependency::apt_hint("python3") }];
        };
        Requirement::describe_missing(self.modules.iter().filter(|it| interpreter.missing_modules.contains(&it.name)))
    }

    /// The first interpreter that has all modules, or else the first that runs. Debian's modules
    /// are only for `/usr/bin/python3`, which may not be the first on `PATH`.
    fn interpreter(&self) -> Option<&Interpreter> {
        let find = || {
            let candidates = self.python.as_deref().map_or(vec!["python3", "/usr/bin/python3"], |python| vec![python]);
            let mut working = candidates.into_iter().filter_map(|python| self.inspect(python));
            let first = working.next()?;
            let is_complete = |interpreter: &Interpreter| interpreter.missing_modules.is_empty();
            if is_complete(&first) { Some(first) } else { working.find(is_complete).or(Some(first)) }
        };
        self.interpreter.get_or_init(find).as_ref()
    }

    fn inspect(&self, python: &str) -> Option<Interpreter> {
        let mut command = Command::new(python);
        command.args(["-c", INSPECT]).args(self.modules.iter().map(|module| &module.name));
        let text: String = sut::memo::remember(format!("{command:?}"), || {
            let output = command.stdin(Stdio::null()).output().ok().filter(|output| output.status.success())?;
            String::from_utf8(output.stdout).ok()
        })?;
        let mut lines = text.lines().map(String::from);
        let path = lines.next()?;
        let module_folders = lines.next()?.split_terminator(':').map(String::from).collect();
        Some(Interpreter { path, module_folders, missing_modules: lines.collect() })
    }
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
        about: "A client in Python that uses a product's own SDK. [The library `assize_client`](stdio.md#the-python-library) comes with \
            assize; it connects again after errors and reports the outcomes.",
        fields: &[
            field("kind", "`python`", "required", "the driver"),
            field("script", "a path", "required", "the script, beside the plan"),
            field(
                "options",
                "a table of values",
                "none",
                "what the script gets as `settings.options`; texts are templates",
            ),
            crate::PADDED,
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
