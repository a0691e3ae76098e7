//! Reads the files that a plan refers to: a trace of operations to replay, the data of HTTP
//! scenarios, and the `.proto` files of gRPC.

use std::collections::BTreeMap;
use std::io::Read as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use base64::Engine as _;
use plan::{Diagnostics, Document, Table};
use workload::records::Dataset;
use workload::{Arrivals, Profile, scenario, trace};

/// Seconds added to the load phase for the response to a trace's last operation.
const LAST_RESPONSE_SECONDS: f64 = 0.1;

/// Reads the files that the plan names: a trace, or the data of scenarios. Returns their settings
/// and paths as TOML, for a plan that is kept elsewhere.
pub(crate) fn attach(document: &mut Document, plan: &str) -> Result<Vec<(String, String)>, Diagnostics> {
    let trace = attach_trace(document, plan)?.map(|file| ("workload.file".to_string(), file));
    let data = attach_data(document, plan);
    attach_uploads(document, plan);
    Ok(trace.into_iter().chain(data).chain(attach_proto(document, plan)).collect())
}

/// Reads `client.proto` with its imports.
fn attach_proto(document: &mut Document, plan: &str) -> Vec<(String, String)> {
    let root = document.root();
    let Some(client) = root.table("client").filter(|it| it.keys().contains(&"proto")) else { return Vec::new() };
    let locate = |name: &String| std::path::absolute(find(plan, name)).unwrap_or_default();
    let Some(file) = client.get("proto").as_ref().map(locate) else { return Vec::new() };
    let folders: Vec<PathBuf> = client.get::<Vec<String>>("proto_path").iter().flatten().map(locate).collect();
    document.attach("client.proto", sut::proto_files::bundle(&file, &folders));
    let quoted = |path: &PathBuf| plan::toml_text::string(&path.display().to_string());
    let list = format!("[{}]", folders.iter().map(quoted).collect::<Vec<_>>().join(", "));
    let list = (!folders.is_empty()).then(|| ("client.proto_path".to_string(), list));
    list.into_iter().chain([("client.proto".to_string(), quoted(&file))]).collect()
}

/// Reads the plan's trace, if it has one, and returns its path. The load phase is as long as the
/// trace unless the plan sets it.
fn attach_trace(document: &mut Document, plan: &str) -> Result<Option<String>, Diagnostics> {
    let root = document.root();
    let Some(section) = root.table("workload").filter(is_trace) else { return Ok(None) };
    let Some(name) = section.get::<String>("file") else { return Ok(None) };
    let speed: f64 = section.get_or_declared(trace::TRACE.options, "speed");
    let phases = root.table("phases").map_or(Vec::new(), |phases| phases.keys());
    let [has_warmup, has_load] = ["warmup", "load"].map(|key| phases.contains(&key));
    let (text, file) = read_file(plan, &name, &section);
    let length = text.as_ref().ok().and_then(|text| trace::length(text, speed));
    document.attach("workload.file", text);
    if !has_warmup {
        document.set("phases.warmup", "0s")?;
    }
    if let Some(length) = length.filter(|length| !has_load && length.is_finite()) {
        document.set("phases.load", &format!("{}ms", ((length + LAST_RESPONSE_SECONDS) * 1e3).ceil()))?;
    }
    Ok(Some(file))
}

/// Reads the data files of the plan's virtual users.
fn attach_data(document: &mut Document, plan: &str) -> Vec<(String, String)> {
    let files: Vec<_> = {
        let root = document.root();
        let section = root.table("workload").filter(|section| is_of_kind(section, scenario::OBJECT));
        let Some(data) = section.and_then(|section| section.table("data")) else { return Vec::new() };
        let datasets = Dataset::all_from_plan(&root);
        let read = |table: Table<'_>| {
            let name: String = table.get("file")?;
            let content = match datasets.iter().find(|dataset| dataset.placeholder() == name) {
                Some(dataset) => (generate(dataset), plan::toml_text::string(&name)),
                None => read_file(plan, &name, &table),
            };
            Some((format!("{}.file", table.path()), content))
        };
        data.keys().into_iter().filter_map(|name| data.table(name)).filter_map(read).collect()
    };
    let attached = files.into_iter().map(|(setting, (text, file))| {
        document.attach(&setting, text);
        (setting, file)
    });
    attached.collect()
}

/// The settings of `[workload]` that name files for users to send.
pub(super) fn uploads<'d>(workload: &Table<'d>) -> Vec<(Table<'d>, &'static str)> {
    if is_of_kind(workload, scenario::OBJECT) { scenario::upload_settings(workload) } else { Vec::new() }
}

