//! Finds a Python interpreter that has the modules of a script.

use std::process::{Command, Stdio};
use std::sync::OnceLock;

use sut::{MissingDependency, Requirement};

/// Prints the interpreter's own path, which saves the detour through a shim; the module folders
/// that it knows from the environment; and the modules among its arguments that it lacks.
const INSPECT: &str = "import importlib.util, os, site, sys\n\
    extra = [*os.environ.get('PYTHONPATH', '').split(':'), site.getusersitepackages()]\n\
    folders = [folder for folder in sys.path if folder in map(os.path.abspath, filter(None, extra))]\n\
    missing = [name for name in sys.argv[1:] if not importlib.util.find_spec(name.split('.')[0])]\n\
    print(sys.executable, ':'.join(folders), *missing, sep='\\n')";

/// Looks for the interpreter when it is first needed.
#[derive(Clone)]
pub(crate) struct PythonLookup {
    /// The interpreter that the plan names.
    python: Option<String>,
    modules: Vec<Requirement>,
    interpreter: OnceLock<Option<Interpreter>>,
}

#[derive(Clone)]
struct Interpreter {
    path: String,
    /// From `PYTHONPATH` and `pip install --user`. The clean environment of virtual time has neither.
    module_folders: Vec<String>,
    missing_modules: Vec<String>,
}

impl PythonLookup {
    pub(crate) fn new(python: Option<String>, modules: Vec<Requirement>) -> PythonLookup {
        PythonLookup { python, modules, interpreter: OnceLock::new() }
    }

    pub(crate) fn program(&self) -> &str {
        self.interpreter().map_or("python3", |interpreter| &interpreter.path)
    }

    pub(crate) fn module_folders(&self) -> &[String] {
        self.interpreter().map(|interpreter| interpreter.module_folders.as_slice()).unwrap_or_default()
    }

    pub(crate) fn missing(&self) -> Vec<MissingDependency> {
        let Some(interpreter) = self.interpreter() else {
            let what = format!("program `{}`", self.python.as_deref().unwrap_or("python3"));
            return vec![MissingDependency { what, hint: MissingDependency::apt_hint("python3") }];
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
