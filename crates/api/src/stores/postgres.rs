//! PostgreSQL: finds a login for each database. Each database has a journal of its own.

mod client;
mod journal;
mod table;

use std::collections::BTreeSet;
use std::path::PathBuf;

use self::client::PostgresClient;
use self::journal::PostgresJournal;
use crate::stores::logins::StoreLogin;
use crate::stores::network::{StoreEndpoint, StoreError, StoreResult};
use crate::stores::sql::{SqlStore, exactly, only_row};
use crate::stores::store::{InspectedServer, StoreProduct};

pub(crate) const PRODUCT: StoreProduct = StoreProduct {
    name: "PostgreSQL",
    usual_port: 5432,
    programs: &["postgres", "postmaster", "pg_ctl", "pg_ctlcluster"],
    probe: SSL_REQUEST,
    is_probe_reply: |reply| matches!(reply, b"S" | b"N"),
    default_user: "postgres",
    keywords: &["POSTG", "PG", "DB", "DATA"],
    inspect: |endpoint, logins| Box::pin(inspect(endpoint, logins)),
};

const SSL_REQUEST: &[u8] = &[0, 0, 0, 8, 0x04, 0xd2, 0x16, 0x2f];
const MAINTENANCE_DATABASE: &str = "postgres";
const LOGIN_HINT: &str = "set `POSTGRES_USER` and `POSTGRES_PASSWORD` in its environment to a superuser's login";

const SERVER_FACTS: &str = "
    SELECT pg_is_in_recovery(), pg_backend_pid(), current_setting('server_version_num')::int >= 120000;
    SELECT datname FROM pg_database WHERE datallowconn AND NOT datistemplate ORDER BY 1;
    SELECT setting FROM pg_settings WHERE name = 'data_directory';
    SELECT pg_tablespace_location(oid) FROM pg_tablespace WHERE pg_tablespace_location(oid) LIKE '/%'";

/// The lock is held until the journal is installed. It reveals a second way to the same database.
const CLAIM_DATABASE: &str = "SELECT pg_try_advisory_lock(hashtext('assize_journal'), 0)";

async fn inspect(endpoint: &StoreEndpoint, logins: &[StoreLogin]) -> Result<InspectedServer, String> {
    let mut clients = log_in(endpoint, logins).await?;
    let [facts, databases, data_folder, tablespaces] = exactly(clients[0].query(SERVER_FACTS).await?)?;
    let [is_replica, process_id, is_supported] = only_row(facts)?;
    // PgBouncer makes up the process id that it sends at the login.
    let is_pooler = process_id != clients[0].process_id.to_string();
    let mut server = InspectedServer::default();
    if is_replica == "t" || is_pooler {
        return Ok(server);
    }
    if !data_folder.is_empty() {
        server.data_folders = data_folder.iter().chain(&tablespaces).flatten().map(PathBuf::from).collect();
    }
    if is_supported != "t" {
        server.problems.push("its version is too old for the journal; use 12 or later".into());
        return Ok(server);
    }
    let databases = databases.concat();
    for database in &databases {
        let is_optional = database == MAINTENANCE_DATABASE && databases.len() > 1;
        match find_owner(&clients, database).await {
            Ok(owner) if is_optional && !owner.has_tables => {}
            Ok(DatabaseOwner { mut client, .. }) => {
                if client.query_row(CLAIM_DATABASE).await? == ["t"] {
                    server.stores.push(SqlStore::boxed(PostgresJournal::new(client)));
                }
            }
            Err(_) if is_optional => {}
            Err(error) => server.problems.push(format!("`{database}`: {}; {LOGIN_HINT}", String::from(error))),
        }
    }
    Ok(server)
}

/// A superuser's session, or else one for each user whose login works. Never empty.
async fn log_in(endpoint: &StoreEndpoint, logins: &[StoreLogin]) -> Result<Vec<PostgresClient>, String> {
    let mut clients = Vec::new();
    let mut users = BTreeSet::new();
    let mut first_error = None;
    for login in logins {
        for database in [login.database.as_str(), MAINTENANCE_DATABASE] {
            if database.is_empty() || users.contains(&login.user) {
                continue;
            }
            let mut client = PostgresClient::new(endpoint, login, database);
            match client.query_row("SHOW is_superuser").await {
                Ok([is_superuser]) if is_superuser == "on" => return Ok(vec![client]),
                Ok(_) => {
                    users.insert(&login.user);
                    clients.push(client);
                }
                Err(error) => first_error = first_error.or(Some(String::from(error))),
            }
        }
    }
    if clients.is_empty() {
        return Err(format!("no login works ({}); {LOGIN_HINT}", first_error.unwrap_or_default()));
    }
    Ok(clients)
}

struct DatabaseOwner {
    client: PostgresClient,
    has_tables: bool,
}

/// Connects as the first of the users who may alter all tables of the database.
async fn find_owner(clients: &[PostgresClient], database: &str) -> StoreResult<DatabaseOwner> {
    let sql = format!("SELECT count(*), bool_and(pg_has_role(relowner, 'USAGE')) FROM ({}) c", table::USER_TABLES);
    let mut last_error = StoreError::Definite("no known user owns all its tables".into());
    for known in clients {
        let mut client = PostgresClient::new(&known.endpoint, &known.login, database);
        match client.query_row(&sql).await {
            Ok([_, owns_all]) if owns_all == "f" => {}
            Ok([tables, _]) => return Ok(DatabaseOwner { client, has_tables: tables != "0" }),
            Err(error) => last_error = error,
        }
    }
    Err(last_error)
}
