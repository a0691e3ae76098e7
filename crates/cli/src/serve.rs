//! `assize serve`: serves the site of a runs folder, or writes it as files.

use std::fs::File;
use std::io::Write as _;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use clap::Args;
use experiments::serve::SiteServer;
use terminal::exit::{CliResult, Exit};

use crate::status_line::StatusLine;

pub const HELP: &str = "\
The site is read-only, listens on 127.0.0.1, and answers only at the secret URL that it prints. From another machine, \
use a tunnel: ssh -L 8080:localhost:8080 HOST.

Examples:
  assize serve --open
  assize serve --runs ci-runs --export public";

/// The port of Jepsen and Maelstrom.
pub const DEFAULT_PORT: u16 = 8080;
const DEFAULT_RUNS: &str = "runs";

/// Options of `serve`.
#[derive(Args, Debug)]
pub struct ServeOptions {
    /// Where the run folders are
    #[arg(long, value_name = "FOLDER", default_value = DEFAULT_RUNS)]
    runs: PathBuf,
    /// The port; 0 takes a free one
    #[arg(long, short, default_value_t = DEFAULT_PORT)]
    port: u16,
    /// Open it in a browser
    #[arg(long)]
    open: bool,
    /// Serve nothing: write the site as static pages into this folder
    #[arg(long, value_name = "FOLDER", conflicts_with = "port")]
    export: Option<PathBuf>,
}

pub fn command(options: &ServeOptions) -> CliResult {
    let Some(target) = &options.export else { return listen(&options.runs, options.port, options.open) };
    // Another name is more likely mistyped, and an export would hide that.
    if options.runs == Path::new(DEFAULT_RUNS) {
        create_if_missing(&options.runs)?;
    }
    let (folder, index) = crate::runs::load(&options.runs, false)?;
    let mut line = StatusLine::new();
    let pages = experiments::serve::export(&folder, &index, target, &mut |done, all| {
        line.show(|| format!("{done} of {all} files"))
    });
    drop(line);
    let first = target.join("index.html");
    println!("{} pages: {}", pages.map_err(|error| Exit::Unavailable.error(error))?, first.display());
    if options.open {
        crate::open_in_browser(&first);
    }
    Ok(Exit::Success)
}

/// Serves until the process is stopped.
pub fn listen(runs: &Path, port: u16, open: bool) -> CliResult {
    create_if_missing(runs)?;
    let (folder, index) = crate::runs::load(runs, false)?;
    let failed =
        |error: std::io::Error| Exit::Unavailable.error(format!("port {port}: {error}; choose another with `--port`"));
    let server = SiteServer::bind(folder, index, port).map_err(failed)?;
    let url = server.url().map_err(failed)?;
    println!("serving `{}` at {url}", runs.display());
    if open {
        match write_redirect(runs, &url) {
            // A browser that was not running yet keeps `xdg-open` from returning.
            Ok(page) => drop(base::thread::spawn(move || crate::open_in_browser(&page))),
            Err(error) => eprintln!("no browser could be opened ({error}); open the URL by hand"),
        }
    }
    match server.run().map_err(|error| Exit::Unavailable.error(error))? {}
}

/// Writes a private page that leads to the site. Other users could read the URL on a browser's command line.
fn write_redirect(runs: &Path, url: &str) -> std::io::Result<PathBuf> {
    let page = std::path::absolute(runs.join("assize-serve.html"))?;
    let _ = std::fs::remove_file(&page);
    let mut file = File::options().write(true).create_new(true).mode(0o600).open(&page)?;
    writeln!(file, r#"<!DOCTYPE html><meta http-equiv="refresh" content="0; url={url}"><a href="{url}">assize</a>"#)?;
    Ok(page)
}

/// The site may be opened before the first run.
fn create_if_missing(runs: &Path) -> CliResult<()> {
    if runs.exists() {
        return Ok(());
    }
    runner::folder::create_runs_folder(runs).map_err(|error| Exit::NoInput.error(error))?;
    eprintln!("note: there are no runs yet, so the folder `{}` was created", runs.display());
    Ok(())
}
