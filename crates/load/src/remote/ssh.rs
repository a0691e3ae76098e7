//! Command lines for OpenSSH. The user's config, agent, jump hosts and host key checks all apply.

use std::fmt;
use std::process::{Command, Stdio};
use std::sync::LazyLock;

/// Options for non-interactive use, which override the user's config.
const OPTIONS: [&str; 7] = [
    // Nobody can answer a prompt.
    "BatchMode=yes",
    "ConnectTimeout=15",
    "RemoteCommand=none",
    // A `LocalCommand` would share our stdin and stdout.
    "PermitLocalCommand=no",
    // Another connection to the host may hold the forwarded ports.
    "ExitOnForwardFailure=no",
    // An existing master is used. Ours would outlive the run, or end the user's sessions with it.
    "ControlMaster=no",
    // `QUIET` hides why a login failed, and `DEBUG` buries it.
    "LogLevel=INFO",
];

/// Further such options, which older OpenSSH rejects. `IgnoreUnknown` would replace the user's
/// value.
const NEWER_OPTIONS: [&str; 3] = ["SessionType=default", "StdinNull=no", "ForkAfterAuthentication=no"];

static HAS_NEWER_OPTIONS: LazyLock<bool> = LazyLock::new(|| {
    let mut ssh = Command::new("ssh");
    ssh.args(NEWER_OPTIONS.iter().flat_map(|option| ["-o", option])).arg("-V").stdin(Stdio::null());
    ssh.output().is_ok_and(|output| output.status.success())
});

/// A host, as `ssh` names it: an alias of the user's config, `user@host` or `ssh://user@host:port`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SshHost {
    destination: String,
    /// Further arguments of `ssh`, such as `-F` and a file.
    pub options: Vec<String>,
    /// Whether commands run under `sudo -n`, unless the login is root.
    pub sudo: bool,
    /// Where a worker's temporary folder is created; by default in `$TMPDIR` or `/tmp`.
    pub folder: Option<String>,
}

impl SshHost {
    /// # Errors
    /// If `ssh` would take the text for an option, or for more than one word.
    pub fn new(destination: &str) -> Result<SshHost, String> {
        let splits = |c: char| c.is_whitespace() || c.is_control();
        if destination.is_empty() || destination.starts_with('-') || destination.contains(splits) {
            return Err(format!("`{}` is no host; write it like `db1` or `admin@db1`", destination.escape_debug()));
        }
        Ok(SshHost { destination: destination.to_string(), options: Vec::new(), sudo: false, folder: None })
    }

    /// Runs a one-line script in the host's `sh`. The arguments arrive unchanged, as `$1`, `$2`, ...
    pub fn script(&self, script: &str, arguments: &[&str]) -> Command {
        // sudo would drop the login's programs, and the address at which the host was reached.
        const AS_ROOT: &str =
            r#"[ "$(id -u)" = 0 ] && exec "$@"; exec sudo -n env "PATH=$PATH" "SSH_CONNECTION=$SSH_CONNECTION" "$@""#;
        let as_root: &[&str] = if self.sudo { &["sh", "-c", AS_ROOT, "sh"] } else { &[] };
        let words = [as_root, &["sh", "-c", script, "sh"], arguments].concat();
        let mut command = Command::new("ssh");
        // The first value of an option wins, so the user's come first.
        let options = OPTIONS.iter().chain(NEWER_OPTIONS.iter().filter(|_| *HAS_NEWER_OPTIONS));
        command.args(&self.options).arg("-T").args(options.flat_map(|option| ["-o", option]));
        // ssh joins its words with spaces for the login shell, so they are quoted here.
        command.arg("--").arg(&self.destination).args(words.into_iter().map(base::escape::shell_word));
        command
    }
}

impl fmt::Display for SshHost {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.destination)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn arguments_pass_the_login_shell_unchanged() {
        let arguments = ["two words", "it's", r#""$HOME" `id` \"#, ""];
        let command = SshHost::new("db1").unwrap().script(r#"printf '%s|' "$@""#, &arguments);
        let words = command.get_args().skip_while(|word| *word != "db1").skip(1);
        let line: Vec<&str> = words.map(|word| word.to_str().unwrap()).collect();
        let output = Command::new("sh").arg("-c").arg(line.join(" ")).output().unwrap();
        assert_eq!(String::from_utf8(output.stdout).unwrap(), arguments.join("|") + "|");
    }

    #[test]
    fn an_option_is_no_host() {
        assert!(SshHost::new("-oProxyCommand=true").is_err());
        assert!(SshHost::new("db1 db2").is_err());
    }

    #[test]
    fn settings_for_interactive_logins_are_overridden() {
        if !*HAS_NEWER_OPTIONS {
            return;
        }
        let config = "Port 2222\nRemoteCommand tmux\nRequestTTY force\nSessionType none\nStdinNull yes\n\
            ForkAfterAuthentication yes\nPermitLocalCommand yes\nExitOnForwardFailure yes\nControlMaster auto\n";
        let file = std::env::temp_dir().join(format!("assize-ssh-config-{}", std::process::id()));
        std::fs::write(&file, config).unwrap();
        let mut host = SshHost::new("db1").unwrap();
        // `-G` prints the settings in effect, and does not connect.
        host.options = vec!["-G".into(), "-F".into(), file.display().to_string()];
        let output = host.script("true", &[]).output().unwrap();
        std::fs::remove_file(file).unwrap();
        let settings = String::from_utf8(output.stdout).unwrap();
        let wanted = "port 2222,requesttty false,sessiontype default,stdinnull no,forkafterauthentication no,\
            permitlocalcommand no,exitonforwardfailure no,controlmaster false";
        for wanted in wanted.split(',') {
            assert!(settings.lines().any(|line| line == wanted), "{wanted} in {settings}");
        }
    }
}