/// Reads the files that users send, and attaches them in Base64. The stored plan gets their full
/// paths.
fn attach_uploads(document: &mut Document, plan: &str) {
    let read = |(table, key): (Table<'_>, &str)| {
        let name: String = table.get(key)?;
        let (file, content) = match scenario::upload_names(&document.root().table("workload")?, &name) {
            None => (find(plan, &name), read_upload(&find(plan, &name))),
            Some(names) => {
                // The first row decides whether the files are beside the plan.
                let is_here = names.iter().flatten().next().is_some_and(|first| find(plan, first) == Path::new(first));
                let folder = Path::new(plan).parent().filter(|_| !is_here).unwrap_or(Path::new(""));
                (folder.join(&name), names.and_then(|names| read_uploads(folder, &names)))
            }
        };
        let is_literal = table.unexpanded().get::<String>(key)? == name;
        // Symbolic links stay, because the name of the file is sent.
        let path = std::path::absolute(&file).ok().filter(|_| is_literal);
        Some((format!("{}.{key}", table.path()), content, path))
    };
    let settings = document.root().table("workload").map_or(Vec::new(), |workload| uploads(&workload));
    let mut paths = BTreeMap::new();
    for (setting, content, path) in Vec::from_iter(settings.into_iter().filter_map(read)) {
        document.attach(&setting, content);
        paths.extend(path.map(|path| (setting, path.display().to_string())));
    }
    document
        .edit_strings(&mut |setting, _, text| paths.get(setting).into_iter().for_each(|path| text.clone_from(path)));
}

fn read_upload(file: &Path) -> Result<String, String> {
    const MAX_BYTES: u64 = 64 << 20;
    let mut bytes = Vec::new();
    let error = match std::fs::File::open(file).and_then(|file| file.take(MAX_BYTES + 1).read_to_end(&mut bytes)) {
        Ok(length) if length as u64 > MAX_BYTES => std::io::Error::other("a file to send may have at most 64 MiB"),
        Ok(_) => return Ok(base64::engine::general_purpose::STANDARD.encode(bytes)),
        Err(error) => error,
    };
    Err(base::io_error::at(file, error).to_string())
}

/// The files that rows choose, one on each line. Virtual users keep them all in memory.
fn read_uploads(folder: &Path, names: &[String]) -> Result<String, String> {
    const MAX_BYTES: usize = 256 << 20;
    names.iter().try_fold(String::new(), |lines, name| match lines + &read_upload(&folder.join(name))? {
        lines if lines.len() / 4 * 3 > MAX_BYTES => Err("the files of all rows may have at most 256 MiB".into()),
        lines => Ok(lines + "\n"),
    })
}

/// Generates a dataset as JSON. Virtual users keep it in memory, so its size is limited.
fn generate(dataset: &Dataset) -> Result<String, String> {
    const MAX_BYTES: usize = 256 << 20;
    // Pages that stay untouched cost no memory.
    let mut out = std::io::Cursor::new(vec![0; MAX_BYTES].into_boxed_slice());
    dataset.write_json(&mut out).map_err(|_| format!("`{}` has more than 256 MiB", dataset.placeholder()))?;
    Ok(String::from_utf8_lossy(&out.get_ref()[..out.position() as usize]).into_owned())
}

/// The file's text or the read error, and its path as a TOML value. A path with a variable is kept
/// as written.
fn read_file(plan: &str, name: &str, section: &Table<'_>) -> (Result<String, String>, String) {
    let file = find(plan, name);
    let text = base::text::read(&file).map_err(|error| base::io_error::at(&file, error).to_string());
    let file = std::fs::canonicalize(&file).unwrap_or(file);
    let unexpanded = section.unexpanded().get::<String>("file").filter(|unexpanded| unexpanded != name);
    (text, plan::toml_text::string(&unexpanded.unwrap_or_else(|| file.display().to_string())))
}

fn is_trace(section: &Table<'_>) -> bool {
    is_of_kind(section, trace::TRACE.name)
}

fn is_of_kind(section: &Table<'_>, name: &str) -> bool {
    section.get::<String>("kind").is_some_and(|kind| kind == name)
}

/// Looks for a file beside the plan, and then in the current folder.
fn find(plan: &str, name: &str) -> PathBuf {
    let beside = Path::new(plan).parent().unwrap_or(Path::new("")).join(name);
    if beside.exists() { beside } else { PathBuf::from(name) }
}

/// The load profile of a trace. Reports an error if the plan also sets a rate or a warm-up.
pub(crate) fn profile(root: &Table<'_>, arrivals: Arrivals, warmup: Duration) -> Option<Profile> {
    if super::agent::has_profile(root) {
        let load = root.section("load");
        load.error(
            "",
            "a trace sets its own arrival times",
            "take `[load]` out; `workload.speed = 2` replays it twice as fast",
        );
        load.give_up();
        return None;
    }
    if !warmup.is_zero() {
        let help = "take it out: the load phase begins with the first operation of the trace";
        root.section("phases").error("warmup", "a trace has no warm-up", help);
        return None;
    }
    Some(Profile::Open(arrivals))
}

/// A stored plan in which a trace is replaced by a register workload, which needs no file.
pub(crate) fn without_trace(text: &str) -> Result<String, Diagnostics> {
    let mut document = Document::parse("plan.toml", text)?;
    if !document.root().table("workload").is_some_and(|section| is_trace(&section)) {
        return Ok(text.to_string());
    }
    ["workload.kind", "workload.file", "workload.speed"].iter().for_each(|path| document.remove(path));
    document.set("load.rate", "1/s")?;
    Ok(document.effective())
}
