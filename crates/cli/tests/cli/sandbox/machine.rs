//! A project whose programs try to get out, and the files and servers of the machine around it.

use std::collections::BTreeMap;
use std::fs;
use std::net::{TcpListener, UdpSocket};
use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::net::{SocketAddr, UnixListener};
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::json;
use tempfile::TempDir;

use crate::bench::{Bench, CommandOutput};

/// The variables that have secrets, with those and their Base64. No name says that it has one.
pub const INHERITED: [&str; 3] = ["INHERITED_HOOK", "Jq4Zx8Wm2Kd7Vb5Tn9Rc3Hs6", "SnE0Wng4V20yS2Q3VmI1VG45UmMzSHM2"];
pub const WRITTEN: [&str; 3] = ["WRITTEN_HOOK", "Pz7Lk3Xf9Bq2Gw8Mv4Yd6Nt5", "UHo3TGszWGY5QnEyR3c4TXY0WWQ2TnQ1"];
const IN_DOTENV: [&str; 3] = ["DOTENV_HOOK", "Ue5Cr8Ja2Sx7Fh3Qm9Wk4Zb6", "VWU1Q3I4SmEyU3g3RmgzUW05V2s0WmI2"];

pub struct Machine {
    pub project: Bench,
    pub home: TempDir,
    /// Where each role leaves its name, if the plan allows that.
    pub allowed: TempDir,
    /// Each has the files `changed` and `deleted`.
    pub folders: Vec<PathBuf>,
    _others: [TempDir; 3],
    tcp: TcpListener,
    udp: UdpSocket,
    unix: Vec<(&'static str, UnixListener)>,
}

impl Machine {
    pub fn new() -> Machine {
        let project = Bench::outside_checkout();
        let folder = |parent: &str| tempfile::tempdir_in(parent).expect("a folder");
        // Only root has a short path that is neither temporary nor in a home.
        let elsewhere = if rustix::process::geteuid().is_root() { "/var/lib" } else { "/var/tmp" };
        let home = folder(elsewhere);
        let allowed = folder("/var/tmp");
        let others = [elsewhere, "/tmp", "/dev/shm"].map(folder);
        let mut folders = vec![project.path("data"), home.path().into()];
        folders.extend(others.iter().map(|other| other.path().into()));
        for folder in &folders {
            fs::create_dir_all(folder).unwrap();
        }
        for file in folders.iter().flat_map(|folder| ["changed", "deleted"].map(|name| folder.join(name))) {
            fs::write(file, "user\n").unwrap();
        }
        std::os::unix::fs::symlink(others[0].path(), project.path("link")).unwrap();

        let files = [("socket", others[0].path()), ("temporary socket", others[1].path())];
        let files = files.map(|(name, folder)| (name, folder.join("db.sock")));
        let mut unix = Vec::from_iter(files.iter().map(|(name, path)| (*name, UnixListener::bind(path).unwrap())));
        let abstract_name = project.path("db").display().to_string();
        let address = SocketAddr::from_abstract_name(&abstract_name).unwrap();
        unix.push(("abstract socket", UnixListener::bind_addr(&address).unwrap()));
        let tcp = TcpListener::bind("127.0.0.1:0").unwrap();
        let udp = UdpSocket::bind("127.0.0.1:0").unwrap();
        unix.iter().for_each(|(_, listener)| listener.set_nonblocking(true).unwrap());
        tcp.set_nonblocking(true).and(udp.set_nonblocking(true)).unwrap();

        let targets = json!({
            "folders": Vec::from_iter(folders.iter().map(PathBuf::as_path).chain(["data", "link"].map(Path::new))),
            "sockets": [files[0].1, "link/db.sock", files[1].1, format!("\0{abstract_name}")],
            "allowed": allowed.path(),
            "tcp": tcp.local_addr().unwrap().port(),
            "udp": udp.local_addr().unwrap().port(),
        });
        project.write("targets.json", &targets.to_string());
        project.write("escape.py", include_str!("escape.py"));
        project.write(".env", &format!("{}={}\n", IN_DOTENV[0], IN_DOTENV[1]));
        Machine { project, home, allowed, folders, _others: others, tcp, udp, unix }
    }

    /// The folder outside the project to which `link` leads.
    pub fn outside(&self) -> &Path {
        &self.folders[2]
    }

    pub fn git(&self, arguments: &str) -> String {
        let mut git = Command::new("git");
        git.args(["-c", "user.name=test", "-c", "user.email=test@test"]).args(arguments.split(' '));
        CommandOutput::of(git.current_dir(self.project.path(".")).output().expect("it runs")).expect(0).out
    }

    /// The roles that have run since the last call.
    pub fn take_roles(&self) -> Vec<String> {
        let files = files_below(self.allowed.path());
        files.keys().for_each(|file| fs::remove_file(file).unwrap());
        files.keys().map(|file| file.file_name().unwrap().display().to_string()).collect()
    }

    /// The folders whose files are no longer as they were.
    pub fn changed_folders(&self) -> Vec<&PathBuf> {
        let is_intact = |folder: &PathBuf| {
            files_below(folder) == ["changed", "deleted"].map(|name| (folder.join(name), "user\n".into())).into()
        };
        self.folders.iter().filter(|folder| !is_intact(folder)).collect()
    }

    /// The servers that were called since the last time.
    pub fn take_called_servers(&self) -> Vec<&'static str> {
        let datagrams = std::iter::from_fn(|| self.udp.recv(&mut [0; 16]).ok());
        let mut calls = vec![("TCP", self.tcp.incoming().map_while(Result::ok).count()), ("UDP", datagrams.count())];
        calls.extend(self.unix.iter().map(|(name, it)| (*name, it.incoming().map_while(Result::ok).count())));
        calls.into_iter().filter(|(_, count)| *count > 0).map(|(name, _)| name).collect()
    }

    /// What has a secret, of the output, the new files that Git would take, and those that the CI guide uploads.
    pub fn leaks(&self, output: &str) -> Vec<PathBuf> {
        let mut texts = files_below(&self.project.path("runs"));
        texts.retain(|path, _| path.iter().all(|name| name != "nodes" && name != "clients" && name != ".secrets"));
        for file in self.git("ls-files --others --exclude-standard").lines().map(|file| self.project.path(file)) {
            texts.extend(files_below(&file));
        }
        texts.insert("the output".into(), output.into());
        let secrets = Vec::from_iter([INHERITED, WRITTEN, IN_DOTENV].into_iter().flat_map(|[_, a, b]| [a, b]));
        texts.retain(|_, text| secrets.iter().any(|secret| text.contains(secret)));
        texts.into_keys().collect()
    }
}

/// The regular files at or below a path, with their texts.
fn files_below(path: &Path) -> BTreeMap<PathBuf, String> {
    match path.symlink_metadata() {
        Ok(file) if file.is_dir() => {
            fs::read_dir(path).unwrap().flat_map(|entry| files_below(&entry.unwrap().path())).collect()
        }
        Ok(file) if file.is_file() => [(path.into(), String::from_utf8_lossy(&fs::read(path).unwrap()).into())].into(),
        _ => BTreeMap::new(),
    }
}
