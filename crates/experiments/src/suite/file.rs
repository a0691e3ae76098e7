//! Reads a suite file.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use plan::Table;

use crate::suite::case::{Case, CaseSettings, Target, read_id};
use crate::suite::error::SuiteError;
use crate::suite::matrix::Matrix;

/// A suite file that was read. Its plans are read when cases are selected.
#[derive(Debug)]
pub struct Suite {
    pub(crate) name: String,
    pub(crate) file: PathBuf,
    pub(crate) cases: Vec<Case>,
    pub(crate) matrices: Vec<Matrix>,
    warnings: Vec<String>,
}

impl Suite {
    /// Reads a suite file. A plan, also a built-in one, is a suite of one case.
    ///
    /// # Errors
    /// If there is no such file, or everything that is wrong with it.
    pub fn read(file: &Path) -> Result<Suite, SuiteError> {
        match base::text::read(file) {
            Ok(text) => Suite::parse(file, &text),
            Err(_) if run::registry::plans::find_text(&file.to_string_lossy()).is_some() => {
                Ok(Suite::from_plan(file, &file.to_string_lossy()))
            }
            Err(error) => Err(SuiteError::NotFound(base::io_error::at(file, error).to_string())),
        }
    }

    /// The warnings about its settings.
    pub fn warnings(&self) -> &[String] {
        &self.warnings
    }

    /// Its name in reports, and in the names of its folders.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The suite's path as stored in `suite.json`: relative to the parent of `runs` if possible, so
    /// that a project can move with its runs.
    pub(crate) fn file_from(&self, runs: &Path) -> String {
        let file = self.file.canonicalize().unwrap_or_else(|_| self.file.clone());
        let project = std::path::absolute(runs).ok().and_then(|runs| runs.parent()?.canonicalize().ok());
        project.and_then(|project| file.strip_prefix(project).ok()).unwrap_or(&file).display().to_string()
    }

    /// Its cases and every combination of its matrices, by id.
    pub(crate) fn all_cases(&self) -> BTreeMap<String, Case> {
        let combinations = self.matrices.iter().flat_map(|matrix| matrix.combinations.iter().map(|it| matrix.case(it)));
        self.cases.iter().cloned().chain(combinations).map(|case| (case.id.clone(), case)).collect()
    }

    pub(crate) fn parse(file: &Path, text: &str) -> Result<Suite, SuiteError> {
        let document = run::REGISTRY.parse_document(&file.to_string_lossy(), text)?;
        if document.has("system") && !document.has("case") && !document.has("matrix") {
            return Ok(Suite::from_plan(file, &file.file_name().unwrap_or_default().to_string_lossy()));
        }
        let root = document.root().unexpanded();
        let name = root.get("name").unwrap_or_else(|| stem(file));
        let defaults = CaseSettings::read(&root.section("defaults"));
        let mut ids = BTreeSet::new();
        let mut register_id = |table: &Table<'_>, id: &str| {
            if !ids.insert(id.to_string()) {
                table.error("id", format!("the id `{id}` is used twice"), "give each case and matrix its own `id`");
            }
        };
        let mut cases = Vec::new();
        for table in root.tables("case") {
            let case_settings = CaseSettings::read(&table);
            let mut settings = defaults.clone().overlay(&case_settings);
            if case_settings.is_seed_search() && !defaults.is_seed_search() {
                // The default `set` is meant for plans, so a seed search does not inherit it.
                settings.set = case_settings.set;
            }
            if settings.target.is_none() {
                table.error("", "this case runs nothing", "add `plan`, `audit` or `sim`");
            }
            let Some(id) = table.need::<String>("id").and_then(|_| read_id(&table, "id")) else { continue };
            register_id(&table, &id);
            cases.push(Case { id, settings });
        }
        let mut matrices = Vec::new();
        for table in root.one_or_more("matrix") {
            let matrix = Matrix::read(&table, &defaults);
            register_id(&table, &matrix.id);
            matrices.push(matrix);
        }
        document.finish()?;
        if cases.is_empty() && matrices.is_empty() {
            let text = format!("`{}` has no cases; add a `[[case]]` or a `[matrix]`", file.display());
            return Err(SuiteError::BadData(text));
        }
        let warnings = document.warnings().list.iter().map(|it| format!("{}; {}", it.message, it.help)).collect();
        Ok(Suite { name, file: file.into(), cases, matrices, warnings })
    }

    fn from_plan(file: &Path, plan: &str) -> Suite {
        let settings = CaseSettings { target: Some(Target::Plan(plan.into())), ..CaseSettings::default() };
        let cases = vec![Case { id: stem(file), settings }];
        Suite { name: stem(file), file: file.into(), cases, matrices: Vec::new(), warnings: Vec::new() }
    }
}

fn stem(file: &Path) -> String {
    file.file_stem().unwrap_or_default().to_string_lossy().into_owned()
}
