//! Finds the secrets of a Compose project. A secret is the value of a variable with a name like
//! `DB_PASSWORD`, or the password in a URL, if the project uses it and the files do not spell it out.
//! So are the long random words of its variables and of its `.env` files.

use std::collections::BTreeMap;
use std::io::Write;
use std::path::Path;
use std::process::Stdio;
use std::sync::Mutex;

use plan::secret::{REDACTED, Secrets, is_secret_name, password_in_url};
use serde_json::{Value, json};

use crate::compose::source::ComposeSource;

/// Names with their values.
type Variables = Vec<(String, String)>;

/// `written` is the text of the files. `config` and `stderr` are what `config` has printed.
pub(crate) fn register(source: &ComposeSource, written: &str, config: &Value, stderr: &str) {
    let inherited = std::env::vars_os();
    let inherited = inherited.filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()));
    let variables = dotenv(source).into_iter().chain(inherited).chain(source.env.clone()).chain(environments(config));
    let mut secrets = Secrets::default();
    for (name, value) in variables {
        let named = (is_secret_name(&name) && !is_path(&name, &value)).then_some(value.as_str());
        for secret in named.into_iter().chain(password_in_url(&value)) {
            if (mentions(config, secret) || stderr.contains(secret)) && !written.contains(secret) {
                secrets.add_with_items(secret, REDACTED);
            }
        }
    }
    plan::secret::register(secrets);
    register_undeclared(source, written, config);
}

/// A service may also read a `.env` file by itself, in its image or in a mounted folder.
fn register_undeclared(source: &ComposeSource, written: &str, config: &Value) {
    let mut variables = sut::dotenv::variables_at(source.folder());
    for service in config["services"].as_object().into_iter().flat_map(|services| services.values()) {
        let volumes = service["volumes"].as_array().into_iter().flatten();
        let mounted =
            volumes.filter_map(|volume| volume["source"].as_str().or_else(|| volume.as_str()?.split(':').next()));
        let paths = mounted.chain(service["build"]["context"].as_str()).map(Path::new);
        variables.extend(paths.filter(|path| path.is_absolute()).flat_map(sut::dotenv::variables_at));
    }
    variables.extend(environments(config));
    variables.retain(|(_, value)| !written.contains(value));
    let mut secrets = Secrets::default();
    secrets.add_variables(&variables, written);
    plan::secret::register_undeclared(secrets);
}

/// `PWD` and `DB_PASSWORD_FILE` are paths, but a key in Base64 may begin with a slash too.
fn is_path(name: &str, value: &str) -> bool {
    let looks_random = value.contains(char::is_uppercase) && value.contains(char::is_numeric);
    value.starts_with('/') && (!looks_random || name.ends_with("_FILE") || Path::new(value).exists())
}

fn mentions(config: &Value, secret: &str) -> bool {
    match config {
        Value::String(text) => text.replace("$$", "$").contains(secret),
        Value::Array(items) => items.iter().any(|item| mentions(item, secret)),
        Value::Object(fields) => fields.values().any(|value| mentions(value, secret)),
        scalar => scalar.to_string().contains(secret),
    }
}

/// The variables of all services, including those from `env_file`. `config` doubles each `$`.
fn environments(config: &Value) -> Variables {
    let services = config["services"].as_object().into_iter().flat_map(|services| services.values());
    let variables = services.filter_map(|service| service["environment"].as_object()).flatten();
    variables.filter_map(|(name, value)| Some((name.clone(), value.as_str()?.replace("$$", "$")))).collect()
}

