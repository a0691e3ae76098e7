//! Consumers of logs that are sent back: what they had committed was forgotten, or never known
//! where they asked. That is allowed, and good to know.

use std::collections::BTreeMap;

use serde_json::Value;

#[derive(Default)]
pub(super) struct Commits {
    /// By client and log: the offset that it committed last.
    last: BTreeMap<(u32, String), i64>,
    /// How often a client began anew, and how often behind its last commit.
    begun: u64,
    behind: u64,
}

impl Commits {
    pub(super) fn answered(&mut self, client: u32, asked: &Value, reply: &Value) {
        match (asked["type"].as_str(), reply["type"].as_str()) {
            (Some("commit_offsets"), Some("commit_offsets_ok")) => {
                let offsets = asked["offsets"].as_object().into_iter().flatten();
                self.last.extend(offsets.filter_map(|(log, at)| Some(((client, log.clone()), at.as_i64()?))));
            }
            (Some("list_committed_offsets"), Some("list_committed_offsets_ok")) => {
                self.begun += 1;
                let is_behind = |((of, log), at): (&(u32, String), &i64)| {
                    *of == client && reply["offsets"][log].as_i64().unwrap_or(0) < *at
                };
                self.behind += u64::from(self.last.iter().any(is_behind));
            }
            _ => {}
        }
    }

    pub(super) fn told(&self) -> Option<String> {
        let Commits { begun, behind, .. } = self;
        (*behind > 0).then(|| {
            format!("committed offsets: {behind} of {begun} times, a consumer that began anew was told less than it had committed itself, and read again what it knew")
        })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_forgotten_commit_is_told() {
        let mut commits = Commits::default();
        let mut begin = |client, found| {
            let commit = json!({ "type": "commit_offsets", "offsets": { "0": 5 } });
            commits.answered(1, &commit, &json!({ "type": "commit_offsets_ok" }));
            let reply = json!({ "type": "list_committed_offsets_ok", "offsets": { "0": found } });
            commits.answered(client, &json!({ "type": "list_committed_offsets" }), &reply);
            commits.told().unwrap_or_default()
        };
        assert_eq!([begin(1, 5), begin(2, 0)], ["", ""]);
        assert!(begin(1, 4).starts_with("committed offsets: 1 of 3 times"));
    }
}
