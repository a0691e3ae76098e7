//! `assize data`: prints the records that a plan generates.

use std::io::{self, BufWriter, Write};
use std::path::PathBuf;

use plan::Document;
use terminal::exit::{CliResult, Exit};
use workload::records::Dataset;

/// The arguments of `assize data`.
#[derive(Debug, clap::Args)]
pub struct DataOptions {
    /// A plan, or any TOML file with `[data.NAME]`
    file: PathBuf,
    /// Which data; may be left out if there is only one
    name: Option<String>,
}

pub fn command(options: &DataOptions) -> CliResult {
    let text = base::text::read(&options.file);
    let text = text.map_err(|error| Exit::NoInput.error(base::io_error::at(&options.file, error)))?;
    let datasets = read(&options.file.to_string_lossy(), &text).map_err(run::RunError::from)?;
    let dataset = match (&options.name, &datasets[..]) {
        (None, [only]) => Some(only),
        (name, all) => all.iter().find(|dataset| Some(dataset.name()) == name.as_deref()),
    };
    let Some(dataset) = dataset else {
        let names = Vec::from_iter(datasets.iter().map(Dataset::name)).join(", ");
        let hint = if names.is_empty() { "it has no `[data.NAME]`".into() } else { format!("name one of {names}") };
        return Err(Exit::Usage.error(format!("which data of `{}`? {hint}", options.file.display())));
    };
    let mut out = BufWriter::new(io::stdout().lock());
    terminal::output::record(dataset.write(&mut out).and_then(|()| out.flush()));
    Ok(Exit::Success)
}

/// Reads only `[data]`.
fn read(name: &str, text: &str) -> Result<Vec<Dataset>, plan::Diagnostics> {
    let mut document = Document::parse_with(name, text, &run::registry::plans::load)?;
    let others: Vec<String> =
        document.root().keys().into_iter().filter(|key| *key != "data").map(String::from).collect();
    others.iter().for_each(|key| document.remove(key));
    let datasets = Dataset::all_from_plan(&document.root());
    document.finish().map(|()| datasets)
}
