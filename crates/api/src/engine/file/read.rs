//! Reads an API file, with the diagnostics of plans.

use plan::{Document, Table};
use serde_json::Value;

use super::FileErrors;
use super::template::{ETAG, EXISTING, LOGIN_ID, RequestTemplate};
use super::{ApiFile, ApiOperation, ApiResource, ExistingParent, LoginMethod, OperationKind, SuccessField};

pub(super) const FORMAT: u64 = 1;
const METHODS: [&str; 5] = ["GET", "POST", "PUT", "PATCH", "DELETE"];
const BUILT_IN: [&str; 9] = ["unique", "uuid", "word", "login", LOGIN_ID, "email", "password", "basic", ETAG];

impl ApiFile {
    pub fn parse(name: &str, text: &str) -> Result<ApiFile, FileErrors> {
        let document = Document::parse(name, text)?;
        let root = document.root();
        if root.get::<u64>("format").is_some_and(|format| format > FORMAT) {
            return Err(FileErrors::one(format!("`{name}` is from a newer release of assize")));
        }
        let mut api = ApiFile { writes: root.get("writes").unwrap_or(0), ..ApiFile::default() };
        api.login = api.read_login(&root.section("login"));
        api.success = read_success(&root.section("success"));
        let existing = root.section("existing");
        for name in existing.keys() {
            api.read_existing(name, &existing.section(name));
        }
        for table in root.tables("resource") {
            api.read_resource(&table);
        }
        for table in root.tables("operation") {
            api.read_operation(&table);
        }
        let skipped = root.section("skipped");
        api.skipped = skipped.keys().into_iter().map(|key| (key.into(), text_of(&skipped, key))).collect();
        document.finish()?;
        Ok(api)
    }

    fn read_login(&self, table: &Table<'_>) -> LoginMethod {
        let [sign_up, log_in, csrf, own_user] =
            ["sign_up", "log_in", "csrf", "own_user"].map(|key| self.read_request(table, key));
        let [token, header, query, name, id] =
            ["token", "header", "query", "name", "id"].map(|key| text_of(table, key));
        let csrf_headers = table.get("csrf_headers").unwrap_or_default();
        LoginMethod { sign_up, log_in, token, header, query, name, csrf, csrf_headers, own_user, id }
    }

    fn read_existing(&mut self, name: &str, table: &Table<'_>) {
        let parent = match self.read_request(table, "list") {
            Some(list) => ExistingParent::Listed { list, field: table.need("field").unwrap_or_default() },
            None => ExistingParent::Given(table.unexpanded().need("id").unwrap_or_default()),
        };
        self.existing.insert(name.into(), parent);
    }

    fn read_resource(&mut self, table: &Table<'_>) {
        let name: String = table.need("name").unwrap_or_default();
        if self.resource(&name).is_some() {
            table.error("name", format!("there are two resources `{name}`"), "rename one");
        }
        let create = self.read_request(table, "create");
        if create.is_none() {
            table.error("create", "a resource needs `create`", "add `create.request = \"POST /notes\"`");
        }
        let copy_of: Option<String> = table.get("copy_of");
        if copy_of.as_ref().is_some_and(|original| self.resource(original).is_none()) {
            table.error("copy_of", "there is no such resource above this one", "give its `name`");
        }
        // Its other requests may name it.
        self.resources.push(ApiResource { name: name.clone(), ..ApiResource::default() });
        let [read, list, delete, recreate] =
            ["read", "list", "delete", "recreate"].map(|key| self.read_request(table, key));
        let tables: Vec<String> = table.get("tables").unwrap_or_default();
        if read.is_none() && list.is_none() && tables.is_empty() {
            table.error(
                "read",
                "a resource needs `read` or `list`",
                format!("add `read = \"GET /notes/{{{name}.id}}\"`"),
            );
        }
        if delete.as_ref().is_some_and(|delete| !delete.resource_names().contains(name.as_str())) {
            table.error("delete", "this would delete more than the created object", format!("use `{{{name}.id}}`"));
        }
        let resource = ApiResource {
            name,
            create: create.unwrap_or_default(),
            read,
            list,
            delete,
            recreate,
            reads: self.read_reads(table),
            tables,
            key: text_of(table, "key"),
            missing: text_of(table, "missing"),
            copy_of,
            masks: table.get("masks").unwrap_or_default(),
            dropped: table.unexpanded().get("dropped"),
        };
        self.resources.pop();
        self.resources.push(resource);
    }

