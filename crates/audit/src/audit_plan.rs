//! [`AuditPlan`]: a plan with its `[security]` section, and its variants for other credentials.

use std::cell::RefCell;
use std::collections::BTreeMap;

use plan::secret::is_secret_name;
use plan::template::placeholders;
use plan::{Diagnostics, Document};
use runner::{PlanSource, Registry, RunPlan};
use sut::RunError;

use crate::credentials::{self, Credential, is_header};
use crate::scope;
use crate::settings::{READER, Security};

/// A plan that is within the scope of an audit.
pub struct AuditPlan<'a> {
    pub(crate) registry: &'a Registry,
    /// Its seed is set.
    pub(crate) source: PlanSource<'a>,
    pub(crate) security: Security,
    /// Every text of the effective plan, by its setting: `system.start`, `client.headers[0]`.
    pub(crate) texts: BTreeMap<String, String>,
    /// Maps each password, token and key in the plan to its setting or placeholder.
    pub(crate) credentials: BTreeMap<String, String>,
    pub(crate) is_attached: bool,
    /// The texts of `[client]` that hold credentials, as they were written.
    sent_credentials: Vec<CredentialText>,
    warnings: Diagnostics,
}

struct CredentialText {
    /// The key relative to `client`, in `--set` syntax.
    key: String,
    is_header: bool,
    text: String,
    credentials: Vec<Credential>,
}

/// A setting of `[client]` and its new value as TOML, or `None` to take it out.
pub(crate) type ClientEdit = (String, Option<String>);

/// Sets a setting of `[client]`, or takes it out.
pub(crate) fn client_edit(key: &str, text: Option<&str>) -> ClientEdit {
    (key.into(), text.map(plan::toml_text::string))
}

impl<'a> AuditPlan<'a> {
    /// Reads a plan, and applies the scope rules.
    ///
    /// # Errors
    /// What is wrong with it, or out of scope.
    pub fn read(registry: &'a Registry, source: PlanSource<'a>) -> Result<AuditPlan<'a>, RunError> {
        let credentials = RefCell::default();
        let sent_credentials = RefCell::default();
        let edit = |document: &mut Document| {
            sent_credentials.replace(find_sent_credentials(document));
            credentials.replace(find_credentials(document));
            scope::restrict_endpoints(document);
            Ok(())
        };
        let mut plan = registry.read_plan_with(&source, &edit, &[READER])?;
        scope::check_testbed(&plan)?;
        let unlisted = || RunError::NotFound(format!("the registry has no extension `{}`", READER.name));
        let security: Security = plan.extensions.take().ok_or_else(unlisted)?;
        let audit = AuditPlan {
            warnings: crate::spelling::warnings(registry, &source, &security, &plan.system),
            sent_credentials: sent_credentials.into_inner(),
            registry,
            source: PlanSource { seed: Some(plan.seed.0), ..source },
            security,
            texts: plan.settings.texts().into_iter().collect(),
            credentials: credentials.into_inner(),
            is_attached: scope::is_attached(&plan.system),
        };
        if audit.is_attached {
            scope::check_endpoint_client(&audit, &plan)?;
        }
        Ok(audit)
    }

    /// Warnings about unknown names in `[security]`, with line numbers.
    pub fn warnings(&self) -> &Diagnostics {
        &self.warnings
    }

    /// The plan to run, with these changes to its client.
    pub(crate) fn with_client(&self, edits: &[ClientEdit]) -> Result<RunPlan, RunError> {
        let edit = |document: &mut Document| {
            scope::restrict_endpoints(document);
            // The first start is part of the audit, and throwaway passwords are new in each.
            document.remove("fixture.snapshots");
            self.registry.redact_passwords(document);
            for (key, value) in edits {
                document.remove(&format!("client.{key}"));
                value.iter().try_for_each(|value| document.set(&format!("client.{key}"), value))?;
            }
            Ok(())
        };
        Ok(self.registry.read_plan_with(&self.source, &edit, &[])?)
    }

    pub(crate) fn text(&self, setting: &str) -> Option<&str> {
        self.texts.get(setting).map(String::as_str)
    }

    /// The texts of the settings whose names begin like this.
    pub(crate) fn texts_in<'s>(&'s self, start: &'s str) -> impl Iterator<Item = &'s str> {
        self.texts.iter().filter(move |(setting, _)| setting.starts_with(start)).map(|(_, text)| text.as_str())
    }

    /// The `client.kind`, or the kind of a system that brings its own client.
    pub(crate) fn client_kind(&self) -> &str {
        self.text("client.kind").or(self.text("system.kind")).unwrap_or("http")
    }

    /// Whether the client is one of the drivers with sockets, not a program or that of a reference
    /// protocol.
    pub(crate) fn has_standard_client(&self) -> bool {
        ["http", "resp", "postgres", "etcd"].contains(&self.client_kind())
    }

    /// Whether the nodes trust the throwaway CA.
    pub(crate) fn has_throwaway_ca(&self) -> bool {
        self.text("client.cert").is_some_and(|cert| cert.starts_with("{tls."))
    }

    /// Edits that remove the client's password, token and signing key, but keep its certificate.
    pub(crate) fn without_password(&self) -> Vec<ClientEdit> {
        match self.client_kind() {
            "http" => [vec![client_edit("sign", None)], self.with_headers(&[])].concat(),
            // PostgreSQL always needs the name of a user.
            "postgres" => vec![client_edit("password", None)],
            _ => vec![client_edit("user", None), client_edit("password", None)],
        }
    }

    /// Edits that make each password, token and signing key wrong. Empty if the client has none.
    pub(crate) fn with_wrong_password(&self) -> Vec<ClientEdit> {
        let falsify =
            |it: &CredentialText| client_edit(&it.key, Some(&credentials::falsify(&it.text, &it.credentials)));
        match &self.sent_credentials[..] {
            [] if self.client_kind() == "resp" && self.text("client.user").is_some() => {
                vec![client_edit("password", Some(&credentials::wrong_value("password")))]
            }
            all => all.iter().map(falsify).collect(),
        }
    }

    /// The `[client]` setting assumed to be the credential because no certain one was found.
    pub(crate) fn guessed_credential(&self) -> Option<&str> {
        self.sent_credentials.iter().find(|it| !it.credentials[0].is_certain).map(|it| it.key.as_str())
    }

    /// Edits that replace all credentials in HTTP requests with these header lines.
    pub(crate) fn with_headers(&self, lines: &[String]) -> Vec<ClientEdit> {
        let name = |line: &str| line.split(':').next().unwrap_or_default().trim().to_ascii_lowercase();
        let unsigned = self.sent_credentials.iter().filter(|it| !it.key.starts_with("sign."));
        let (headers, others): (Vec<_>, Vec<_>) = unsigned.partition(|it| it.is_header);
        let removed: Vec<String> = headers.iter().map(|it| format!("{}:", name(&it.text))).collect();
        let kept = self.texts_in("client.headers[").filter(|line| !removed.contains(&format!("{}:", name(line))));
        let lines = [&removed[..], &Vec::from_iter(kept.map(String::from)), lines].concat();
        let edits = others.iter().map(|it| client_edit(&it.key, Some(&credentials::remove(&it.text, &it.credentials))));
        edits.chain([("headers".into(), Some(plan::toml_text::list(&lines)))]).collect()
    }
}

