//! The site at one moment: which page each path has, and how pages link to each other.

use crate::run_index::{IndexedRun, RunIndex, RunsFolder};
use base::draw::{Markup, html, markup};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

use crate::serve::{files, pages};

const ENCODED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'/').remove(b'-').remove(b'.').remove(b'_');

/// The entries of the navigation bar, and their paths.
const SECTIONS: [(&str, &str); 7] = [
    ("Overview", "index.html"),
    ("Suites", "suites.html"),
    ("Searches", "searches.html"),
    ("Runs", "runs/all-1.html"),
    ("Failures", "failures.html"),
    ("Trends", "trends.html"),
    ("Coverage", "coverage.html"),
];

/// What a page is drawn from.
#[derive(Clone, Copy)]
pub(crate) struct Site<'a> {
    pub folder: &'a RunsFolder,
    pub index: &'a RunIndex,
    /// An export has no search, does not reload and has fewer files.
    pub is_export: bool,
    /// The relative path from the current page to the site root: empty or `../`.
    root: &'static str,
}

/// A page without its frame.
pub(crate) struct Page {
    /// The entry of the navigation bar that it belongs to.
    pub section: &'static str,
    pub title: String,
    pub body: Markup,
    /// Whether it shows something in progress, and reloads.
    pub is_live: bool,
}

impl Page {
    pub fn new(section: &'static str, title: &str, body: Markup) -> Page {
        Page { section, title: title.to_string(), body, is_live: false }
    }
}

impl<'a> Site<'a> {
    pub fn new(folder: &'a RunsFolder, index: &'a RunIndex, is_export: bool) -> Site<'a> {
        Site { folder, index, is_export, root: "" }
    }

    /// The page at a decoded path without its first `/`. `search` filters the list of runs.
    pub fn render(mut self, path: &str, search: &str) -> Option<String> {
        self.root = if path.contains('/') { "../" } else { "" };
        let name = if path.is_empty() { "index" } else { path.strip_suffix(".html")? };
        let page = match name.split_once('/').unwrap_or(("", name)) {
            ("", "index") => pages::overview::page(self),
            ("", "suites") => pages::suites::list(self),
            ("", "searches") => pages::searches::list(self),
            ("", "failures") => pages::failures::page(self),
            ("", "trends") => pages::trends::list(self),
            ("", "coverage") => pages::coverage::page(self),
            ("runs", list) => pages::runs::page(self, list, search)?,
            ("run", run) => pages::run::page(self, self.index.run(run)?),
            ("load", name) => pages::loads::page(self, name)?,
            ("suite", name) => pages::suites::page(self, self.index.suites.iter().find(|it| it.folder == name)?),
            ("trend", id) => pages::trends::page(self, id)?,
            _ => return None,
        };
        Some(self.frame(page))
    }

    /// The paths of all pages.
    pub fn paths(self) -> Vec<String> {
        let sections = SECTIONS.iter().map(|(_, path)| path.to_string()).filter(|path| !path.starts_with("runs/"));
        let runs = self.index.runs.iter().map(|run| format!("run/{}.html", run.run));
        let suites = self.index.suites.iter().map(|suite| format!("suite/{}.html", suite.folder));
        sections.chain(runs).chain(suites).chain(pages::runs::paths(self)).chain(pages::trends::paths(self)).collect()
    }

    /// All runs, the newest first.
    pub fn runs(self) -> Vec<&'a IndexedRun> {
        self.index.runs.iter().collect()
    }

    /// The files of a run or suite folder that this site has.
    pub fn files(self, folder: &str) -> Vec<String> {
        if self.is_export { files::list_exported(self.folder, folder) } else { files::list(self.folder, folder) }
    }

    /// The address of a path of the site, from the current page.
    pub fn href(self, path: &str) -> String {
        format!("{}{}", self.root, utf8_percent_encode(path, ENCODED))
    }

    pub fn link(self, path: &str, text: &str) -> Markup {
        markup!("<a href=\"{}\">{}</a>", self.href(path), text)
    }

    /// A link to the page of a run.
    pub fn run_link(self, run: &IndexedRun, text: &str) -> Markup {
        self.link(&format!("run/{}.html", run.run), text)
    }

    /// A link to a file of the runs folder.
    pub fn file_link(self, path: &str, text: &str) -> Markup {
        self.link(&if self.is_export { files::exported_path(path) } else { format!("files/{path}") }, text)
    }

    /// A link to the runs that match `search`; only the text in an export.
    pub fn search_link(self, search: &str, text: &str) -> Markup {
        if self.is_export || text.is_empty() {
            return markup!("{}", text);
        }
        markup!("<a class=\"quiet\" href=\"{}{}\">{}</a>", self.href("runs/all-1.html"), query(search), text)
    }

    fn frame(self, page: Page) -> String {
        let entry = |(name, path): &(&str, &str)| {
            let current = (*name == page.section).then(|| markup!(" aria-current=\"page\""));
            markup!("<a href=\"{}\"{}>{}</a>", self.href(path), current, name)
        };
        let entries: Markup = SECTIONS.iter().map(entry).collect();
        let reload = (page.is_live && !self.is_export).then(|| markup!("<meta http-equiv=\"refresh\" content=\"2\">"));
        let top = markup!("{}<nav><b>assize</b>{}</nav>\n<h1>{}</h1>\n", reload, entries, page.title);
        html::page(&format!("{} · assize", page.title), include_str!("site.css"), top + page.body)
    }
}

/// The query of an address that searches runs; empty for an empty search.
pub(crate) fn query(search: &str) -> String {
    if search.is_empty() { String::new() } else { format!("?q={}", utf8_percent_encode(search, ENCODED)) }
}