    fn read_operation(&mut self, table: &Table<'_>) {
        let request = self.read_request_table(table);
        let name =
            table.get("name").unwrap_or_else(|| format!("{} {}", request.line(), request.body).trim().to_string());
        if self.operation(&name).is_some() {
            table.error("name", format!("there are two operations `{name}`"), "rename one");
        }
        let before: Vec<String> = table.get("before").unwrap_or_default();
        if let Some(unknown) = before.iter().find(|name| self.operation(name).is_none()) {
            table.error("before", format!("there is no operation `{unknown}` above this one"), "give its `name`");
        }
        let resource = match table.get::<String>("resource") {
            Some(name) => self.resource(&name),
            None => self.needs(&request).pop(),
        };
        let Some(resource) = resource else {
            table.give_up();
            return table.error("request", "the operation has no resource", "name a created object, as in `{note.id}`");
        };
        self.operations.push(ApiOperation {
            before,
            kind: table.choice("kind", &OperationKind::NAMES).unwrap_or(resource.kind_of(&request)),
            tables: table.get("tables").unwrap_or_default(),
            keys: table.unexpanded().get("keys").unwrap_or_default(),
            reads: self.read_reads(table),
            changes: table.get("changes").unwrap_or_default(),
            dropped: table.unexpanded().get("dropped"),
            ..resource.operation(name, request)
        });
    }

    fn read_reads(&self, table: &Table<'_>) -> Vec<RequestTemplate> {
        if table.has_tables("reads") {
            return table.tables("reads").iter().map(|read| self.read_request_table(read)).collect();
        }
        let lines: Vec<String> = table.get("reads").unwrap_or_default();
        lines.iter().map(|line| self.checked(table, "reads", from_line(line))).collect()
    }

    /// A request is a line like `GET /notes`, or a table.
    fn read_request(&self, table: &Table<'_>, key: &str) -> Option<RequestTemplate> {
        if table.has_tables(key) {
            return Some(self.read_request_table(&table.section(key)));
        }
        Some(self.checked(table, key, from_line(&table.get::<String>(key)?)))
    }

    fn read_request_table(&self, table: &Table<'_>) -> RequestTemplate {
        let request = RequestTemplate {
            headers: table.get("headers").unwrap_or_default(),
            body: text_of(table, "body"),
            user: text_of(table, "as"),
            ..from_line(&table.need("request").unwrap_or("GET /".to_string()))
        };
        self.checked(table, "request", request)
    }

    fn checked(&self, table: &Table<'_>, key: &str, request: RequestTemplate) -> RequestTemplate {
        let is_path = request.path.starts_with('/') && !request.path.contains(char::is_whitespace);
        if !METHODS.contains(&request.method.as_str()) || !is_path {
            table.error(key, "this is not a method and a path", "write it like `POST /notes`");
        }
        let is_known = |placeholder: &&str| match placeholder.split_once('.') {
            Some((name, _)) => name == "login" || self.resource(name).is_some(),
            None => match placeholder.strip_prefix(EXISTING) {
                Some(name) => self.existing.contains_key(name),
                None => BUILT_IN.contains(placeholder),
            },
        };
        if let Some(unknown) = request.placeholders().find(|placeholder| !is_known(placeholder)) {
            let help = format!(
                "there are `{{RESOURCE.FIELD}}` for the resources above, and `{{{}}}`",
                BUILT_IN.join("}`, `{")
            );
            table.error(key, format!("`{{{unknown}}}` is no placeholder"), help);
        }
        request
    }
}

fn read_success(table: &Table<'_>) -> Option<SuccessField> {
    let [field, value, missing] = ["field", "value", "missing"].map(|key| text_of(table, key));
    let json = |key: &str, text: &str| {
        serde_json::from_str(text).unwrap_or_else(|_| {
            table.error(key, "this is no JSON", "write it like `'0'`, `'\"ok\"'` or `'null'`");
            Value::Null
        })
    };
    let missing = if missing.is_empty() { "null" } else { &missing };
    (!field.is_empty()).then(|| SuccessField { value: json("value", &value), missing: json("missing", missing), field })
}

fn from_line(line: &str) -> RequestTemplate {
    let (method, path) = line.trim().split_once(' ').unwrap_or_default();
    RequestTemplate::new(method, path.trim())
}

fn text_of(table: &Table<'_>, key: &str) -> String {
    table.unexpanded().get(key).unwrap_or_default()
}
