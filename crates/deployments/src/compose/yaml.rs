//! Parses the YAML that `config` prints. Compose 1 has no JSON output.

use serde_json::Value;
use yaml_rust2::parser::{Event, MarkedEventReceiver, Parser};
use yaml_rust2::scanner::{Marker, TScalarStyle};
use yaml_rust2::{Yaml, YamlLoader};

/// Parses one document, and turns `$$` in its values back into `$`.
pub(crate) fn parse(text: &str) -> Result<Value, String> {
    let mut loader = LosslessLoader(YamlLoader::default());
    Parser::new_from_str(text).load(&mut loader, false).map_err(|error| error.to_string())?;
    loader.0.documents().first().map(to_json).ok_or_else(|| "it is empty".to_string())
}

/// Reads a scalar as text unless JSON spells it the same way. Compose 1 writes YAML 1.1, in which
/// `089` and `1e3` are texts that need no quotes.
struct LosslessLoader(YamlLoader);

impl MarkedEventReceiver for LosslessLoader {
    fn on_event(&mut self, mut event: Event, mark: Marker) {
        if let Event::Scalar(text, style, ..) = &mut event
            && !serde_json::from_str::<Value>(text).is_ok_and(|value| value.to_string().eq(text))
        {
            *style = TScalarStyle::DoubleQuoted;
        }
        self.0.on_event(event, mark);
    }
}

fn to_json(yaml: &Yaml) -> Value {
    let key = |key: &Yaml| key.as_str().map_or_else(|| to_json(key).to_string(), String::from);
    match yaml {
        Yaml::String(text) => text.replace("$$", "$").into(),
        Yaml::Integer(number) => (*number).into(),
        Yaml::Real(number) => serde_json::from_str(number).unwrap_or_default(),
        Yaml::Boolean(flag) => (*flag).into(),
        Yaml::Array(items) => items.iter().map(to_json).collect(),
        Yaml::Hash(fields) => fields.iter().map(|(name, value)| (key(name), to_json(value))).collect(),
        _ => Value::Null,
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn values_keep_their_spelling() {
        let parsed = super::parse("a: &x [089, 1e3, 1.10, 12, 0.5, '7', true, null, $$HOME]\nb: *x\n").unwrap();
        assert_eq!(parsed["b"].to_string(), r#"["089","1e3","1.10",12,0.5,"7",true,null,"$HOME"]"#);
    }
}
