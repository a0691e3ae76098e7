//! Finds the URLs and addresses in a command, a variable or a configuration file.

/// Words of variables in which a bare name is a host. In `DB_USER=postgres` it is not.
pub const HOST_VARIABLES: &str =
    "*host hosts hostname server servers addr address endpoint broker brokers connection* dsn";
const HTTP_PORT: u16 = 80;

/// A name that may be that of a host.
pub struct HostReference {
    /// The name or the address, as it is written.
    pub host: String,
    /// The port, if it is written or implied by `http://`.
    pub port: Option<u16>,
}

impl HostReference {
    /// The URLs of a text, and its words of the form `host:port`.
    pub fn all_in(text: &str) -> Vec<HostReference> {
        address_words(text).filter_map(HostReference::parse).collect()
    }

    fn parse(text: &str) -> Option<HostReference> {
        let after_scheme = text.split_once("//").map(|(_, rest)| rest);
        let authority = after_scheme.unwrap_or(text).rsplit('@').next()?.split(['/', '?']).next()?;
        let (host, port) = match authority.split_once(':') {
            Some((host, port)) => (host, port.parse().ok().filter(|port| *port > 0)),
            None => (authority, text.starts_with("http://").then_some(HTTP_PORT)),
        };
        (after_scheme.is_some() || port.is_some()).then(|| HostReference { host: host.into(), port })
    }
}

/// Splits a text at the characters that usually stand around an address.
pub fn address_words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|c: char| c.is_whitespace() || ",;=\"'()[]|".contains(c))
}
