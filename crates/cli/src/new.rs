//! `assize new`: writes a plan or a suite from `templates/`, or copies a product or an example.

use std::fs::OpenOptions;
use std::io::{self, ErrorKind, Write};
use std::path::Path;

use base::escape::shell_word;
use clap::ValueEnum;
use run::registry::products::{MAIN_PLAN, PRODUCTS, Product};
use terminal::exit::{CliError, CliResult, Exit, unwritable, usage};

use crate::new_kubernetes::names_manifests;
use crate::new_openapi::{OpenApiOptions, with_workload};
use crate::schema::SchemaKind;

/// The templates of `new`.
#[derive(ValueEnum, Debug, Clone, Copy)]
pub enum PlanTemplate {
    /// A plan for the built-in Raft store
    Plan,
    /// A plan for your own system
    System,
    /// A plan and a script for an embedded store
    Library,
    /// A plan and a script with your own operations and model
    Model,
    /// A suite of cases
    Suite,
    /// One of `assize list examples`, as the folder NAME
    Example,
    /// The JSON Schemas of plans and suites, into the folder NAME
    Schema,
}

/// A plan that comes with a Python script.
struct ScriptTemplate {
    plan: &'static str,
    script: &'static str,
    next_command: &'static str,
}

const LIBRARY: ScriptTemplate = ScriptTemplate {
    plan: include_str!("../templates/library.toml"),
    script: include_str!("../templates/library.py"),
    next_command: "run",
};

const MODEL: ScriptTemplate = ScriptTemplate {
    plan: include_str!("../templates/model.toml"),
    script: include_str!("../../../examples/seats/model.py"),
    next_command: "try",
};

/// Writes `NAME.toml`, or the folder `NAME`, unless that exists.
pub fn command(template: PlanTemplate, name: &str, from: Option<&str>, api: &OpenApiOptions) -> CliResult {
    let (schema, text) = match template {
        PlanTemplate::Plan => (SchemaKind::Plan, include_str!("../templates/plan.toml")),
        PlanTemplate::System => (SchemaKind::Plan, include_str!("../templates/system.toml")),
        _ if from.is_some() => return Err(usage("`--from` makes a plan: write `assize new system`")),
        PlanTemplate::Suite => (SchemaKind::Suite, include_str!("../templates/suite.toml")),
        PlanTemplate::Library => return write_with_script(name, &LIBRARY),
        PlanTemplate::Model => return write_with_script(name, &MODEL),
        PlanTemplate::Example => return crate::examples::command(name),
        PlanTemplate::Schema => return write_schemas(Path::new(name)),
    };
    let stem = name.trim_end_matches('/').trim_end_matches(".toml");
    let short = stem.rsplit('/').next().unwrap_or(stem);
    if let Some(source) = from.filter(|source| crate::new_compose::is_compose_file(source) || names_manifests(source)) {
        return write_draft(source, api, short, &format!("{stem}.toml"));
    }
    if api.openapi.is_some() {
        return Err(usage("`--openapi` needs a Compose file: write `--from compose.yaml`"));
    }
    if let Some(source) = from {
        return copy_product(Product::find(source).ok_or_else(|| unknown_product(source))?, stem, short);
    }
    let file = format!("{stem}.toml");
    schema.create(Path::new(&file), &text.replace("NAME", short))?;
    match schema {
        SchemaKind::Plan => {
            println!("wrote {file}; edit it, then: assize try {0}, and assize run {0}", shell_word(&file))
        }
        SchemaKind::Suite => println!("wrote {file}; edit it, then: assize suite {}", shell_word(&file)),
    }
    Ok(Exit::Success)
}

