//! Copies the logs of all containers while they run. A deleted pod takes its logs with it, and the
//! kubelet keeps only those of a container's last two starts.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{self, BufRead as _, BufReader, BufWriter, Seek as _, Write as _};
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::SystemTime;

use base::thread::lock;
use deployments::kubernetes::{Pod, text};

use super::api::{self, ApiClient};

/// The logs of a run's pods.
pub(super) struct PodLogs {
    api: ApiClient,
    namespace: String,
    /// A pod that the run has attached to may have written much before.
    since: jiff::Timestamp,
    /// The starts of containers whose logs are copied, by their ids.
    followed: Mutex<BTreeSet<String>>,
    /// By the uid of a pod, an unnamed file of lines that each begin with their time. It may have secrets.
    files: Mutex<BTreeMap<String, Arc<Mutex<File>>>>,
}

impl PodLogs {
    pub fn new(api: ApiClient, namespace: &str) -> PodLogs {
        // The clocks of the cluster may be behind.
        let since = jiff::Timestamp::now() - jiff::SignedDuration::from_secs(10);
        PodLogs { api, namespace: namespace.into(), since, followed: Mutex::default(), files: Mutex::default() }
    }

    /// Begins to copy the logs of the pod's containers that have started since the last call.
    pub fn follow(&self, pod: &Pod) {
        let has_several = pod.all_containers().count() > 1;
        for container in pod.all_containers() {
            let earlier = text(&container.0["lastState"]["terminated"]["containerID"]);
            // While a container waits for its next start, its current log is that of the last one.
            for (id, is_previous) in [(earlier, earlier != container.id()), (container.id(), false)] {
                if !id.is_empty() && lock(&self.followed).insert(id.into()) {
                    let prefix = if has_several { format!("[{}] ", container.name()) } else { String::new() };
                    if let Err(error) = self.copy(pod, container.name(), is_previous, prefix) {
                        log::warn!("the log of `{}` is not copied: {error}", pod.name());
                    }
                }
            }
        }
    }

    fn copy(&self, pod: &Pod, container: &str, is_previous: bool, prefix: String) -> io::Result<()> {
        let mut files = lock(&self.files);
        if !files.contains_key(pod.uid()) {
            files.insert(pod.uid().into(), Arc::new(Mutex::new(tempfile::tempfile()?)));
        }
        let file = Arc::clone(&files[pod.uid()]);
        let path = format!(
            "{}/log?container={}&timestamps=true&sinceTime={}&{}=true",
            api::pod_path(&self.namespace, pod.name()),
            api::encode(container),
            api::encode(&format!("{:.0}", self.since)),
            if is_previous { "previous" } else { "follow" },
        );
        let api = self.api.clone();
        base::thread::spawn(move || {
            let response = api.stream(&path).map_err(|error| io::Error::other(error.to_string()))?;
            // The proxy must be able to end while this waits.
            drop(api);
            for line in response.split(b'\n') {
                let line = String::from_utf8_lossy(&line?).into_owned();
                let (time, text) = line.split_once(' ').unwrap_or((&line, ""));
                lock(&file).write_all(format!("{time} {prefix}{text}\n").as_bytes())?;
            }
            io::Result::Ok(())
        });
        Ok(())
    }

    /// Passes on each line of a pod with its time, without secrets.
    pub fn read(&self, uid: &str, visit: &mut dyn FnMut(SystemTime, &str) -> io::Result<()>) -> io::Result<()> {
        let Some(file) = lock(&self.files).get(uid).cloned() else { return Ok(()) };
        let mut file = lock(&file);
        file.rewind()?;
        let read = BufReader::new(&*file).lines().try_for_each(|line| {
            let line = line?;
            let timed =
                line.split_once(' ').and_then(|(time, text)| Some((time.parse::<jiff::Timestamp>().ok()?, text)));
            timed.map_or(Ok(()), |(time, text)| {
                visit(SystemTime::UNIX_EPOCH + time.as_duration().unsigned_abs(), &plan::secret::redact(text))
            })
        });
        file.seek(io::SeekFrom::End(0)).and(read)
    }

    /// Writes `nodes/NAME/log` for each uid and name. The pods of one name follow each other.
    pub fn save(&self, names: &[(String, String)], folder: &Path) -> io::Result<()> {
        for name in BTreeSet::from_iter(names.iter().map(|(_, name)| name)) {
            let folder = folder.join("nodes").join(name);
            fs::create_dir_all(&folder)?;
            let mut log = BufWriter::new(File::create(folder.join("log"))?);
            for (uid, _) in names.iter().filter(|(_, other)| other == name) {
                self.read(uid, &mut |_, text| writeln!(log, "{text}"))?;
            }
            log.flush()?;
        }
        Ok(())
    }
}
