//! [`AuditPlan`]: a plan with its `[security]` section, and its variants for other credentials.

use std::cell::RefCell;
use std::collections::BTreeMap;

use plan::secret::is_secret_name;
use plan::template::{DoubledBraces, Template, placeholders};
use plan::{Document, Table};
use runner::secrets::generated_secret;
use runner::{PlanSource, Registry, RunPlan};
use sut::RunError;

use crate::scope;
use crate::settings::Security;

/// A plan that is within the scope of an audit.
pub struct AuditPlan<'a> {
    pub(crate) registry: &'a Registry,
    /// Its seed is set.
    pub(crate) source: PlanSource<'a>,
    pub(crate) security: Security,
    /// Every text of the effective plan, by its setting: `system.start`, `client.headers[0]`.
    pub(crate) texts: BTreeMap<String, String>,
    /// The passwords, tokens and keys of the plan, each with the place where it stands.
    pub(crate) credentials: BTreeMap<String, String>,
    pub(crate) is_attached: bool,
}

/// A setting of `[client]` and its new value as TOML, or `None` to take it out.
pub(crate) type ClientEdit = (&'static str, Option<String>);

impl<'a> AuditPlan<'a> {
    /// Reads a plan, and applies the scope rules.
    ///
    /// # Errors
    /// What is wrong with it, or out of scope.
    pub fn read(registry: &'a Registry, source: PlanSource<'a>) -> Result<AuditPlan<'a>, RunError> {
        let (security, credentials, is_attached) = (RefCell::new(None), RefCell::default(), RefCell::new(false));
        let edit = |document: &mut Document| {
            is_attached.replace(document.has("system.endpoints"));
            credentials.replace(find_credentials(document));
            scope::restrict_endpoints(document);
            Ok(())
        };
        let read_security = |table: &Table<'_>| {
            let settings = Security::from_plan(table);
            table.get::<bool>("permitted");
            if *is_attached.borrow() {
                scope::check_endpoint_settings(table, &settings);
            }
            security.replace(Some(settings));
        };
        let plan = registry.read_edited_plan(&source, &edit, &read_security)?;
        scope::check_testbed(&plan)?;
        let mut texts = BTreeMap::new();
        Document::parse("plan.toml", &plan.effective)?.edit_strings(&mut |setting, _, text| {
            texts.insert(setting.to_string(), text.clone());
        });
        let audit = AuditPlan {
            registry,
            source: PlanSource { seed: Some(plan.seed.0), ..source },
            security: security.into_inner().expect("the reader has called it"),
            texts,
            credentials: credentials.into_inner(),
            is_attached: scope::is_attached(&plan.system),
        };
        if audit.is_attached {
            scope::check_endpoint_client(&audit, &plan)?;
        }
        Ok(audit)
    }

    /// The plan to run, with these changes to its client.
    pub(crate) fn with_client(&self, edits: &[ClientEdit]) -> Result<RunPlan, RunError> {
        let edit = |document: &mut Document| {
            scope::restrict_endpoints(document);
            // The first start is part of the audit, and throwaway passwords are new in each.
            document.remove("fixture.snapshots");
            runner::secrets::redact_identity_passwords(document);
            for (key, value) in edits {
                document.remove(&format!("client.{key}"));
                value.iter().try_for_each(|value| document.set(&format!("client.{key}"), value))?;
            }
            Ok(())
        };
        Ok(self.registry.read_edited_plan(&self.source, &edit, &|security| security.give_up())?)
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

    /// The changes after which the client has no password, token or signing key. Its certificate
    /// stays.
    pub(crate) fn without_password(&self) -> Vec<ClientEdit> {
        match self.client_kind() {
            "http" => vec![("sign", None), self.with_headers(&[])],
            // PostgreSQL always needs the name of a user.
            "postgres" => vec![("password", None)],
            _ => vec![("user", None), ("password", None)],
        }
    }

    /// The change that puts these lines in the place of all credential headers.
    pub(crate) fn with_headers(&self, lines: &[String]) -> ClientEdit {
        let name = |line: &str| line.split(':').next().unwrap_or_default().trim().to_ascii_lowercase();
        let all =
            self.texts.iter().filter(|(setting, _)| setting.starts_with("client.") && setting.contains("headers["));
        let removed = all.map(|(_, line)| name(line)).filter(|it| is_secret_name(it)).map(|it| format!("{it}:"));
        let kept = self.texts_in("client.headers[").filter(|line| !is_secret_name(&name(line))).map(String::from);
        let lines: Vec<String> = removed.chain(kept).chain(lines.iter().cloned()).collect();
        ("headers", Some(to_toml(&lines)))
    }
}

/// A text or a list of texts as TOML. JSON writes them alike.
pub(crate) fn to_toml(value: &(impl serde::Serialize + ?Sized)) -> String {
    serde_json::to_string(value).expect("texts are JSON")
}

/// Shorter values occur in any text.
const MIN_CREDENTIAL_BYTES: usize = 6;

fn find_credentials(document: &mut Document) -> BTreeMap<String, String> {
    let mut found = BTreeMap::new();
    document.edit_strings(&mut |setting, _, text| {
        for placeholder in placeholders(text) {
            if placeholder.variable().is_none_or(is_secret_name) {
                found.extend(value_of(placeholder.name()).map(|value| (value, placeholder.as_str().to_string())));
            }
        }
        let header = text.split_once(':').filter(|(name, _)| setting.contains("headers[") && is_secret_name(name));
        let is_password = setting.ends_with(".password") || setting == "client.sign.key";
        let written = header.and_then(|(_, value)| value.split_whitespace().last()).or(is_password.then_some(&**text));
        let mut value = String::new();
        Template::parse(written.unwrap_or_default(), DoubledBraces::Literal, |found| value_of(found.name()))
            .render(&mut value, |out, value| out.push_str(value));
        if placeholders(&value).next().is_none() {
            found.entry(value).or_insert_with(|| setting.to_string());
        }
    });
    found.retain(|value, _| value.len() >= MIN_CREDENTIAL_BYTES);
    found
}

fn value_of(placeholder: &str) -> Option<String> {
    match placeholder.split_once('.')? {
        ("secret", name) => Some(generated_secret(name)),
        ("env", name) => std::env::var(name).ok(),
        _ => None,
    }
}
