//! The API file: resources and operations, as learnt or as a person has written them.
//!
//! - `template`: a request with placeholders.
//! - `read`, `write`: the TOML.
//! - `recording`: the file for a recording, which has steps instead.

pub(crate) mod limits;
mod read;
pub(crate) mod recording;
pub(crate) mod template;
mod write;

use std::collections::BTreeMap;

use base::Problem;
use plan::{Diagnostics, Severity};
use serde_json::Value;
use template::{ETAG, EXISTING, LISTED, RequestTemplate, field_at, placeholders};

/// A plan fills in placeholders like `{secret.NAME}`, but in an API file they name a resource. So
/// `api.text` has them as `{\secret.NAME}`.
pub(crate) const PLAN_PLACEHOLDERS: [&str; 4] = ["env.", "secret.", "init.", "tls."];

/// Its name in the folder of a run that has learnt it.
pub(crate) const LEARNT_FILE: &str = "api.toml";

/// What is wrong with an API file: a message and a hint for each mistake.
#[derive(Debug, PartialEq)]
pub(crate) struct FileErrors(pub Vec<Problem>);

impl FileErrors {
    fn one(message: String) -> FileErrors {
        FileErrors(vec![message.into()])
    }
}

impl From<Diagnostics> for FileErrors {
    fn from(diagnostics: Diagnostics) -> FileErrors {
        let errors = diagnostics.list.into_iter().filter(|it| it.severity == Severity::Error);
        let problem = |it: plan::Diagnostic| {
            Problem::new(format!("{}:{}: {}", it.place.file, it.place.line, it.message), it.help)
        };
        FileErrors(errors.map(problem).collect())
    }
}

impl From<FileErrors> for String {
    fn from(FileErrors(errors): FileErrors) -> String {
        Vec::from_iter(errors.into_iter().map(String::from)).join("\n")
    }
}

#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct ApiFile {
    /// How many writes the OpenAPI file has; 0 without one.
    pub writes: u64,
    pub login: LoginMethod,
    /// The field that tells a success from a refusal, if both have the status 200.
    pub success: Option<SuccessField>,
    /// By their names in `{existing_NAME}`.
    pub existing: BTreeMap<String, ExistingParent>,
    /// Invariant: a resource comes after those that its `create` names.
    pub resources: Vec<ApiResource>,
    pub operations: Vec<ApiOperation>,
    /// The writes that are never sent, each with the reason.
    pub skipped: Vec<(String, String)>,
}

/// An object that the run does not create, and how to get its id.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum ExistingParent {
    Given(String),
    /// A field of the first entry. Its value may differ between two starts of the system.
    Listed {
        list: RequestTemplate,
        field: String,
    },
}

/// The field of a body that tells a success from a refusal, such as `code` in `{code, msg, data}`.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct SuccessField {
    pub field: String,
    /// Its value in a success; null if only refusals have it.
    pub value: Value,
    /// Its value for a missing object.
    pub missing: Value,
}

/// How credentials become a session. Texts that do not apply are empty.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct LoginMethod {
    pub sign_up: Option<RequestTemplate>,
    pub log_in: Option<RequestTemplate>,
    /// The field of the login's response that has the token; `.` for its body, or `header NAME`.
    pub token: String,
    /// A header line with `{token}` or `{basic}`.
    pub header: String,
    /// The query parameter for the token.
    pub query: String,
    /// The main user's name, if the plan does not give it.
    pub name: String,
    /// A read that offers a CSRF token. It is sent before and after the login.
    pub csrf: Option<RequestTemplate>,
    /// The headers for that token, beside the usual ones.
    pub csrf_headers: Vec<String>,
    /// A read of the logged-in user's record.
    pub own_user: Option<RequestTemplate>,
    /// The field with the user's id, in the response to `own_user`, or else to the sign-up or the login.
    pub id: String,
}

impl LoginMethod {
    pub const BASIC: &str = "Authorization: Basic {basic}";
    /// The start of a `token` that names a header.
    pub const IN_HEADER: &str = "header ";
}

