//! Fits a stored report to the site. The report was written for its own folder, and since then the
//! runs folder may have moved, and other runs may have been removed.

use base::draw::{Markup, html, markup};
use base::escape::shell_word;
use percent_encoding::percent_decode_str;

use crate::run_index::IndexedRun;
use crate::serve::files::PrivateFiles;
use crate::serve::site::Site;

const LINK_START: &str = "<a href=\"";
const COMMAND_START: &str = "<code>assize ";

/// `page` belongs to `folder` in the runs folder. `site` must be at the path where it is shown.
///
/// All text in a report is escaped, so each `<` begins a tag.
pub(crate) fn adapt(site: Site<'_>, folder: &str, page: &str) -> String {
    let page = replace_between(page, LINK_START, "\"", &mut |href| link(site, folder, href));
    let page = replace_between(&page, COMMAND_START, "<", &mut |arguments| command(site, folder, arguments));
    page.replacen("<main>\n", &format!("<main>\n{}", way_back(site, folder)), 1)
}

/// Replaces each `start`, the text after it and the `end` of that text.
fn replace_between(page: &str, start: &str, end: &str, replace: &mut dyn FnMut(&str) -> Option<String>) -> String {
    let mut pieces = page.split(start);
    let mut replaced = pieces.next().unwrap_or_default().to_string();
    for piece in pieces {
        match piece.split_once(end).and_then(|(text, rest)| Some((replace(text)?, rest))) {
            Some((new, rest)) => replaced.extend([new.as_str(), rest]),
            None => replaced.extend([start, piece]),
        }
    }
    replaced
}

/// The start of a link to a file of the runs folder. It leads nowhere if the site lacks that file.
fn link(site: Site<'_>, folder: &str, href: &str) -> Option<String> {
    if href.contains(['#', ':', '&']) {
        return None;
    }
    let href = percent_decode_str(href).decode_utf8_lossy();
    let mut parts = Vec::from_iter(folder.split('/'));
    href.split('/').for_each(|part| if part == ".." { _ = parts.pop() } else { parts.push(part) });
    let path = parts.join("/");
    let is_shown = match path.strip_prefix(folder).and_then(|rest| rest.strip_prefix('/')) {
        Some(file) if file.starts_with("nodes/") => PrivateFiles::new(site.folder, folder).is_listed(file),
        _ => true,
    };
    if is_shown && site.folder.open_file(&path).is_ok() {
        return Some(markup!("<a href=\"{}\"", site.file_href(&path)).to_string());
    }
    Some(r#"<a style="color:inherit;text-decoration:none" title="It was removed, or is private""#.into())
}

/// A command whose paths into the folder begin where the runs folder is now.
fn command(site: Site<'_>, folder: &str, arguments: &str) -> Option<String> {
    // The commands of a search's run may name the files of the search.
    let own = folder.split("/runs/").next()?;
    let present = markup!("{}", shell_word(&site.folder.typed_path(own))).to_string();
    let moved = |word: &str| {
        let (before, rest) = word.rsplit_once(own)?;
        let is_whole = (before.is_empty() || before.ends_with('/')) && (rest.is_empty() || rest.starts_with('/'));
        is_whole.then(|| format!("{present}{rest}"))
    };
    // A quoted path may have spaces.
    let has_quotes = arguments.contains('&');
    let words = Vec::from_iter(arguments.split(' ').map(|word| moved(word).unwrap_or_else(|| word.into())));
    (!has_quotes).then(|| format!("{COMMAND_START}{}<", words.join(" ")))
}

/// The links to the site. A run's report does not know that its case has failed, so that is said here.
fn way_back(site: Site<'_>, folder: &str) -> Markup {
    let own = match folder.strip_prefix("suites/") {
        Some(suite) => Some(site.link(&format!("suite/{suite}.html"), "This suite")),
        None => site.has_run_page(folder).then(|| site.link(&format!("run/{folder}.html"), "Its logs and files")),
    };
    let failed_case = site.index.run(folder).filter(|run| run.case_command.is_some()).map(case_failure);
    markup!(
        "<nav id=\"site\" style=\"display:flex;flex-wrap:wrap;gap:4px 20px;margin:-8px 0 32px;font-size:13.5px\">{}{}{}</nav>\n",
        site.link("index.html", "← Overview"),
        own,
        failed_case,
    )
}

fn case_failure(run: &IndexedRun) -> Markup {
    let text = format!("Its case `{}` has failed: {}", run.case, run.reason);
    markup!("<b style=\"color:var(--bad)\">{}</b>", html::prose(&text))
}
