//! `assize import`: writes a plan from a HAR file, curl commands or a JMeter test plan.

use std::io::{self, Read};
use std::path::{Path, PathBuf};

use ::import::{ImportOptions, ImportedPlan, MAX_INPUT_BYTES};

use terminal::exit::{CliResult, Exit};

use crate::input;

/// The arguments of `assize import`.
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct ImportArguments {
    /// A browser's HAR file, a JMeter `.jmx` file, or a file with curl commands; `-` is standard input
    file: PathBuf,
    /// The plan to write; `-` prints it [default: FILE with the ending `.toml`]
    #[arg(short, long, value_name = "PLAN")]
    output: Option<PathBuf>,
    /// An origin of a HAR file to import, the main one first [default: that of the first page]
    #[arg(long, value_name = "URL")]
    origin: Vec<String>,
    /// Import the images, styles, scripts and fonts of a HAR file too
    #[arg(long)]
    assets: bool,
    /// A JMeter property, for `${__P(NAME)}`
    #[arg(short = 'J', long, value_name = "NAME=VALUE", value_parser = property)]
    property: Vec<(String, String)>,
}

const EXAMPLES: &str = "\
Examples:
  assize import visit.har
  assize import shop.jmx -J threads=50
  assize import - -o api.toml < curl.txt";

fn property(text: &str) -> Result<(String, String), String> {
    text.split_once('=').map(|(name, value)| (name.into(), value.into())).ok_or("write it like `threads=50`".into())
}

pub fn command(arguments: &ImportArguments) -> CliResult {
    let file = arguments.file.as_path();
    let dash = Path::new("-");
    // A file that is cut off must be too long also without its byte order mark.
    let limit = MAX_INPUT_BYTES as u64 + 4;
    let bytes = if file == dash { read_stdin(limit) } else { input::read_start(file, limit) };
    let text = bytes.and_then(|bytes| base::text::decode(&bytes)).map_err(|error| {
        let exit = if error.kind() == io::ErrorKind::InvalidData { Exit::BadData } else { Exit::NoInput };
        exit.error(base::io_error::at(file, error))
    })?;
    let options = ImportOptions {
        origins: arguments.origin.clone(),
        assets: arguments.assets,
        properties: arguments.property.clone(),
    };
    let name = if file == dash { "stdin".into() } else { file.file_name().unwrap_or_default().to_string_lossy() };
    let plan = ::import::import(&name, &text, &options, &|data| data_text(&file.with_file_name("").join(data)))
        .map_err(|error| Exit::BadData.error(format!("{}, {error}", file.display())))?;
    let output =
        arguments.output.clone().unwrap_or(if file == dash { dash.into() } else { file.with_extension("toml") });
    if output == dash {
        print!("{}", plan.text);
    } else {
        crate::new::create(&output, &plan.text)?;
    }
    report(&plan, Some(&*output).filter(|output| *output != dash));
    Ok(Exit::Success)
}

fn read_stdin(limit: u64) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    io::stdin().take(limit).read_to_end(&mut bytes)?;
    Ok(bytes)
}

/// A whole data file, or the first line of a long one; empty if it is no text. Only regular files are
/// opened: a pipe could block.
fn data_text(path: &Path) -> Option<String> {
    const MAX_BYTES: u64 = 4 << 20;
    let is_whole = path.metadata().ok().filter(|it| it.is_file())?.len() <= MAX_BYTES;
    let bytes = input::read_start(path, if is_whole { MAX_BYTES } else { 1 << 16 }).ok()?;
    // The beginning of a file may end in half a character.
    let text = if is_whole { base::text::decode(&bytes) } else { base::text::decode_lossy(&bytes) };
    let text = text.unwrap_or_default();
    // Excel for the Mac ends lines with a carriage return alone.
    let text = text.replace("\r\n", "\n").replace('\r', "\n");
    Some(if is_whole && !text.is_empty() {
        format!("{}\n", text.strip_suffix('\n').unwrap_or(&text))
    } else {
        text.lines().next().unwrap_or_default().into()
    })
}

fn report(plan: &ImportedPlan, output: Option<&Path>) {
    plan.notes.iter().for_each(|note| eprintln!("{note}"));
    plan.variables.iter().for_each(|(name, about)| eprintln!("set the variable {name}: {about}"));
    if let Some(output) = output.map(Path::display) {
        let requests = base::text::counted(plan.requests, "request");
        println!("wrote {output}: {requests} to {}", plan.origins.join(", "));
        println!("docs/reference/import.md has the differences that hold for every plan");
        println!("it sends no writes to another machine until `workload.allow_remote` names that host");
        println!(
            "read it, point it at a system that you may load, then: assize try {}",
            base::escape::shell_word(&output.to_string())
        );
    }
}