/// A kind of object that can be created.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct ApiResource {
    pub name: String,
    pub create: RequestTemplate,
    /// Without it, an object is read as its entry in `list`.
    pub read: Option<RequestTemplate>,
    pub list: Option<RequestTemplate>,
    pub delete: Option<RequestTemplate>,
    /// Creates a deleted object again under its old path, which shows orphans.
    pub recreate: Option<RequestTemplate>,
    /// Further reads that belong to its state.
    pub reads: Vec<RequestTemplate>,
    /// The tables whose rows belong to its state.
    pub tables: Vec<String>,
    /// The field by which requests name an object; empty if that is the last one in its path.
    pub key: String,
    /// The outline of the response to `read` for an object that does not exist; empty if it is not known.
    pub missing: String,
    /// The resource of which this is a second object. It then has no operations of its own.
    pub copy_of: Option<String>,
    /// The fields that are never compared.
    pub masks: Vec<String>,
    /// Why it did not work.
    pub dropped: Option<String>,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct ApiOperation {
    pub name: String,
    /// The resource that it creates, changes or reads.
    pub resource: String,
    pub kind: OperationKind,
    pub request: RequestTemplate,
    /// The operations that must have succeeded before.
    pub before: Vec<String>,
    /// Further reads that show its effect.
    pub reads: Vec<RequestTemplate>,
    /// The tables whose rows show its effect.
    pub tables: Vec<String>,
    /// The same for the keys of Redis, like `likes:<post>`.
    pub keys: Vec<String>,
    /// The fields that it changes when it is sent alone.
    pub changes: Vec<String>,
    /// Why it did not work.
    pub dropped: Option<String>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum OperationKind {
    Create,
    /// A write to the object's own path.
    Update,
    #[default]
    Action,
    Delete,
    Read,
}

impl OperationKind {
    /// As in the file.
    pub const NAMES: [(&str, OperationKind); 5] = [
        ("create", OperationKind::Create),
        ("update", OperationKind::Update),
        ("action", OperationKind::Action),
        ("delete", OperationKind::Delete),
        ("read", OperationKind::Read),
    ];
}

impl ApiFile {
    pub fn resource(&self, name: &str) -> Option<&ApiResource> {
        self.resources.iter().find(|resource| resource.name == name)
    }

    pub fn usable_resources(&self) -> impl Iterator<Item = &ApiResource> {
        self.resources.iter().filter(|resource| resource.dropped.is_none() && resource.copy_of.is_none())
    }

    /// This name, with a number if a resource has it.
    pub fn unused_name(&self, name: &str) -> String {
        let mut names = [name.to_string()].into_iter().chain((2..).map(|number| format!("{name}{number}")));
        names.find(|name| self.is_free_name(name)).expect("there are enough numbers")
    }

    /// A plan would take `{secret.id}` for its own placeholder.
    pub fn is_free_name(&self, name: &str) -> bool {
        self.resource(name).is_none() && !PLAN_PLACEHOLDERS.contains(&format!("{name}.").as_str())
    }

    /// For the second object of a resource, that resource; else the name itself.
    pub fn original_name<'a>(&'a self, name: &'a str) -> &'a str {
        self.resource(name).and_then(|resource| resource.copy_of.as_deref()).unwrap_or(name)
    }

    /// Returns its name, which gets a number if another operation has it.
    pub fn add_operation(&mut self, operation: ApiOperation) -> String {
        let numbered = (2..).map(|number| format!("{} {number}", operation.name));
        let mut names = [operation.name.clone()].into_iter().chain(numbered);
        let name = names.find(|name| self.operation(name).is_none()).expect("there are enough numbers");
        self.operations.push(ApiOperation { name: name.clone(), ..operation });
        name
    }

    /// Leaves out the second objects and the existing parents that no request names.
    pub fn remove_unused_objects(&mut self) {
        let text = self.to_toml();
        self.existing.retain(|name, _| text.contains(&format!("{{{EXISTING}{name}}}")));
        let requests = self.resources.iter().map(|it| &it.create).chain(self.operations.iter().map(|it| &it.request));
        let named = Vec::from_iter(requests.flat_map(|request| self.needs(request)).map(|it| it.name.clone()));
        self.resources.retain(|resource| resource.copy_of.is_none() || named.contains(&resource.name));
    }

    /// Whether it sends back what it has read of its object, beside the key: an `ETag`, or a field that
    /// may be a version.
    pub fn is_conditional(&self, operation: &ApiOperation) -> bool {
        let key = self.resource(&operation.resource).and_then(ApiResource::key_field);
        let is_read_value = |name: &str| {
            let field = name.split_once('.').filter(|(resource, _)| *resource == operation.resource);
            field.is_some_and(|(_, field)| Some(field) != key && !base::names::is_id(field))
        };
        let in_path = Vec::from_iter(placeholders(operation.request.bare_path()));
        let mut outside_path = operation.request.placeholders().filter(|name| !in_path.contains(name));
        operation.request.has(ETAG) || (!self.is_rename(operation) && outside_path.any(is_read_value))
    }

    /// Those that each resource has, then the listed ones.
    pub fn usable_operations(&self) -> impl Iterator<Item = ApiOperation> {
        let listed = self.operations.iter().filter(|operation| operation.dropped.is_none());
        self.usable_resources().flat_map(ApiResource::operations).chain(listed.cloned())
    }

    /// Also finds a dropped one: a precondition need not change any read.
    pub fn operation(&self, name: &str) -> Option<ApiOperation> {
        let listed = self.operations.iter().find(|operation| operation.name == name).cloned();
        listed.or_else(|| self.resources.iter().flat_map(ApiResource::operations).find(|it| it.name == name))
    }

    /// The resources of which a request needs an object, in the order of their creation.
    pub fn needs(&self, request: &RequestTemplate) -> Vec<&ApiResource> {
        let mut named = request.resource_names();
        let mut needed = Vec::new();
        for resource in self.resources.iter().rev() {
            if named.contains(resource.name.as_str()) {
                named.extend(resource.create.resource_names());
                needed.push(resource);
            }
        }
        needed.reverse();
        needed
    }

    pub fn is_rename(&self, operation: &ApiOperation) -> bool {
        self.resource(&operation.resource).is_some_and(|resource| resource.is_renamed_by(operation))
    }

    pub fn needs_resource(&self, request: &RequestTemplate, name: &str) -> bool {
        self.needs(request).iter().any(|resource| resource.name == name)
    }
}

impl ApiResource {
    /// Whether each object is a new user's own profile, which exists once that user has signed up.
    pub fn is_profile(&self) -> bool {
        placeholders(&self.create.user).next().is_some()
    }

    /// A second object of this resource, under another name.
    pub fn copy(&self, name: String) -> ApiResource {
        let rename = |request: &RequestTemplate| request.with_swapped_resources(&self.name, &name);
        ApiResource {
            read: self.read.as_ref().map(rename),
            delete: self.delete.as_ref().map(rename),
            recreate: None,
            reads: self.reads.iter().map(rename).collect(),
            copy_of: Some(self.name.clone()),
            name,
            ..self.clone()
        }
    }

    /// A request to the path of one object.
    pub fn item(&self) -> Option<&RequestTemplate> {
        self.read.as_ref().or(self.delete.as_ref())
    }

    /// The field by which requests name an object.
    pub fn key_field(&self) -> Option<&str> {
        if !self.key.is_empty() {
            return Some(&self.key);
        }
        let Some(item) = self.item() else { return Some("id") };
        let names = placeholders(&item.body).chain(placeholders(&item.path));
        names.filter_map(|name| name.strip_prefix(&self.name)?.strip_prefix('.')).last()
    }

    /// Whether its creation returns no key, so that a new object must be looked for in its list.
    pub fn has_listed_key(&self) -> bool {
        self.key_field().is_some_and(|key| key.split('.').any(|part| part == LISTED))
    }

    /// Whether an operation sets that field to its `{unique}`, so that the object gets another path.
    pub fn is_renamed_by(&self, operation: &ApiOperation) -> bool {
        let field = match self.key_field() {
            Some("unique") => "name",
            Some(key) => key.trim_start_matches("sent."),
            None => return false,
        };
        let body = serde_json::from_str(&operation.request.body).unwrap_or_default();
        // The response to a creation may have an envelope.
        let value = field_at(&body, field).or_else(|| field_at(&body, field.rsplit('.').next()?));
        operation.kind == OperationKind::Update && value.is_some_and(|value| value == "{unique}")
    }

    pub fn kind_of(&self, request: &RequestTemplate) -> OperationKind {
        let is_on_item = self.item().is_some_and(|item| item.bare_path() == request.bare_path());
        match request.method.as_str() {
            "GET" => OperationKind::Read,
            "DELETE" if is_on_item => OperationKind::Delete,
            _ if is_on_item => OperationKind::Update,
            _ if request.endpoint() == self.create.endpoint() => OperationKind::Create,
            _ => OperationKind::Action,
        }
    }

    pub fn operation(&self, name: String, request: RequestTemplate) -> ApiOperation {
        ApiOperation {
            name,
            resource: self.name.clone(),
            kind: self.kind_of(&request),
            request,
            ..ApiOperation::default()
        }
    }

    /// `create NAME`, `delete NAME`, `read NAME` and `list NAME`.
    fn operations(&self) -> impl Iterator<Item = ApiOperation> {
        let requests = [
            ("create", OperationKind::Create, Some(&self.create).filter(|_| !self.is_profile())),
            ("delete", OperationKind::Delete, self.delete.as_ref()),
            ("read", OperationKind::Read, self.read.as_ref()),
            ("list", OperationKind::Read, self.list.as_ref()),
        ];
        requests.into_iter().filter_map(|(verb, kind, request)| {
            Some(ApiOperation { kind, ..self.operation(format!("{verb} {}", self.name), request?.clone()) })
        })
    }
}
