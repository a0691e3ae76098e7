//! `assize agent`: a load agent or the worker in a pod, which a controller starts. Also builds the job of `assize load
//! --agents` from its command line and input files.

use std::ffi::OsString;
use std::io;
use std::path::Path;
use std::time::Duration;

use base::io_error::at;
use clap::Args;
use load::agents::{AgentLoad, Job, MemoryFile};
use remote_backend::kubernetes;
use terminal::exit::{CliResult, Exit};

use crate::arguments::Command;
use crate::load::LoadOptions;

/// Options of `agent`.
#[derive(Args, Debug)]
pub struct AgentOptions {
    /// Whose agent it is
    #[arg(value_parser = [local_backend::AGENT_KIND, url_load::AGENT_KIND, kubernetes::worker::AGENT_KIND])]
    kind: String,
    /// After how many milliseconds a silent controller is given up
    max_silence_ms: u64,
}

/// Serves until the controller is gone.
pub fn command(options: &AgentOptions) -> CliResult {
    let max_silence = Duration::from_millis(options.max_silence_ms);
    let served = if options.kind == url_load::AGENT_KIND {
        load::agents::serve(max_silence, |job, _| build_url_load(job))
    } else if options.kind == kubernetes::worker::AGENT_KIND {
        kubernetes::worker::serve(max_silence)
    } else {
        local_backend::serve_as_agent(&::run::REGISTRY, max_silence)
    };
    served.map(|()| Exit::Success).map_err(|error| Exit::Unavailable.error(error))
}

/// The job for the agents of this `assize load`. The options then name copies of their files, since
/// a pipe can be read only once.
pub fn url_load_job(options: &mut LoadOptions) -> io::Result<(Job, Vec<MemoryFile>)> {
    let mut contents = Vec::new();
    let protocol = options.protocol.clone();
    let copies = copy_files(options, &mut |file| {
        let bytes = if protocol.proto.as_deref() == Some(file) {
            sut::proto_files::bundle(file, &protocol.proto_path).map_err(io::Error::other)?.into_bytes()
        } else {
            std::fs::read(file).map_err(|error| at(file, error))?
        };
        contents.push(bytes.clone());
        Ok(bytes)
    })?;
    Ok((Job::new(serde_json::to_value(Vec::from_iter(std::env::args_os()))?, contents), copies))
}

fn build_url_load(job: Job) -> Result<AgentLoad, String> {
    let words: Vec<OsString> = serde_json::from_value(job.description).map_err(|error| error.to_string())?;
    let (arguments, _) = crate::options::parse(words).map_err(|error| error.to_string())?;
    let Some(Command::Load { urls, mut options }) = arguments.command else { return Err("this is no load".into()) };
    let mut contents = job.files.into_iter();
    let copies = copy_files(&mut options, &mut |_| Ok(contents.next().unwrap_or_default()));
    let _copies = copies.map_err(|error| error.to_string())?;
    let control = ::load::Control::new();
    let (config, extras) = crate::load::read_config(&urls, &options, &control)?;
    url_load::agent_load(&config, &extras).map_err(|error| error.to_string())
}

/// Replaces the path in every input-file option by that of an in-memory copy. A new option of that
/// kind needs a line here.
fn copy_files(
    options: &mut LoadOptions,
    read: &mut dyn FnMut(&Path) -> io::Result<Vec<u8>>,
) -> io::Result<Vec<MemoryFile>> {
    let mut copies = Vec::new();
    let mut copy = |file: &Path| {
        let copy = MemoryFile::new(&read(file)?)?;
        let path = copy.path();
        copies.push(copy);
        io::Result::Ok(path)
    };
    if let Some(file) = options.data.as_deref().and_then(|data| data.strip_prefix('@')) {
        options.data = Some(format!("@{}", copy(Path::new(file))?.display()));
    }
    for file in
        [&mut options.ca, &mut options.cert, &mut options.key, &mut options.protocol.proto].into_iter().flatten()
    {
        *file = copy(file)?;
    }
    Ok(copies)
}
