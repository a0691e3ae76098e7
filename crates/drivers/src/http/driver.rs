//! Implements the [`Driver`] for `client.kind = "http"`, which turns operations into HTTP requests
//! by the templates in the plan.

use std::sync::Arc;

use history::Function;
use plan::Table;
use proto::client::Client;
use sut::tls::TlsTrust;
use sut::{ClientCertificate, ClientTls, Driver, DriverKind, DriverProperties, Servers, TlsSettings, WorkloadNeeds};

use self::exchange::RoutingExchange;
use self::headers::CommonHeaders;
use crate::http::http_template::{TemplateExchange, Templates};
use crate::http::protocols::{ProtocolClient, ProtocolSettings};
use crate::http::steps::{self, StepExchange};

mod exchange;
mod headers;
mod reference;
mod s3;

pub use reference::MATCH_FIELDS;

/// The registry entry.
pub const DRIVER: DriverKind = DriverKind::new("http", reference::sections, |client, https| {
    let templates = Templates::from_plan(client);
    let headers = CommonHeaders::from_plan(client);
    let trust = TlsTrust::from_plan(client, https);
    let protocols = ProtocolSettings::from_plan(client, trust.is_some(), templates.has_grpc());
    templates.check_grpc_methods(client, &protocols);
    Some(Arc::new(HttpDriver { templates, headers, protocols, trust }))
});

struct HttpDriver {
    templates: Templates,
    headers: CommonHeaders,
    protocols: ProtocolSettings,
    /// Set if clients use TLS.
    trust: Option<TlsTrust>,
}

impl Driver for HttpDriver {
    fn client(&self, group: u32, servers: &Servers<'_>) -> Box<dyn Client> {
        let steps =
            StepExchange::at_site(servers.hosts.clone(), servers.site).with_further_hosts(servers.further_hosts);
        let templates =
            TemplateExchange::new(self.templates.clone(), servers.hosts.clone(), servers.site.prefix.clone());
        Box::new(ProtocolClient::new(
            servers.hosts.len(),
            self.protocols.for_servers(servers),
            RoutingExchange {
                templates: templates.of_process(group).with_padding(servers.padding.clone()),
                steps,
                headers: self.headers.for_client(servers, group),
                nodes: servers.hosts.len(),
                quoted: 0,
            },
        ))
    }

    fn functions(&self) -> Vec<Function> {
        self.templates.functions()
    }

    fn check_client(&self, client: &Table<'_>, needs: &WorkloadNeeds<'_>) {
        // The steps of scenarios define their own requests.
        if needs.functions.iter().all(|function| steps::is_step(*function)) {
            return;
        }
        if !client.is_present() {
            let help = "add `[client]` with `kind = \"http\"` and templates for `get` and `put`";
            return client.error("kind", "your own system needs a client", help);
        }
        self.templates.check(client, needs.object, needs.functions, needs.one_key || needs.by_element);
        self.templates.check_elements(client, needs.by_element);
    }

    fn uses_tls(&self) -> bool {
        self.trust.is_some()
    }

    fn properties(&self) -> DriverProperties {
        let mut properties = DriverProperties {
            is_user_defined: true,
            default_target: Some("any"),
            can_delete: self.templates.can_delete(),
            ..DriverProperties::default()
        };
        if self.templates.never_pads() {
            properties.bare_values_hint = Some("put `{value}` in quotes in the body of `client.put`");
        }
        properties
    }

    fn as_tls(&self) -> Option<&dyn ClientTls> {
        Some(self)
    }
}

impl ClientTls for HttpDriver {
    fn settings(&self, servers: &Servers<'_>) -> Option<TlsSettings> {
        Some(self.trust.as_ref()?.settings_at(servers.site, servers.hosts.clone()))
    }

    fn certificate(&self, servers: &Servers<'_>) -> Option<ClientCertificate> {
        self.trust.as_ref()?.certificate(servers.site)
    }

    fn protocol(&self) -> Option<&'static str> {
        self.protocols.alpn()
    }
}
