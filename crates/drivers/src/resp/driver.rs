//! Reads the settings of the RESP driver, and implements [`Driver`].

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use crate::native::{Action, ConnectionSettings, DataType, RoutingClient, Templates};
use history::Invocation;
use plan::Table;
use proto::Target;
use proto::client::Client;
use sut::{ClientCertificate, ClientTls, Driver, DriverKind, DriverProperties, Servers, TlsSettings, WorkloadNeeds};

use crate::resp::command::{self, Command};
use crate::resp::protocol::Resp;
use crate::resp::topology::Sentinels;
use crate::resp::{guard, reference};

/// The registry entry.
pub const DRIVER: DriverKind = DriverKind::new("resp", reference::sections, |client, secure| {
    Some(Arc::new(RespDriver(Arc::new(RespSettings::from_plan(client, secure)))))
});

struct RespDriver(Arc<RespSettings>);

#[derive(Clone)]
pub(crate) struct RespSettings {
    pub connection: ConnectionSettings,
    pub database: u32,
    pub sentinels: Option<Sentinels>,
    pub wait: Option<Wait>,
    /// The templates of the plan.
    configured_commands: Templates<String>,
    /// The next two fields are derived from the workload.
    pub data: DataType,
    pub commands: Templates<Command>,
}

/// The arguments of the `WAIT` after each write.
#[derive(Clone, Copy)]
pub(crate) struct Wait {
    pub replicas: u32,
    pub timeout: Duration,
}

impl RespSettings {
    fn from_plan(client: &Table<'_>, secure: bool) -> RespSettings {
        let wait = client.table("wait").map(|wait| Wait {
            replicas: wait.need("replicas").unwrap_or_default(),
            timeout: wait.or_declared(reference::WAIT.fields, "timeout"),
        });
        let connection = ConnectionSettings::from_plan(client, secure);
        if connection.user.is_some() && connection.password.is_none() {
            client.error("user", "`client.user` has no password", "add `password`; any will do for a `nopass` user");
        }
        RespSettings {
            connection,
            database: client.or_declared(reference::CLIENT.fields, "database"),
            sentinels: client.table("sentinel").map(|sentinel| Sentinels::from_plan(&sentinel)),
            wait: wait.filter(|wait| wait.replicas > 0),
            configured_commands: Templates::from_plan(&client.section("commands")),
            data: DataType::default(),
            commands: Templates::default(),
        }
    }
}

impl RespDriver {
    fn sentinels(&self, servers: &Servers<'_>) -> Vec<(String, SocketAddr)> {
        self.0.sentinels.as_ref().map_or(Vec::new(), |sentinels| sentinels.endpoints(servers))
    }
}

impl Driver for RespDriver {
    fn client(&self, _group: u32, servers: &Servers<'_>) -> Box<dyn Client> {
        let nodes = servers.endpoints.len();
        let sentinels = self.sentinels(servers).len();
        let protocol = Resp::new(Arc::clone(&self.0), servers, sentinels);
        Box::new(RoutingClient::new(protocol, self.0.data, nodes, sentinels).with_padding(servers.padding.clone()))
    }

    fn for_workload(&self, client: &Table<'_>, needs: &WorkloadNeeds<'_>) -> Option<Arc<dyn Driver>> {
        let mut settings = RespSettings::clone(&self.0);
        if let Some(data) = DataType::from_needs(client, needs) {
            let parse = |text: &str, is_configured: bool| {
                let command = Command::parse(text)?;
                if is_configured && needs.attached { guard::check(&command).map(|()| command) } else { Ok(command) }
            };
            settings.commands =
                self.0.configured_commands.resolve(&client.section("commands"), (data, needs), command::default, parse);
            settings.data = data;
        }
        Some(Arc::new(RespDriver(Arc::new(settings))))
    }

    fn extra_endpoints(&self, servers: &Servers<'_>) -> Vec<SocketAddr> {
        self.sentinels(servers).into_iter().map(|(_, address)| address).collect()
    }

    fn final_targets(&self, invocation: &Invocation, nodes: usize) -> Vec<Target> {
        self.0.connection.final_targets(invocation, nodes)
    }

    fn uses_tls(&self) -> bool {
        self.0.connection.trust.is_some()
    }

    fn properties(&self) -> DriverProperties {
        let mut properties = DriverProperties {
            is_user_defined: self.0.configured_commands.iter().next().is_some(),
            needs_setup: true,
            can_delete: self.0.commands.get(Action::Delete).is_some(),
            keeps_error_texts: true,
            request_templates: self.0.configured_commands.texts(self.0.data, command::default),
            ..DriverProperties::default()
        };
        // The start of a script says less than the name of its function.
        properties.request_templates.retain(|(_, text)| !text.starts_with("EVAL"));
        properties
    }

    fn as_tls(&self) -> Option<&dyn ClientTls> {
        Some(self)
    }
}

impl ClientTls for RespDriver {
    fn settings(&self, servers: &Servers<'_>) -> Option<TlsSettings> {
        let names = servers.hosts.iter().cloned().chain(self.sentinels(servers).into_iter().map(|(host, _)| host));
        Some(self.0.connection.trust.as_ref()?.settings_at(servers.site, names.collect()))
    }

    fn certificate(&self, servers: &Servers<'_>) -> Option<ClientCertificate> {
        self.0.connection.trust.as_ref()?.certificate(servers.site)
    }
}
