//! Tells the users of a recording apart by their cookies.

use std::collections::BTreeMap;

use super::RecordedStep;

#[derive(Default)]
pub(super) struct UserTracker {
    /// How many users there are in all files so far.
    count: usize,
    /// The user of the last request.
    current: usize,
    /// Whether that user has a cookie which each request must send.
    has_session: bool,
    /// If not, the file has one user.
    file_has_cookies: bool,
    /// Who has got each cookie, by its name and value.
    owners: BTreeMap<(String, String), Vec<usize>>,
}

impl UserTracker {
    pub fn begin_file(&mut self, file_has_cookies: bool) {
        *self = UserTracker { count: self.count, file_has_cookies, ..UserTracker::default() };
        self.add_user();
    }

    /// Sets the user of the next step, and takes out the cookies that this user's jar will have.
    pub fn assign(&mut self, step: &mut RecordedStep) {
        // A cookie like `language=en` has many owners.
        let owners = step.own_cookies.iter().filter_map(|cookie| self.owners.get(cookie));
        match owners.min_by_key(|owners| owners.len()) {
            Some(owners) => {
                if !owners.contains(&self.current) {
                    self.current = owners[owners.len() - 1];
                }
                self.has_session = true;
            }
            None if self.file_has_cookies && self.has_session => self.add_user(),
            None => {}
        }
        step.user = self.current;
        step.own_cookies.retain(|cookie| !self.owners.contains_key(cookie));
        for (name, value) in step.response.cookies() {
            let owners = self.owners.entry((name.into(), value.into())).or_default();
            if !owners.contains(&self.current) {
                owners.push(self.current);
            }
        }
        let is_for_all_paths = |line: &str| line.split(';').any(|it| it.trim().eq_ignore_ascii_case("path=/"));
        self.has_session |= step.response.headers("set-cookie").any(is_for_all_paths);
    }

    fn add_user(&mut self) {
        self.current = self.count;
        self.count += 1;
        self.has_session = false;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each step is `SENT>SET`, with the values of the cookie `s`.
    fn users(steps: &str, file_has_cookies: bool) -> String {
        let mut tracker = UserTracker::default();
        tracker.begin_file(file_has_cookies);
        let user = |(sent, set): (&str, &str)| {
            let mut step = RecordedStep::default();
            step.own_cookies.extend(sent.chars().map(|value| ("s".to_string(), value.to_string())));
            step.response.head.extend(set.chars().map(|value| format!("Set-Cookie: s={value}; Path=/\n")));
            tracker.assign(&mut step);
            step.user.to_string()
        };
        steps.split(' ').filter_map(|step| step.split_once('>')).map(user).collect()
    }

    #[test]
    fn a_request_belongs_to_the_user_who_got_its_cookies() {
        assert_eq!(users("> >a a>b > >c b> c>", true), "0001101");
        assert_eq!(users(">a >b a> b>", true), "0101");
        assert_eq!(users(">a >b >", false), "000");
    }
}
