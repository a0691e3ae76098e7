//! Parses `--over KEY=V1,V2,...`, the parameter sweep of `compare` and `capacity`.

/// A setting and its values.
#[derive(Debug, PartialEq)]
pub struct Over {
    /// The setting, such as `client.processes`.
    pub key: String,
    /// Its values, as they were written.
    pub values: Vec<String>,
}

impl Over {
    /// Reads `client.processes=1,2,4,8`. A comma in quotes or brackets belongs to a value.
    pub fn parse(text: &str) -> Result<Over, String> {
        let help = || format!("`{text}` is not a setting with values; write it like `client.processes=1,2,4,8`");
        let (key, values) = text.split_once('=').ok_or_else(help)?;
        let values = split(values);
        if key.trim().is_empty() || values.iter().any(String::is_empty) {
            return Err(help());
        }
        Ok(Over { key: key.trim().to_string(), values })
    }
}

/// Splits at commas that are outside quotes and brackets.
fn split(text: &str) -> Vec<String> {
    let mut parts = vec![String::new()];
    let mut quote = None;
    let mut depth = 0;
    for c in text.chars() {
        match (quote, c) {
            (Some(open), _) if c == open => quote = None,
            // An apostrophe within a word does not open a quote.
            (None, '"' | '\'') if depth > 0 || parts.last().is_some_and(|part| part.trim().is_empty()) => {
                quote = Some(c)
            }
            (None, '[' | '{') => depth += 1,
            (None, ']' | '}') => depth -= 1,
            (None, ',') if depth == 0 => {
                parts.push(String::new());
                continue;
            }
            _ => {}
        }
        parts.last_mut().expect("there is always a part").push(c);
    }
    parts.iter().map(|part| part.trim().to_string()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_read_as_people_write_them() {
        let values = |text| Over::parse(text).expect("values").values;
        assert_eq!(Over::parse("client.processes = 1, 2,4").expect("values").key, "client.processes");
        assert_eq!(values("client.processes = 1, 2,4"), ["1", "2", "4"]);
        assert_eq!(values(r#"load={rate="1/s", profile="poisson"},{rate="2/s"}"#).len(), 2);
        assert_eq!(values("system.start='./a -x 1,2','./b'"), ["'./a -x 1,2'", "'./b'"]);
        for wrong in ["client.processes", "=1,2", "a=1,,2", "a="] {
            assert!(Over::parse(wrong).is_err(), "{wrong}");
        }
    }
}
