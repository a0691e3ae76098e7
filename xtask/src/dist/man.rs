//! The manual page: the reference page of the command line, in the notation of `man`.

use std::fs;

use super::failed;
use crate::root;

/// `assize(1)`.
pub fn page(version: &str) -> Result<String, String> {
    let file = root().join("docs/reference/command-line.md");
    let text = fs::read_to_string(&file).map_err(|error| failed(&file, error))?;
    let head = format!(
        ".TH ASSIZE 1 \"\" \"assize {version}\" \"User Commands\"\n.SH NAME\nassize \\- test bench for distributed systems\n"
    );
    Ok(head + &text.lines().map(line).collect::<String>())
}

/// Help stands as it is printed; headings become sections.
fn line(line: &str) -> String {
    match line {
        "# Command line" => ".SH SYNOPSIS\n".into(),
        "```text" => ".nf\n".into(),
        "```" => ".fi\n".into(),
        _ => match line.strip_prefix("## ") {
            Some(name) => format!(".SH assize {name}\n"),
            // `\&` keeps a leading dot or quote from being read as a request.
            None => format!("\\&{}\n", line.replace('\\', "\\e").replace('-', "\\-")),
        },
    }
}
