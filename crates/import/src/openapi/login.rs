//! Where an operation expects its credential. The credential itself becomes a variable.

use plan::secret::is_secret_name;

use crate::openapi::document::{fields, items, text};
use crate::openapi::operation::ApiOperation;
use crate::openapi::sample::url_escaped;

const TOKEN: &str = "{env.API_TOKEN}";

#[derive(Default)]
pub(crate) struct ApiLogin {
    pub headers: Vec<String>,
    /// Pairs like `name=value`.
    pub query: Vec<String>,
    /// The same.
    pub cookies: Vec<String>,
    /// What the user must supply; `None` if no login is needed.
    pub credential: Option<&'static str>,
}

impl ApiLogin {
    /// The first of the logins that the operation accepts.
    pub fn from_operation(operation: &ApiOperation<'_>) -> ApiLogin {
        let mut login = ApiLogin::default();
        let schemes = operation.document.security_schemes();
        let choices = items(operation.inherited("security"));
        let is_optional = choices.iter().any(|choice| fields(choice).next().is_none());
        for (name, _) in choices.first().filter(|_| !is_optional).into_iter().flat_map(fields) {
            let scheme = operation.document.resolve(&schemes[name]);
            if scheme["type"] == "apiKey" {
                login.add_key(text(&scheme["in"]), text(&scheme["name"]));
            } else if scheme["type"] == "basic" || text(&scheme["scheme"]).eq_ignore_ascii_case("basic") {
                login.headers.push(format!("Authorization: Basic {TOKEN}"));
                login.credential = Some("`user:password` in Base64");
            } else {
                login.headers.push(format!("Authorization: Bearer {TOKEN}"));
                login.credential = Some("a token");
            }
        }
        for location in ["header", "cookie"] {
            for parameter in operation.parameters(location) {
                if parameter.is_required && is_secret_name(parameter.name) {
                    login.add_key(location, parameter.name);
                }
            }
        }
        login
    }

    fn add_key(&mut self, location: &str, name: &str) {
        let name = url_escaped(name);
        match location {
            "query" => self.query.push(format!("{name}={TOKEN}")),
            "cookie" => self.cookies.push(format!("{name}={TOKEN}")),
            _ if self.headers.iter().any(|line| line.starts_with(&format!("{name}:"))) => {}
            _ => self.headers.push(format!("{name}: {TOKEN}")),
        }
        self.credential.get_or_insert("a key, with any prefix like `Bearer`,");
    }
}
