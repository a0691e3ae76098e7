//! The settings of `[client]` that both drivers take.

use base::NodeId;
use history::Invocation;
use plan::Table;
use plan::reference::{Field, field};
use proto::Target;
use sut::tls::TlsTrust;

/// The reference of `client.password`.
pub const PASSWORD: Field = field("password", "text", "none", "best as `{env.NAME}`; it is never stored or shown");
/// The reference of `client.tls`.
pub const TLS: Field = field("tls", "`true` or `false`", "`true` with `ca` or `insecure`", "whether to use TLS");

/// How clients connect and log in.
#[derive(Clone)]
pub struct ConnectionSettings {
    /// `client.user`.
    pub user: Option<String>,
    /// `client.password`.
    pub password: Option<String>,
    /// Set if clients use TLS.
    pub trust: Option<TlsTrust>,
    reads_replicas: bool,
}

impl ConnectionSettings {
    /// Reads the settings. `secure`: the endpoints say that they use TLS.
    pub fn from_plan(client: &Table<'_>, secure: bool) -> ConnectionSettings {
        let has_target =
            client.keys().contains(&"target") && client.get::<String>("target").is_some_and(|it| it != "leader");
        ConnectionSettings {
            user: client.get("user"),
            password: client.get("password"),
            trust: TlsTrust::from_plan(client, secure),
            reads_replicas: has_target || client.keys().contains(&"balance"),
        }
    }

    /// Whether the load reads from any node, not only from the primary.
    pub fn reads_replicas(&self) -> bool {
        self.reads_replicas
    }

    /// Where a final read goes. Replicas may lag, so they are read only if the load reads them too.
    pub fn final_targets(&self, invocation: &Invocation, nodes: usize) -> Vec<Target> {
        if self.reads_replicas && !invocation.request.function.is_mutation() {
            return NodeId::all(nodes).map(Target::Only).collect();
        }
        vec![Target::Leader]
    }
}
