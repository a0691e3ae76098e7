//! Finds the values in manifests that must be redacted.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use plan::secret::{REDACTED, Secrets, is_distinctive, is_secret_name};
use serde_json::Value;

use super::object::{items, name_of, text};

/// The secrets in the Secrets, ConfigMaps, variables and command lines of these objects.
pub(super) fn find_secrets(objects: &[Value]) -> Secrets {
    let mut secrets = Secrets::default();
    for object in objects {
        let owner = name_of(object);
        for (key, value) in entries(object) {
            secrets.add_variable(key, &value, owner);
        }
        if object["kind"] == "Secret" {
            add_secret(&mut secrets, object);
        }
        for container in containers_in(object) {
            for variable in items(&container["env"]) {
                secrets.add_variable(text(&variable["name"]), &value_of(variable, objects), owner);
            }
            let words = ["command", "args"].into_iter().flat_map(|key| items(&container[key])).map(text);
            secrets.add_variable("", &Vec::from_iter(words).join(" "), owner);
        }
    }
    secrets
}

/// The text of a value in a Secret's `data`.
pub(super) fn decode(value: &str) -> Option<String> {
    String::from_utf8(BASE64_STANDARD.decode(value).ok()?).ok()
}

/// The values of a Secret need not look like secrets, and may be quoted in Base64.
fn add_secret(secrets: &mut Secrets, secret: &Value) {
    // A Secret also holds names such as `admin`, which would then vanish from all output.
    for (_, value) in entries(secret).into_iter().filter(|(key, it)| is_secret_name(key) || is_distinctive(it)) {
        secrets.add(value.trim(), REDACTED);
        secrets.add(&BASE64_STANDARD.encode(&value), REDACTED);
    }
    for (_, binary) in fields(&secret["data"]).filter(|(_, value)| decode(value).is_none()) {
        secrets.add(binary, REDACTED);
    }
}

/// The keys and texts of a Secret or a ConfigMap.
fn entries(object: &Value) -> Vec<(&str, String)> {
    let (plain, encoded) = match text(&object["kind"]) {
        "Secret" => ("stringData", "data"),
        "ConfigMap" => ("data", "binaryData"),
        _ => return Vec::new(),
    };
    let plain = fields(&object[plain]).map(|(key, value)| (key, value.to_string()));
    let decoded = fields(&object[encoded]).filter_map(|(key, value)| Some((key, decode(value)?)));
    plain.chain(decoded).collect()
}

fn fields(map: &Value) -> impl Iterator<Item = (&str, &str)> {
    map.as_object().into_iter().flatten().map(|(key, value)| (key.as_str(), text(value)))
}

/// Everything with variables or a command line, at any depth. Custom resources have these in any place.
fn containers_in(value: &Value) -> Vec<&Value> {
    match value {
        Value::Array(items) => items.iter().flat_map(containers_in).collect(),
        Value::Object(fields) => {
            let is_container = ["env", "command", "args"].into_iter().any(|key| value[key].is_array());
            fields.values().flat_map(containers_in).chain(is_container.then_some(value)).collect()
        }
        _ => Vec::new(),
    }
}

/// Follows a reference too, because the name of the variable may say more than the key that it refers to.
fn value_of(variable: &Value, objects: &[Value]) -> String {
    let referenced = |(field, kind): (&str, &str)| {
        let reference = variable["valueFrom"].get(field)?;
        let source = objects.iter().find(|object| object["kind"] == kind && reference["name"] == name_of(object))?;
        entries(source).into_iter().find(|(key, _)| reference["key"] == *key).map(|(_, value)| value)
    };
    let references = [("configMapKeyRef", "ConfigMap"), ("secretKeyRef", "Secret")];
    references.into_iter().find_map(referenced).unwrap_or_else(|| text(&variable["value"]).into())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const PASSWORD: &str = "pw-5Tn6c";

    fn object(kind: &str, field: &str, value: Value) -> Value {
        json!({ "kind": kind, "metadata": { "name": "shop" }, field: value })
    }

    #[test]
    fn a_password_is_found_wherever_it_is() {
        let container = json!({ "env": [{ "name": "DB_PASSWORD", "value": PASSWORD }] });
        let template = json!({ "template": { "spec": { "containers": [container] } } });
        let encoded = BASE64_STANDARD.encode(PASSWORD);
        let objects = [
            object("Pod", "spec", json!({ "restartPolicy": "Never", "initContainers": [container] })),
            object("Pod", "spec", json!({ "containers": [{ "args": ["--password", PASSWORD] }] })),
            object("DaemonSet", "spec", template.clone()),
            object("CronJob", "spec", json!({ "jobTemplate": { "spec": template } })),
            object("Database", "spec", json!({ "backup": container })),
            object("ConfigMap", "data", json!({ "SMTP_PASSWORD": PASSWORD })),
            object("ConfigMap", "data", json!({ "app.yaml": format!("port: 80\npassword: {PASSWORD}\n") })),
            object("ConfigMap", "binaryData", json!({ "password": encoded })),
            object("Secret", "data", json!({ "db": encoded })),
            object("Secret", "stringData", json!({ "url": format!("postgres://shop:{PASSWORD}@db") })),
        ];
        for object in objects {
            assert_eq!(find_secrets(std::slice::from_ref(&object)).redact(PASSWORD), REDACTED, "{object}");
        }
    }

    #[test]
    fn a_variable_says_which_value_of_a_config_map_is_a_password() {
        let reference = json!({ "configMapKeyRef": { "name": "shop", "key": "db" } });
        let container = json!({ "env": [{ "name": "DB_PASSWORD", "valueFrom": reference }] });
        let objects = [
            object("ConfigMap", "data", json!({ "db": PASSWORD, "mode": "production" })),
            object("Pod", "spec", json!({ "containers": [container] })),
        ];
        assert_eq!(find_secrets(&objects).redact(&format!("production {PASSWORD}")), "production [redacted]");
    }
}
