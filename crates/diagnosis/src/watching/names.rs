//! The names under which calls are added up.

use std::collections::{BTreeMap, BTreeSet};

use calls::{Call, CallProtocol};

/// With more different words at one place of a path or key, the further ones are values.
const MAX_WORDS: usize = 32;
const MAX_PREFIXES: usize = 1024;
const SEPARATORS: [char; 3] = [' ', '/', ':'];

/// The decoders take out what looks like an id, but cannot know that `/users/ada` has one.
#[derive(Default)]
pub(super) struct CallNames {
    words_after: BTreeMap<String, BTreeSet<String>>,
}

impl CallNames {
    pub fn name_of(&mut self, call: Call, port: u16) -> String {
        match call.protocol {
            CallProtocol::Turns if call.tls.is_some() => format!("TLS on port {port}"),
            CallProtocol::Turns => format!("messages on port {port}"),
            CallProtocol::Http | CallProtocol::Redis => self.without_rare_words(&call.name),
            _ => call.name,
        }
    }

    fn without_rare_words(&mut self, path: &str) -> String {
        let mut name = String::with_capacity(path.len());
        for part in path.split_inclusive(SEPARATORS) {
            let word = part.trim_end_matches(SEPARATORS);
            let is_kept = name.is_empty() || word.is_empty() || self.admit(&name, word);
            name.push_str(if is_kept { word } else { "?" });
            name.push_str(&part[word.len()..]);
        }
        name
    }

    fn admit(&mut self, prefix: &str, word: &str) -> bool {
        if let Some(words) = self.words_after.get_mut(prefix) {
            return words.contains(word) || (words.len() < MAX_WORDS && words.insert(word.into()));
        }
        let has_room = self.words_after.len() < MAX_PREFIXES;
        if has_room {
            self.words_after.insert(prefix.into(), [word.into()].into());
        }
        has_room
    }
}
