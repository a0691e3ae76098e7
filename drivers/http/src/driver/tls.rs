//! Systems that are asked over TLS.

use std::path::{Path, PathBuf};

use plan::Table;
use sut::TlsSettings;

/// What `[client]` says of it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Trust {
    ca: Option<PathBuf>,
    insecure: bool,
}

impl Trust {
    /// Reads `tls`, `ca` and `insecure`; none if nodes are asked in the clear. `secure`: their
    /// addresses say `https://`.
    pub fn from_plan(client: &Table<'_>, secure: bool) -> Option<Trust> {
        let (asked, ca) = (client.get::<bool>("tls"), client.get::<String>("ca"));
        let insecure = client.or("insecure", false);
        let is_meant = secure || ca.is_some() || insecure;
        if asked == Some(false) && is_meant {
            client.error(
                "tls",
                "`tls = false`, and the plan says otherwise beside it",
                "take it out, or `https://`, `ca` and `insecure`",
            );
        }
        if let Some(file) =
            ca.as_ref().filter(|file| plan::variables(file).next().is_none() && !Path::new(file).is_file())
        {
            client.error(
                "ca",
                format!("there is no file `{file}`"),
                "write its path as seen from where assize is started",
            );
        }
        (asked == Some(true) || is_meant).then(|| Trust { ca: ca.map(PathBuf::from), insecure })
    }

    pub fn of(&self, names: Vec<String>) -> TlsSettings {
        TlsSettings { names, ca: self.ca.clone(), insecure: self.insecure }
    }
}
