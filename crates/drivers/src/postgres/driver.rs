//! Reads the settings of the PostgreSQL driver, and implements [`Driver`].

use std::sync::Arc;

use crate::native::{Action, ConnectionSettings, DataType, RoutingClient, Templates};
use base::Problem;
use history::Invocation;
use plan::{Scalar, Table};
use proto::Target;
use proto::client::Client;
use sut::{ClientCertificate, ClientTls, Driver, DriverKind, DriverProperties, Servers, TlsSettings, WorkloadNeeds};

use crate::postgres::protocol::Postgres;
use crate::postgres::statement::{self, Statement};
use crate::postgres::{guard, reference};

/// The registry entry.
pub const DRIVER: DriverKind = DriverKind::new("postgres", reference::sections, |client, secure| {
    Some(Arc::new(PostgresDriver(Arc::new(PostgresSettings::from_plan(client, secure)))))
});

/// The message `SSLRequest`: its length, and the code 1234.5679.
const SSL_REQUEST: &[u8] = &[0, 0, 0, 8, 0x04, 0xd2, 0x16, 0x2f];

const ISOLATION_LEVELS: &[(&str, &str)] = &[
    ("serializable", "begin isolation level serializable"),
    ("repeatable-read", "begin isolation level repeatable read"),
    ("read-committed", "begin isolation level read committed"),
    ("read-uncommitted", "begin isolation level read uncommitted"),
];

struct PostgresDriver(Arc<PostgresSettings>);

#[derive(Clone)]
pub(crate) struct PostgresSettings {
    pub connection: ConnectionSettings,
    pub database: Option<String>,
    /// The run-time parameters of each session.
    pub session: Vec<(String, String)>,
    /// The statement that begins a transaction, if the plan chooses a level.
    pub begin: Option<&'static str>,
    pub prepare: bool,
    /// The templates of the plan.
    configured_sql: Templates<String>,
    configured_setup: Option<Vec<String>>,
    /// The next three fields are derived from the workload.
    pub data: DataType,
    pub statements: Templates<Statement>,
    pub setup: Vec<Statement>,
}

impl PostgresSettings {
    fn from_plan(client: &Table<'_>, secure: bool) -> PostgresSettings {
        let sql = client.section("sql");
        let session = client.section("settings");
        let setting = |name: &str| Some((name.to_string(), session.get::<Scalar>(name)?.0));
        PostgresSettings {
            connection: ConnectionSettings::from_plan(client, secure),
            database: client.get("database"),
            session: session.keys().into_iter().filter_map(setting).collect(),
            begin: client.choice("isolation", ISOLATION_LEVELS),
            prepare: client.or_declared(reference::CLIENT.fields, "prepare"),
            configured_sql: Templates::from_plan(&sql),
            configured_setup: sql.get("setup"),
            data: DataType::default(),
            statements: Templates::default(),
            setup: Vec::new(),
        }
    }

    pub fn user(&self) -> &str {
        self.connection.user.as_deref().unwrap_or("postgres")
    }

    fn choose_statements(&mut self, sql: &Table<'_>, data: DataType, needs: &WorkloadNeeds<'_>) {
        let parse = |text: &str, is_configured: bool| {
            let statement = Statement::parse(text)?;
            if is_configured && needs.attached { guard::check(text).map(|()| statement) } else { Ok(statement) }
        };
        self.data = data;
        self.statements = self.configured_sql.resolve(sql, (data, needs), statement::default, parse);
        let default = || statement::default_setup(data).map(str::to_string).into_iter().collect();
        for text in self.configured_setup.clone().unwrap_or_else(default) {
            match parse(&text, self.configured_setup.is_some()).and_then(Statement::without_parameters) {
                Ok(statement) => self.setup.push(statement),
                Err(Problem { message, hint }) => sql.error("setup", format!("`client.sql.setup`: {message}"), hint),
            }
        }
    }
}

impl Driver for PostgresDriver {
    fn client(&self, _group: u32, servers: &Servers<'_>) -> Box<dyn Client> {
        let protocol = Postgres::new(Arc::clone(&self.0), servers);
        let client = RoutingClient::new(protocol, self.0.data, servers.endpoints.len(), 0);
        Box::new(client.with_padding(servers.padding.clone()))
    }

    fn for_workload(&self, client: &Table<'_>, needs: &WorkloadNeeds<'_>) -> Option<Arc<dyn Driver>> {
        let mut settings = PostgresSettings::clone(&self.0);
        if let Some(data) = DataType::from_needs(client, needs) {
            settings.choose_statements(&client.section("sql"), data, needs);
        }
        Some(Arc::new(PostgresDriver(Arc::new(settings))))
    }

    fn final_targets(&self, invocation: &Invocation, nodes: usize) -> Vec<Target> {
        self.0.connection.final_targets(invocation, nodes)
    }

    fn uses_tls(&self) -> bool {
        self.0.connection.trust.is_some()
    }

    fn properties(&self) -> DriverProperties {
        DriverProperties {
            is_user_defined: self.0.configured_sql.iter().next().is_some() || self.0.configured_setup.is_some(),
            needs_setup: true,
            can_delete: self.0.statements.get(Action::Delete).is_some(),
            keeps_error_texts: true,
            request_templates: self.0.configured_sql.texts(self.0.data, statement::default),
            ..DriverProperties::default()
        }
    }

    fn as_tls(&self) -> Option<&dyn ClientTls> {
        Some(self)
    }
}

impl ClientTls for PostgresDriver {
    fn settings(&self, servers: &Servers<'_>) -> Option<TlsSettings> {
        Some(self.0.connection.trust.as_ref()?.settings_at(servers.site, servers.hosts.clone()))
    }

    fn certificate(&self, servers: &Servers<'_>) -> Option<ClientCertificate> {
        self.0.connection.trust.as_ref()?.certificate(servers.site)
    }

    fn preamble(&self) -> Option<(&'static [u8], u8)> {
        Some((SSL_REQUEST, b'S'))
    }
}
