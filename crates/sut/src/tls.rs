//! Reads the TLS settings of a driver from `[client]`: `tls`, `ca`, `insecure`, `cert`, `key` and
//! `sni`.

use std::path::{Path, PathBuf};

use base::NodeId;
use plan::Table;
use plan::reference::{Field, field};

use crate::deployment::Site;
use crate::driver::{ClientCertificate, TlsSettings};
use crate::template::tls_file;

/// The reference of `client.ca`.
pub const CA: Field =
    field("ca", "a file", "this machine's", "the certificates to trust (PEM); a node's own certificate works too");
/// The reference of `client.insecure`.
pub const INSECURE: Field = field("insecure", "`true` or `false`", "`false`", "accepts any certificate");
/// The reference of `client.cert`.
pub const CERT: Field = field("cert", "a file", "none", "the client's certificate (PEM), or `{tls.client.cert}`");
/// The reference of `client.key`.
pub const KEY: Field = field("key", "a file", "`cert`", "its private key (PEM), or `{tls.client.key}`");

/// The reference of `client.sni`.
pub const SNI: Field = field(
    "sni",
    "a host name",
    "that of each node",
    "the name that is sent in the handshake, and that the certificate must have",
);

/// Which certificates clients trust, and which one they present.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TlsTrust {
    ca: Option<String>,
    insecure: bool,
    cert: Option<String>,
    key: Option<String>,
    sni: Option<String>,
}

impl TlsTrust {
    /// Reads the settings; `None` if clients use no TLS. `secure`: the endpoints begin with
    /// `https://`.
    pub fn from_plan(client: &Table<'_>, secure: bool) -> Option<TlsTrust> {
        let enabled = client.get::<bool>("tls");
        let [ca, cert, key] = ["ca", "cert", "key"].map(|it| read_file(client, it));
        let insecure = client.or_declared(&[INSECURE], "insecure");
        let sni: Option<String> = client.get("sni");
        let is_implied = secure || sni.is_some() || ca.is_some() || cert.is_some() || insecure;
        if enabled == Some(false) && is_implied {
            client.error(
                "tls",
                "`tls = false`, and the plan says otherwise beside it",
                "take it out, or `https://`, `ca` and `insecure`",
            );
        }
        if key.is_some() && cert.is_none() {
            client.error("key", "`client.key` has no certificate", "add `cert`");
        }
        let key = key.or_else(|| Some(cert.as_ref()?.replace(".cert}", ".key}")));
        (enabled == Some(true) || is_implied).then_some(TlsTrust { ca, insecure, cert, key, sni })
    }

    /// The settings for servers with these names.
    pub fn settings_for(&self, names: Vec<String>) -> TlsSettings {
        let names = names.into_iter().map(|name| self.sni.clone().unwrap_or(name)).collect();
        TlsSettings { names, ca: self.ca.as_ref().map(PathBuf::from), insecure: self.insecure }
    }

    /// Like [`settings_for`](Self::settings_for), but resolves a run's throwaway certificates.
    pub fn settings_at(&self, site: &Site, names: Vec<String>) -> TlsSettings {
        TlsSettings { ca: self.ca.as_ref().map(|ca| locate(ca, site)), ..self.settings_for(names) }
    }

    /// The client's own certificate, if it has one.
    pub fn certificate(&self, site: &Site) -> Option<ClientCertificate> {
        Some(ClientCertificate::new(locate(self.cert.as_ref()?, site), locate(self.key.as_ref()?, site)))
    }
}

fn read_file(client: &Table<'_>, key: &str) -> Option<String> {
    let file: String = client.get(key)?;
    if plan::variables(&file).next().is_none() && throwaway(&file).is_none() && !Path::new(&file).is_file() {
        client.error(key, format!("there is no file `{file}`"), "write its path as seen from where assize is started");
    }
    Some(file)
}

fn throwaway(file: &str) -> Option<String> {
    tls_file(file.strip_prefix('{')?.strip_suffix('}')?)
}

/// Every node has the throwaway certificates of the clients.
fn locate(file: &str, site: &Site) -> PathBuf {
    throwaway(file).map_or_else(|| file.into(), |name| site.node_folder(NodeId(0)).join("data").join(name))
}