/// Shorter values would match unrelated text.
const MIN_CREDENTIAL_BYTES: usize = 6;

fn find_credentials(document: &mut Document) -> BTreeMap<String, String> {
    let mut found = BTreeMap::new();
    document.edit_strings(&mut |setting, _, text| {
        for placeholder in placeholders(text).filter(|it| it.variable().is_none_or(is_secret_name)) {
            let value = Some(credentials::fill(placeholder.as_str())).filter(|value| value != placeholder.as_str());
            found.extend(value.map(|value| (value, placeholder.as_str().to_string())));
        }
        // Elsewhere, `auth=required` is more likely than a password.
        if setting.starts_with("client.") || is_header(setting) || setting.ends_with(".password") {
            for Credential { value, .. } in credentials::find(setting, text).into_iter().filter(|it| it.is_certain) {
                let password = credentials::basic_login(&value).map(|(_, password)| password);
                for value in password.into_iter().chain([value]).filter(|value| !value.starts_with('/')) {
                    found.entry(value).or_insert_with(|| setting.to_string());
                }
            }
        }
    });
    found.retain(|value, _| value.len() >= MIN_CREDENTIAL_BYTES);
    found
}

/// Finds the credentials the client sends. Uncertain ones count only if none is certain.
fn find_sent_credentials(document: &mut Document) -> Vec<CredentialText> {
    let mut all = Vec::new();
    document.edit_strings(&mut |setting, _, text| {
        let is_in_request = is_header(setting) || setting.ends_with(".request") || setting.ends_with(".body");
        let key = setting.strip_prefix("client.").filter(|key| is_in_request || ["password", "sign.key"].contains(key));
        all.extend(key.map(|key| CredentialText {
            key: key.replace('[', ".").replace(']', ""),
            is_header: is_header(setting),
            text: text.clone(),
            credentials: credentials::find(setting, text),
        }));
    });
    let has_certain = document.has("client.cert") || all.iter().flat_map(|it| &it.credentials).any(|it| it.is_certain);
    all.retain_mut(|text| {
        text.credentials.retain(|it| it.is_certain || !has_certain);
        !text.credentials.is_empty()
    });
    all
}