/// Drafts a plan for a Compose file, or for manifests.
fn write_draft(source: &str, api: &OpenApiOptions, name: &str, file: &str) -> CliResult {
    let workload = api.draft_workload()?;
    let is_for_cluster = names_manifests(source);
    let drafter = if is_for_cluster { crate::new_kubernetes::draft } else { crate::new_compose::draft };
    let mut draft = drafter(source, name, Path::new(file))?;
    if let Some(workload) = &workload {
        draft = with_workload(&draft, workload);
        workload.notes.iter().for_each(|note| println!("{note}"));
    }
    SchemaKind::Plan.create(Path::new(file), &draft)?;
    for (script, text) in crate::new_compose::missing_scripts(&draft, Path::new(file)) {
        create(&script, text)?;
        println!("wrote {}", script.display());
    }
    crate::new_compose::print_todos(&draft, file);
    let word = shell_word(file);
    let next = if is_for_cluster { format!("run {word} --context NAME") } else { format!("try {word}") };
    println!("wrote {file}; edit it, then: assize {next}");
    Ok(Exit::Success)
}

/// Writes `NAME.toml` and `NAME.py`, unless either exists.
fn write_with_script(name: &str, template: &ScriptTemplate) -> CliResult {
    let stem = name.trim_end_matches('/').trim_end_matches(".toml");
    let short = stem.rsplit('/').next().unwrap_or(stem);
    let file = format!("{stem}.toml");
    let script = format!("{stem}.py");
    if Path::new(&script).exists() {
        return Err(creation_error(Path::new(&script), ErrorKind::AlreadyExists.into()));
    }
    SchemaKind::Plan.create(Path::new(&file), &template.plan.replace("NAME", short))?;
    create(Path::new(&script), template.script)?;
    let next = template.next_command;
    println!(
        "wrote {file} and {script}; edit them, then: assize {next} {0}, and assize explore {0}",
        shell_word(&file)
    );
    Ok(Exit::Success)
}

fn write_schemas(folder: &Path) -> CliResult {
    std::fs::create_dir_all(folder).map_err(|error| unwritable(folder, error))?;
    for schema in [SchemaKind::Plan, SchemaKind::Suite] {
        schema.write(folder)?;
        println!("wrote {}", folder.join(schema.file_name()).display());
    }
    Ok(Exit::Success)
}

fn copy_product(product: &Product, folder: &str, name: &str) -> CliResult {
    create_folder(Path::new(folder))?;
    let old = format!("\nname = \"{}", product.name);
    let new = format!("\nname = \"{}", name.replace(['"', '\\'], ""));
    for file in product.files {
        let path = Path::new(folder).join(file.name);
        if file.name.ends_with(".toml") {
            SchemaKind::Plan.create(&path, &file.text.replacen(&old, &new, 1))?;
        } else {
            create(&path, file.text)?;
        }
    }
    let names: Vec<&str> = product.files.iter().map(|file| file.name).collect();
    println!("wrote {} in {folder}/; edit them, then: assize try {}/{MAIN_PLAN}", names.join(", "), shell_word(folder));
    Ok(Exit::Success)
}

fn unknown_product(name: &str) -> CliError {
    let names: Vec<&str> = PRODUCTS.iter().map(|product| product.name).collect();
    usage(format!("there is no product `{name}`; known: {}", names.join(", ")))
}

/// Writes a file that must not exist yet.
pub fn create(file: &Path, text: impl AsRef<[u8]>) -> Result<(), CliError> {
    let created = OpenOptions::new().write(true).create_new(true).open(file);
    created.and_then(|mut out| out.write_all(text.as_ref())).map_err(|error| creation_error(file, error))
}

/// Creates a folder that must not exist yet.
pub(crate) fn create_folder(folder: &Path) -> Result<(), CliError> {
    std::fs::create_dir(folder).map_err(|error| creation_error(folder, error))
}

fn creation_error(path: &Path, error: io::Error) -> CliError {
    match error.kind() {
        ErrorKind::AlreadyExists => {
            usage(format!("`{}` exists already; choose another name or remove it", path.display()))
        }
        _ => unwritable(path, error),
    }
}
