//! A JSON text of which only the parts that are asked for are parsed. A step usually takes one
//! value from a large response, and building all the others would cost several times as much.

use std::borrow::Cow;
use std::cell::OnceCell;

use crate::datum::Datum;
use crate::import::notation::{Ignore, Notation, Scan, Scanner};

/// One valid JSON value.
#[derive(Debug)]
pub struct LazyJson<'a> {
    text: &'a str,
    members: OnceCell<Vec<Member<'a>>>,
}

/// A field of an object, or an item of a list.
#[derive(Debug)]
pub struct Member<'a> {
    /// The name of the field; `None` in a list.
    pub name: Option<Cow<'a, str>>,
    /// Its value.
    pub value: LazyJson<'a>,
}

impl<'a> LazyJson<'a> {
    /// Reads exactly one JSON value, as [`Datum::parse`] does.
    pub fn parse(text: &'a str) -> Option<LazyJson<'a>> {
        let mut scanner = Scanner::new(text, Notation::Json);
        let members = members(&mut scanner, text).ok()?;
        scanner.peek().ok()?.is_none().then(|| LazyJson { text, members: members.into() })
    }

    /// The fields of an object or the items of a list, in their order. Other values have none.
    pub fn members(&self) -> &[Member<'a>] {
        let scan = || members(&mut Scanner::new(self.text, Notation::Json), self.text).unwrap_or_default();
        self.members.get_or_init(scan)
    }

    /// The first field with this name, or the item with this number.
    pub fn member(&self, name: &str) -> Option<&LazyJson<'a>> {
        let members = self.members();
        let member = match members.first()?.name {
            None => members.get(name.parse::<usize>().ok()?),
            Some(_) => members.iter().find(|member| member.name.as_deref() == Some(name)),
        };
        Some(&member?.value)
    }

    /// The whole value; `None` if it is nested too deeply.
    pub fn to_datum(&self) -> Option<Datum> {
        Datum::parse(self.text).ok()
    }
}

/// Reads one value of `text`, and returns its members.
fn members<'a>(scanner: &mut Scanner<'a>, text: &'a str) -> Scan<Vec<Member<'a>>> {
    let mut members = Vec::new();
    let close = match scanner.peek()? {
        Some(b'{') => b'}',
        Some(b'[') => b']',
        _ => return scanner.value(&mut Ignore).map(|()| members),
    };
    scanner.at += 1;
    while scanner.peek()? != Some(close) {
        let name = if close == b'}' { Some(scanner.word()?.unwrap_or_default()) } else { None };
        scanner.peek()?;
        let start = scanner.at;
        scanner.value(&mut Ignore)?;
        members.push(Member { name, value: LazyJson { text: &text[start..scanner.at], members: OnceCell::new() } });
    }
    scanner.at += 1;
    Ok(members)
}

#[cfg(test)]
mod tests {
    use base::{Rng, Seed};

    use super::*;

    const SAMPLE: &str = r#"{"items": [{"id": 17, "tags": ["a", "b\"c"]}, [], {}, -1.5e3, null], "7": {"é\n": true}}"#;

    fn assert_same_parts(lazy: &LazyJson<'_>, datum: &Datum) {
        assert_eq!(lazy.to_datum().as_ref(), Some(datum));
        let parts = Vec::from_iter(datum.items().iter().chain(datum.pairs().iter().map(|(_, value)| value)));
        assert_eq!(lazy.members().len(), parts.len(), "{datum}");
        for (member, part) in lazy.members().iter().zip(parts) {
            assert_same_parts(&member.value, part);
        }
    }

    #[test]
    fn members_are_found_by_name_and_by_number() {
        let json = LazyJson::parse(SAMPLE).unwrap();
        let at = |path: &[&str]| {
            let found = path.iter().try_fold(&json, |value, name| value.member(name))?;
            Some(found.to_datum()?.to_string())
        };
        assert_eq!(at(&["items", "0", "tags", "1"]).unwrap(), r#""b\"c""#);
        assert_eq!(at(&["7", "é\n"]).unwrap(), "true");
        for path in [&["items", "5"][..], &["items", "id"], &["0"], &["items", "3", "0"]] {
            assert_eq!(at(path), None, "{path:?}");
        }
    }

    #[test]
    fn damaged_texts_are_read_or_refused_as_by_the_full_parser() {
        let mut rng = Rng::new(Seed(1));
        let mut refused = 0;
        for _ in 0..5_000 {
            let mut characters = Vec::from_iter(SAMPLE.chars());
            for _ in 0..rng.below(4) {
                let from = rng.below(characters.len() as u64) as usize;
                let to = rng.below(characters.len() as u64) as usize;
                characters[to] = characters[from];
            }
            let text = String::from_iter(characters);
            match (LazyJson::parse(&text), Datum::parse(&text)) {
                (Some(lazy), Ok(datum)) => assert_same_parts(&lazy, &datum),
                (None, Err(_)) => refused += 1,
                (lazy, datum) => panic!("{text}: {lazy:?}, but {datum:?}"),
            }
        }
        assert!((1_000..4_000).contains(&refused), "{refused}");
    }
}
