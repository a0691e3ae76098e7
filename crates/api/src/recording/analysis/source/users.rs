//! Tells the users of a recording apart: by their cookies, and else by their tokens, redirects, values and
//! connections.

use std::collections::{BTreeMap, BTreeSet};

use super::RecordedStep;
use super::test_spans::random_words;
use crate::recording::analysis::browsers::access_token;

#[derive(Default)]
pub(super) struct UserTracker {
    /// How many users there are in all files so far.
    count: usize,
    /// The user of the last request.
    current: usize,
    /// The users who have a cookie or a token which each request must send.
    with_session: BTreeSet<usize>,
    /// If not, an export may have left them out. Then the file has one user, unless they send tokens.
    file_has_cookies: bool,
    /// Who has got each cookie, by its name and value.
    owners: BTreeMap<(String, String), Vec<usize>>,
    /// Who has got each access token, and who was sent on to each URL.
    receivers: BTreeMap<String, usize>,
    /// Who has last used each connection, and each random word.
    last_users: BTreeMap<String, usize>,
    /// The tokens that some request of the file sends.
    sent_tokens: BTreeSet<String>,
}

impl UserTracker {
    /// Sets the users of the steps of one file, and takes out the cookies that their jars will have.
    pub fn assign_file(&mut self, steps: &mut [RecordedStep]) {
        *self = UserTracker {
            count: self.count,
            file_has_cookies: steps.iter().any(|step| !step.own_cookies.is_empty()),
            sent_tokens: steps.iter().filter_map(RecordedStep::bearer_token).map(String::from).collect(),
            ..UserTracker::default()
        };
        self.current = self.add_user();
        for step in steps {
            self.current = self.user_of(step);
            step.user = self.current;
            step.own_cookies.retain(|cookie| !self.owners.contains_key(cookie));
            self.note(step);
        }
    }

    fn user_of(&mut self, step: &RecordedStep) -> usize {
        let on_connection = self.last_users.get(&step.connection).copied();
        let likeliest = on_connection.unwrap_or(self.current);
        let redirected = self.receivers.remove(&step.url());
        // A cookie like `language=en` has many owners.
        let owners = step.own_cookies.iter().filter_map(|cookie| self.owners.get(cookie));
        if let Some(owners) = owners.min_by_key(|owners| owners.len()) {
            let user = if owners.contains(&likeliest) { likeliest } else { owners[owners.len() - 1] };
            self.with_session.insert(user);
            return user;
        }
        if let Some(user) = step.bearer_token().and_then(|token| self.receivers.get(token).copied()).or(redirected) {
            return user;
        }
        let by_word = random_words(step).into_iter().filter_map(|word| self.last_users.get(&word).copied());
        let found = by_word.chain([likeliest]).find(|user| !self.with_session.contains(user));
        // Tests that run at once each begin with a sign-up or a login, on a connection of their own.
        let is_other_test = |user: &usize| on_connection.is_none() && self.begins_beside(*user, step);
        found.filter(|user| !is_other_test(user)).unwrap_or_else(|| self.add_user())
    }

    /// Whether a step has a password, and none of the random words that this user has sent.
    fn begins_beside(&self, user: usize, step: &RecordedStep) -> bool {
        let shows_sessions = self.file_has_cookies || !self.sent_tokens.is_empty();
        let has_password = step.request.body_fields().iter().any(|(context, _)| context.is_password());
        let is_known = |word: &String| self.last_users.get(word) == Some(&user);
        let words = random_words(step);
        shows_sessions
            && has_password
            && !step.connection.is_empty()
            && !words.is_empty()
            && !words.iter().any(is_known)
    }

    fn note(&mut self, step: &RecordedStep) {
        let user = step.user;
        for (name, value) in step.response.cookies() {
            let owners = self.owners.entry((name.into(), value.into())).or_default();
            if !owners.contains(&user) {
                owners.push(user);
            }
        }
        let token = access_token(&step.response).map(|(_, token)| token).filter(|it| self.sent_tokens.contains(it));
        let is_for_all_paths = |line: &str| line.split(';').any(|it| it.trim().eq_ignore_ascii_case("path=/"));
        if token.is_some() || (self.file_has_cookies && step.response.headers("set-cookie").any(is_for_all_paths)) {
            self.with_session.insert(user);
        }
        self.receivers.extend(token.into_iter().chain(step.response.redirect().map(String::from)).map(|it| (it, user)));
        let links = random_words(step).into_iter().chain([step.connection.clone()]);
        self.last_users.extend(links.filter(|link| !link.is_empty()).map(|link| (link, user)));
    }

    fn add_user(&mut self) -> usize {
        self.count += 1;
        self.count - 1
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each step is `SENT>SET`, with the values of the cookie `s`.
    fn users(steps: &str) -> String {
        let step = |(sent, set): (&str, &str)| {
            let mut step = RecordedStep::default();
            step.own_cookies.extend(sent.chars().map(|value| ("s".to_string(), value.to_string())));
            step.response.head.extend(set.chars().map(|value| format!("Set-Cookie: s={value}; Path=/\n")));
            step
        };
        let mut steps = Vec::from_iter(steps.split(' ').filter_map(|step| step.split_once('>')).map(step));
        UserTracker::default().assign_file(&mut steps);
        steps.iter().map(|step| step.user.to_string()).collect()
    }

    #[test]
    fn a_request_belongs_to_the_user_who_got_its_cookies() {
        assert_eq!(users("> >a a>b > >c b> c>"), "0001101");
        assert_eq!(users(">a >b a> b>"), "0101");
        assert_eq!(users(">a >b >"), "000");
    }
}
