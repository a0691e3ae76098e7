//! Shows each `assize load` that is in progress.

use base::draw::{Markup, html};

use super::progress::RunProgress;
use crate::serve::load_log;
use crate::serve::site::{Page, Site};

/// Their rows for the overview.
pub fn rows(site: Site<'_>) -> Markup {
    if site.is_export {
        return Markup::default();
    }
    let row = |name: String| {
        let progress = RunProgress::read_latest(site, &load_log::path(&name));
        progress.row(site.link(&format!("load/{name}.html"), &progress.name))
    };
    load_log::names(site.folder).into_iter().filter(|name| load_log::is_running(site.folder, name)).map(row).collect()
}

pub fn page(site: Site<'_>, name: &str) -> Option<Page> {
    if !load_log::names(site.folder).iter().any(|known| known == name) {
        return None;
    }
    let is_live = load_log::is_running(site.folder, name);
    let progress = RunProgress::read(site, &load_log::path(name));
    let body = html::section("progress", if is_live { "In progress" } else { "Ended" }, progress.details());
    Some(Page { is_live, ..Page::new("Overview", &progress.name, body) })
}
