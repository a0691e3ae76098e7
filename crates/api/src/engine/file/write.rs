//! Writes an API file.

use plan::toml_text::{key, list, readable_string};

use super::read::FORMAT;
use super::template::RequestTemplate;
use super::{ApiFile, ExistingParent, OperationKind};

const HEAD: &str = "\
# What assize has learnt about this API. Edit it, commit it, and give it to `assize explore --openapi`.
# An entry with `dropped` did not work. Add a `body`, a `before` or an `as`; the next search tries it again.
";

impl ApiFile {
    pub fn to_toml(&self) -> String {
        let mut out = TomlWriter(format!("{HEAD}format = {FORMAT}\nwrites = {}\n", self.writes));
        out.heading("[login]");
        out.request("sign_up", self.login.sign_up.as_ref());
        out.request("log_in", self.login.log_in.as_ref());
        out.text("token", &self.login.token);
        out.text("header", &self.login.header);
        out.text("query", &self.login.query);
        out.text("name", &self.login.name);
        out.request("csrf", self.login.csrf.as_ref());
        out.list("csrf_headers", &self.login.csrf_headers);
        out.request("own_user", self.login.own_user.as_ref());
        out.text("id", &self.login.id);
        if let Some(success) = &self.success {
            out.heading("[success]");
            out.text("field", &success.field);
            out.text("value", &success.value.to_string());
            out.text("missing", &success.missing.to_string());
        }
        // A list may need a given id.
        let mut parents = Vec::from_iter(&self.existing);
        parents.sort_by_key(|(_, parent)| matches!(parent, ExistingParent::Listed { .. }));
        for (name, parent) in parents {
            out.heading(&format!("[existing.{}]", key(name)));
            match parent {
                ExistingParent::Given(id) => out.text("id", id),
                ExistingParent::Listed { list, field } => {
                    out.request("list", Some(list));
                    out.text("field", field);
                }
            }
        }
        for resource in &self.resources {
            out.heading("[[resource]]");
            out.text("name", &resource.name);
            out.text("copy_of", resource.copy_of.as_deref().unwrap_or_default());
            out.request("create", Some(&resource.create));
            out.request("read", resource.read.as_ref());
            out.request("list", resource.list.as_ref());
            out.request("delete", resource.delete.as_ref());
            out.request("recreate", resource.recreate.as_ref());
            out.reads(&resource.reads);
            out.list("tables", &resource.tables);
            out.text("key", &resource.key);
            out.text("missing", &resource.missing);
            out.list("masks", &resource.masks);
            out.text("dropped", resource.dropped.as_deref().unwrap_or_default());
        }
        for operation in &self.operations {
            out.heading("[[operation]]");
            out.text("name", &operation.name);
            out.text("resource", &operation.resource);
            if self.resource(&operation.resource).is_some_and(|it| it.kind_of(&operation.request) != operation.kind) {
                let names = OperationKind::NAMES.iter().filter(|(_, kind)| *kind == operation.kind);
                names.for_each(|(name, _)| out.text("kind", name));
            }
            out.request_settings("", &operation.request);
            out.list("before", &operation.before);
            out.reads(&operation.reads);
            out.list("tables", &operation.tables);
            out.list("keys", &operation.keys);
            out.list("changes", &operation.changes);
            out.text("dropped", operation.dropped.as_deref().unwrap_or_default());
        }
        out.heading("# These were never sent. To test one, write an `[[operation]]` for it.\n[skipped]");
        for (endpoint, reason) in &self.skipped {
            out.text(&key(endpoint), reason);
        }
        out.0
    }
}

/// Leaves empty values out.
pub(super) struct TomlWriter(pub String);

impl TomlWriter {
    pub fn heading(&mut self, heading: &str) {
        self.0 += &format!("\n{heading}\n");
    }

    pub fn text(&mut self, key: &str, text: &str) {
        if !text.is_empty() {
            self.0 += &format!("{key} = {}\n", readable_string(text));
        }
    }

    pub fn list(&mut self, key: &str, texts: &[String]) {
        if !texts.is_empty() {
            self.0 += &format!("{key} = {}\n", list(texts));
        }
    }

    fn request(&mut self, key: &str, request: Option<&RequestTemplate>) {
        match request {
            Some(request) if is_one_line(request) => self.text(key, &request.line()),
            Some(request) => self.request_settings(&format!("{key}."), request),
            None => {}
        }
    }

    fn request_settings(&mut self, prefix: &str, request: &RequestTemplate) {
        self.text(&format!("{prefix}request"), &request.line());
        self.list(&format!("{prefix}headers"), &request.headers);
        self.text(&format!("{prefix}body"), &request.body);
        self.text(&format!("{prefix}as"), &request.user);
    }

    fn reads(&mut self, reads: &[RequestTemplate]) {
        if reads.iter().all(is_one_line) {
            return self.list("reads", &Vec::from_iter(reads.iter().map(RequestTemplate::line)));
        }
        let inline_table = |read| {
            let mut settings = TomlWriter(String::new());
            settings.request_settings("", read);
            format!("{{ {} }}", settings.0.trim_end().replace('\n', ", "))
        };
        self.0 += &format!("reads = [{}]\n", Vec::from_iter(reads.iter().map(inline_table)).join(", "));
    }
}

fn is_one_line(request: &RequestTemplate) -> bool {
    request.headers.is_empty() && request.body.is_empty() && request.user.is_empty()
}