/// The variables of `.env` that may hold secrets. The versions of Compose differ in their rules for
/// quotes, escapes, comments and `$`, so Compose is asked for the values if one has any of those.
fn dotenv(source: &ComposeSource) -> Variables {
    /// A search reads its plan for each run, and Compose may take a second.
    static ANSWERS: Mutex<BTreeMap<u64, Variables>> = Mutex::new(BTreeMap::new());
    let bytes = std::fs::read(source.folder().join(".env")).unwrap_or_default();
    let mut variables = Variables::new();
    let mut is_plain = true;
    for line in String::from_utf8_lossy(&bytes).split(['\n', '\r']) {
        let Some((before, value)) = line.split_once(['=', ':']) else { continue };
        let mut words = before.rsplit(|c: char| !c.is_ascii_alphanumeric() && c != '_');
        let Some(name) = words.find(|word| !word.is_empty()) else { continue };
        let is_assignment = !before.contains('#') && !name.starts_with(char::is_numeric);
        if is_assignment && (is_secret_name(name) || password_in_url(value).is_some()) {
            is_plain &= !value.contains(['"', '\'', '\\', '#', '$']);
            // Compose quotes a line that it refuses as it is written.
            variables.push((name.into(), value.trim().trim_matches(['"', '\'']).into()));
        }
    }
    if !is_plain {
        let key = base::Fingerprint::of(&(source.program.name(), &source.env, &bytes));
        let mut answers = base::thread::lock(&ANSWERS);
        let values = answers.entry(key).or_insert_with(|| interpolate(source, &variables).unwrap_or_default());
        variables.extend(values.clone());
    }
    variables
}

/// The values that Compose gives these variables, in a file that has nothing else.
fn interpolate(source: &ComposeSource, variables: &Variables) -> Option<Variables> {
    let environment = Value::from_iter(variables.iter().map(|(name, _)| (name, format!("${{{name}}}"))));
    let file = json!({ "version": "3", "services": { "variables": { "image": "none", "environment": environment } } });
    let mut command = source.program.command();
    command.args(["--project-name=variables", "--project-directory=.", "--file=-", "config"]);
    command.envs(&source.env).current_dir(source.folder());
    let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null()).spawn().ok()?;
    // If this fails, Compose has ended and prints no values.
    let _ = child.stdin.take()?.write_all(file.to_string().as_bytes());
    let output = child.wait_with_output().ok()?;
    Some(environments(&crate::compose::yaml::parse(&String::from_utf8_lossy(&output.stdout)).ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::compose::ComposeProgram;

    #[test]
    fn secrets_have_the_values_that_compose_reads() {
        let Ok(program) = ComposeProgram::find() else { return eprintln!("skipped: Compose is missing") };
        let folder = tempfile::tempdir().unwrap();
        let write = |name: &str, text: &str| std::fs::write(folder.path().join(name), text).unwrap();
        let lines = [
            "\u{feff}A_PW=apple#11 # a comment",
            r#"export B_PW = "ban\"ana 22" # another"#,
            "C_PW='chérry$33'",
            "PART=date",
            "D_PW=${PART}-4444",
            "E_PW=/Elder55+x",
            "DB=postgres://shop:fig-6666@db",
        ];
        write(".env", &lines.join("\r\n"));
        write("app.env", "G_PW='grape$77' # a comment\nG_PW_FILE=/run/secrets/g\nH=Xq7Lm2Vb9Tn4Rk8W\n");
        write(".env.local", "I=Gh5Jk8Lq2Wn7Rt4Yb9Vc");
        let environment = "{ALL: '${A_PW},${B_PW},${C_PW},${D_PW},${E_PW},${DB}', OPEN_PW: spelled-out}";
        write(
            "compose.yaml",
            &format!("services:\n  app: {{image: a, env_file: app.env, environment: {environment}}}"),
        );
        ComposeSource { program, files: vec![folder.path().join("compose.yaml")], ..Default::default() }
            .load()
            .unwrap();
        for secret in ["apple#11", "ban\"ana 22", "chérry$33", "date-4444", "/Elder55+x", "fig-6666", "grape$77"] {
            assert_eq!(plan::secret::redact(secret), REDACTED);
        }
        assert_eq!(plan::secret::redact("Xq7Lm2Vb9Tn4Rk8W Gh5Jk8Lq2Wn7Rt4Yb9Vc"), "[redacted] [redacted]");
        let public = "date spelled-out /run/secrets/g";
        assert_eq!(plan::secret::redact(public), public);
    }
}
