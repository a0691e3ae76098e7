//! Command lines for OpenSSH. The user's config, agent, jump hosts and host key checks all apply.

use std::fmt;
use std::process::Command;

/// A host, as `ssh` names it: an alias of the user's config, `user@host` or `ssh://user@host:port`.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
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
        // The first value of an option wins, so the user's come first. Nobody can answer a prompt.
        command.args(&self.options).args(["-T", "-o", "BatchMode=yes", "-o", "ConnectTimeout=15"]);
        // ssh joins its words with spaces for the login shell, so they are quoted here.
        command.arg("--").arg(&self.destination).args(words.into_iter().map(quote));
        command
    }
}

impl fmt::Display for SshHost {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.destination)
    }
}

fn quote(word: &str) -> String {
    format!("'{}'", word.replace('\'', r"'\''"))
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
}
