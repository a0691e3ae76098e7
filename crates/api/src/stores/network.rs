//! The services of a run, and the way to their ports.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

/// Well above the servers' lock timeouts, whose errors say more.
const REPLY_TIMEOUT: Duration = Duration::from_secs(60);

/// The result of network I/O. It is polled without wakers.
pub type StoreFuture<'a, T> = Pin<Box<dyn Future<Output = Result<T, String>> + Send + 'a>>;

/// Opens connections to the services of a run.
pub trait StoreNetwork: Send + Sync {
    /// Connects to a port of a service or node, from inside its own network. Fails if refused.
    fn connect<'a>(&'a self, service: &'a str, port: u16) -> StoreFuture<'a, Box<dyn StoreConnection>>;

    /// Lets the services run for a while, so that one can release its lock on a file.
    fn wait(&self, _span: Duration) -> StoreFuture<'_, ()> {
        Box::pin(async { Ok(()) })
    }

    /// Called before the first use of one of the `database_files`, and after each change of it or beside it.
    fn announce_change<'a>(&'a self, _file: &'a Path) -> StoreFuture<'a, ()> {
        Box::pin(async { Ok(()) })
    }
}

/// A TCP connection, which closes when it is dropped.
pub trait StoreConnection: Send + Sync {
    /// Sends all bytes, which may be none, then waits for at least one byte. Fails if the peer
    /// closes, or after `timeout`.
    fn exchange<'a>(&'a mut self, bytes: &'a [u8], timeout: Duration) -> StoreFuture<'a, Vec<u8>>;
}

/// A running service, which may be a store or know the login of one.
#[derive(Default, Clone)]
pub struct ServiceDescription {
    /// Its name, as [`StoreNetwork::connect`] takes it.
    pub name: String,
    /// The TCP ports on which it listens.
    pub ports: Vec<u16>,
    /// Its environment, with `X_FILE` resolved into `X` where possible.
    pub env: BTreeMap<String, String>,
    /// Its command line.
    pub command: String,
    /// The only folder in which a store may keep data. `None` in a container, whose files are all
    /// the run's own.
    pub own_folder: Option<PathBuf>,
    /// Its SQLite databases, by their paths on this machine. They must be the run's own.
    pub database_files: Vec<PathBuf>,
}

/// One port of one service.
#[derive(Clone)]
pub(crate) struct StoreEndpoint {
    pub network: Arc<dyn StoreNetwork>,
    pub service: String,
    pub port: u16,
}

impl StoreEndpoint {
    pub async fn connect(&self) -> StoreResult<Box<dyn StoreConnection>> {
        self.network.connect(&self.service, self.port).await.map_err(StoreError::Indefinite)
    }
}

/// Sends the bytes, and returns the next part of the reply.
pub(crate) async fn exchange(connection: &mut dyn StoreConnection, bytes: &[u8]) -> StoreResult<Vec<u8>> {
    connection.exchange(bytes, REPLY_TIMEOUT).await.map_err(StoreError::Indefinite)
}

pub(crate) type StoreResult<T> = Result<T, StoreError>;

pub(crate) enum StoreError {
    /// The request was refused, and the connection still works.
    Definite(String),
    /// The connection is lost, and the request may have taken effect.
    Indefinite(String),
}

impl StoreError {
    pub fn malformed_reply() -> StoreError {
        StoreError::Indefinite("the server's reply is malformed".into())
    }
}

impl From<std::io::Error> for StoreError {
    fn from(error: std::io::Error) -> StoreError {
        StoreError::Indefinite(error.to_string())
    }
}

impl From<StoreError> for String {
    fn from(error: StoreError) -> String {
        let (StoreError::Definite(message) | StoreError::Indefinite(message)) = error;
        message
    }
}
