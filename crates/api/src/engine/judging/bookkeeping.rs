//! Tells the tables of sessions, logs and queues from the application's data.
//!
//! A name only raises the question. What the first replay of a recording does to the table answers it.

use base::names::words;

/// Frameworks join the words of a name, so these count anywhere in it.
const BOOKKEEPING_PARTS: [&str; 9] =
    ["activit", "cookie", "queue", "session", "cache", "token", "histor", "statistic", "analytic"];
const BOOKKEEPING_WORDS: [&str; 6] = ["job", "outbox", "logging", "audit", "stat", "metric"];
/// These end like the name of a log.
const NO_LOGS: [&str; 4] = ["backlog", "blog", "catalog", "dialog"];
/// One page may create a row of data on demand.
const MIN_WRITING_PAGES: usize = 2;

/// What the steps of a recording have done to a table.
#[derive(Clone, Copy, Default)]
pub(crate) struct TableUse {
    /// By a write that is no login.
    pub is_written: bool,
    /// Whether such a write has changed or deleted a row that was there.
    pub is_updated: bool,
    /// Whether one has read it before it wrote to it, so that its rows decide something.
    pub is_checked: bool,
    /// Whether one has changed no table with an ordinary name.
    pub is_whole_effect: bool,
    /// Whether most writes, and several, add to it.
    pub is_written_by_most: bool,
    pub is_written_by_login: bool,
    pub writing_pages: usize,
    /// Whether a row has a cookie or a token that the response has handed out.
    pub has_credential: bool,
    /// Whether it is read without any request, or a worker changes its new rows.
    pub has_worker: bool,
}

pub(crate) fn is_named_like_bookkeeping(table: &str) -> bool {
    let name = table.rsplit('.').next().unwrap_or_default();
    words(name).iter().any(|word| {
        let singular = word.trim_end_matches('s');
        let is_log = singular.ends_with("log") && !NO_LOGS.iter().any(|it| singular.ends_with(it));
        is_log || BOOKKEEPING_PARTS.iter().any(|it| word.contains(it)) || BOOKKEEPING_WORDS.contains(&singular)
    })
}

pub(crate) fn is_named_like_events(table: &str) -> bool {
    words(table).last().is_some_and(|word| word.trim_end_matches('s') == "event")
}

/// Whether a table is ignored by default.
pub(crate) fn is_bookkeeping(table: &str, used: &TableUse) -> bool {
    let is_of_sessions = used.has_credential || used.is_written_by_login || used.writing_pages >= MIN_WRITING_PAGES;
    let is_queue = used.has_worker && !used.is_updated && !used.is_checked;
    let is_log = !used.is_updated && !used.is_checked && !used.is_whole_effect;
    // The events of a calendar are data, and few of its writes add one.
    let is_log_of_events = is_log && used.is_written_by_most && is_named_like_events(table);
    is_log_of_events || is_named_like_bookkeeping(table) && (!used.is_written || is_of_sessions || is_queue || is_log)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn these_names_raise_the_question() {
        let named = "auth_cookie activities web_sessions l10n_cache authtokens app_historicalcase statistics \
            analytics_views failed_jobs mailqueue outbox adminlog logging audits site_stats";
        assert_eq!(named.split(' ').find(|table| !is_named_like_bookkeeping(table)), None);
        let ordinary = "backlog dialogs catalog blogs logins statuses states jobs.orders";
        assert_eq!(ordinary.split(' ').find(|table| is_named_like_bookkeeping(table)), None);
    }

    #[test]
    fn a_name_alone_hides_nothing() {
        let written = TableUse { is_written: true, ..TableUse::default() };
        let updated = TableUse { is_updated: true, ..written };
        for (table, used, is_ignored) in [
            ("token_balances", updated, false),
            ("token_balances", TableUse { has_worker: true, writing_pages: 1, ..updated }, false),
            ("session_bookings", TableUse { is_checked: true, ..written }, false),
            ("job_postings", TableUse { is_whole_effect: true, ..written }, false),
            ("orders", TableUse { has_credential: true, ..written }, false),
            ("sessions", TableUse { has_credential: true, is_whole_effect: true, ..updated }, true),
            ("sessions", TableUse { is_written_by_login: true, ..updated }, true),
            ("page_cache", TableUse { writing_pages: 2, ..updated }, true),
            ("jobs", TableUse { has_worker: true, is_whole_effect: true, ..written }, true),
            ("audit_log", written, true),
            ("metrics", TableUse { writing_pages: 2, ..updated }, true),
            ("metrics", updated, false),
            ("events", written, false),
            ("events", TableUse { is_written_by_most: true, ..written }, true),
            ("failed_jobs", TableUse::default(), true),
        ] {
            assert_eq!(is_bookkeeping(table, &used), is_ignored, "{table}");
        }
    }
}
