//! Finds and parses the header line of a table of events.

/// How many title lines may precede the header.
const MAX_TITLE_LINES: usize = 10;

/// The columns of Jepsen's `history.txt`, in its order.
const DEFAULT_COLUMNS: [&str; 5] = ["process", "type", "f", "value", "error"];

/// The column names, in lower case, and their separator.
#[derive(PartialEq, Eq)]
pub(super) struct Header {
    names: Vec<String>,
    /// `None`: white space.
    separator: Option<char>,
}

impl Header {
    /// Finds the header among the first lines, and returns it with its byte offset.
    pub(super) fn find(text: &str) -> Option<(usize, Header)> {
        let lines = text.split(['\n', '\r']).filter(|line| !line.trim().is_empty()).take(MAX_TITLE_LINES + 1);
        for line in lines {
            if let Some(header) = Header::parse(line) {
                return Some((line.as_ptr() as usize - text.as_ptr() as usize, header));
            }
            if line.contains(":invoke") || line.contains(":ok") {
                break;
            }
        }
        None
    }

    /// Parses a line as a header, which must name at least process, type and function.
    pub(super) fn parse(line: &str) -> Option<Header> {
        let separator = ['\t', '|'].into_iter().find(|separator| line.contains(*separator));
        let name = |cell: &str| match cell.trim_matches([' ', '"', ':']).to_lowercase().as_str() {
            "function" => "f".to_string(),
            name => name.to_string(),
        };
        let names: Vec<String> = match separator {
            Some(separator) => line.trim().split(separator).map(name).collect(),
            None => line.split_whitespace().map(name).collect(),
        };
        let is_header =
            !line.contains('{') && DEFAULT_COLUMNS[..3].iter().all(|usual| names.iter().any(|name| name == usual));
        is_header.then_some(Header { names, separator })
    }

    /// Whether the columns are the default ones.
    pub(super) fn is_usual(&self) -> bool {
        self.names.len() <= DEFAULT_COLUMNS.len()
            && self.names.iter().zip(DEFAULT_COLUMNS).all(|(name, usual)| name == usual)
    }

    /// The cell of a row in the column of this name; empty if there is none.
    pub(super) fn cell<'a>(&self, row: &'a str, name: &str) -> &'a str {
        let Some(column) = self.names.iter().position(|known| known == name) else { return "" };
        if let Some(separator) = self.separator {
            return row.split(separator).nth(column).unwrap_or("").trim();
        }
        let mut rest = row;
        for _ in 0..column {
            rest = first_cell(rest).1;
        }
        if column + 1 == self.names.len() { rest } else { first_cell(rest).0 }
    }
}

/// The text up to the first blank outside brackets and quotes, and what follows it.
fn first_cell(text: &str) -> (&str, &str) {
    let mut depth = 0;
    let mut quoted = false;
    let mut escaped = false;
    let end = text.find(|character: char| {
        match character {
            _ if std::mem::take(&mut escaped) => {}
            '\\' => escaped = true,
            '"' => quoted = !quoted,
            '[' | '(' | '{' if !quoted => depth += 1,
            ']' | ')' | '}' if !quoted => depth -= 1,
            _ => {}
        }
        character.is_whitespace() && depth == 0 && !quoted
    });
    end.map_or((text, ""), |end| (&text[..end], text[end..].trim_start()))
}

/// Whether the line is a horizontal rule or a Markdown fence.
pub(super) fn is_rule(line: &str) -> bool {
    line.bytes().all(|byte| b"-=+|:` \t".contains(&byte))
}
