//! Parses CSV files as spreadsheets and programs export them, for traces and scenario data. It
//! detects the separator (or reads `sep=`), skips titles above the header, and drops rows of units,
//! totals and notes.

use std::collections::{BTreeMap, BTreeSet};

/// A row that is not empty: the number of its first line, and its cells. Blanks around a cell are
/// dropped, and blanks inside its quotes are kept.
pub(crate) type Row = (usize, Vec<String>);

/// A table in a file.
#[derive(Debug, Default)]
pub(crate) struct Sheet {
    /// The names of the columns, if a row has them.
    pub header: Option<Vec<String>>,
    /// The data below it.
    pub rows: Vec<Row>,
    /// A warning for each row below the header that was skipped as not being data.
    pub skipped: Vec<String>,
}

/// The candidate separators. Ties go to the earlier one.
const SEPARATORS: [u8; 4] = *b",;\t|";
/// The number of rows that are examined to detect the separator and the header.
const SAMPLE_ROWS: usize = 50;

/// How the header of a table is found.
pub(crate) struct HeaderRule<'a> {
    /// Counts the expected column names in a row. The first row with the most is the header.
    pub known_names: &'a dyn Fn(&[String]) -> usize,
    /// If no row has an expected name, whether the first filled row is taken as the header.
    pub required: bool,
}

pub(crate) fn read(text: &str, rule: &HeaderRule<'_>) -> Result<Sheet, String> {
    let (separator, text) = match declared_separator(text) {
        // The `sep=` line is kept as an empty line, so that line numbers stay correct.
        Some((separator, rest)) => (separator, rest),
        None => (SEPARATORS.into_iter().rev().max_by_key(|it| score_separator(text, *it, rule)).unwrap_or(b','), text),
    };
    let mut rows = parse(text, separator, None)?;
    let Some(index) = find_header(&rows, rule) else { return Ok(Sheet { rows, ..Sheet::default() }) };
    let mut body = rows.split_off(index + 1);
    let header = rows.pop().map(|(_, names)| trimmed(&names)).unwrap_or_default();
    let mut skipped = Vec::new();
    let kinds: Vec<_> = (0..body.len()).map(|index| classify_non_data(&header, &body, index)).collect();
    let mut kinds = kinds.into_iter();
    body.retain(|(line, _)| {
        let kind = kinds.next().flatten();
        skipped.extend(kind.map(|kind| format!("line {line} looks like {kind} and is left out")));
        kind.is_none()
    });
    Ok(Sheet { header: Some(header), rows: body, skipped })
}

/// The separator of a first line like `sep=;`, and the text from the end of that line on.
fn declared_separator(text: &str) -> Option<(u8, &str)> {
    let (line, rest) = text.split_at(text.find(['\r', '\n'])?);
    let (name, separator) = line.trim_matches('"').split_once('=')?;
    let separator = separator.bytes().next().filter(u8::is_ascii)?;
    name.eq_ignore_ascii_case("sep").then_some((separator, rest))
}

/// How well a separator explains the first rows; more is better.
fn score_separator(text: &str, separator: u8, rule: &HeaderRule<'_>) -> (usize, bool, usize, usize) {
    let rows = parse(text, separator, Some(SAMPLE_ROWS)).unwrap_or_default();
    let header = find_header(&rows, rule).map(|index| &rows[index].1);
    let width = header.map_or_else(|| most_frequent(rows.iter().map(|(_, cells)| cells.len())), Vec::len);
    let fitting = rows.iter().filter(|(_, cells)| cells.len() == width).count();
    (header.map_or(0, |names| (rule.known_names)(&trimmed(names))), width > 1, fitting, width)
}

fn find_header(rows: &[Row], rule: &HeaderRule<'_>) -> Option<usize> {
    let sample = &rows[..rows.len().min(SAMPLE_ROWS)];
    let hits = sample.iter().map(|(_, cells)| (rule.known_names)(&trimmed(cells))).enumerate();
    let best = hits.rev().filter(|(_, hits)| *hits > 0).max_by_key(|(_, hits)| *hits);
    best.map(|(index, _)| index).or_else(|| {
        let usual = most_frequent(sample.iter().map(|(_, cells)| filled(cells).count()));
        sample.iter().position(|(_, cells)| filled(cells).count() >= usual.min(2)).filter(|_| rule.required)
    })
}

/// The mode of the numbers. Ties go to the largest.
fn most_frequent(numbers: impl Iterator<Item = usize>) -> usize {
    let mut counts = BTreeMap::new();
    numbers.for_each(|number| *counts.entry(number).or_insert(0) += 1);
    counts.into_iter().max_by_key(|(_, count)| *count).map_or(0, |(number, _)| number)
}

/// Trims column names, even quoted ones.
fn trimmed(names: &[String]) -> Vec<String> {
    names.iter().map(|name| name.trim().to_string()).collect()
}

fn filled(cells: &[String]) -> impl Iterator<Item = &str> {
    cells.iter().map(String::as_str).filter(|cell| !cell.is_empty())
}

/// Parses the non-empty rows. With `sample`, stops after that many and allows an unclosed quote.
pub(crate) fn parse(text: &str, separator: u8, sample: Option<usize>) -> Result<Vec<Row>, String> {
    let NormalizedText { text, lines, quoted } = normalize(text, separator, sample)?;
    let mut reader =
        csv::ReaderBuilder::new().delimiter(separator).has_headers(false).flexible(true).from_reader(&text[..]);
    let mut rows = Vec::new();
    for (record, line) in reader.records().zip(lines) {
        let record = record.map_err(|error| format!("line {line}: {error}"))?;
        let cell = |(column, cell): (usize, &str)| {
            if quoted.contains(&(line, column)) { cell } else { cell.trim() }.to_string()
        };
        let cells: Vec<String> = record.iter().enumerate().map(cell).collect();
        if filled(&cells).next().is_some() {
            rows.push((line, cells));
        }
    }
    Ok(rows)
}

struct NormalizedText {
    text: Vec<u8>,
    /// The line on which each record begins.
    lines: Vec<usize>,
    /// The (record line, column) of each quoted cell.
    quoted: BTreeSet<(usize, usize)>,
}

/// Preprocesses all records, or the first `sample`, for the `csv` crate: drops blanks around quoted
/// cells, reports an unclosed quote, and notes each record's line number for any line ending.
fn normalize(text: &str, separator: u8, sample: Option<usize>) -> Result<NormalizedText, String> {
    let mut out = Vec::new();
    let mut lines = Vec::new();
    let mut quoted = BTreeSet::new();
    let mut column = 0;
    let mut line = 1;
    let mut quoted_since = None;
    let mut cell_start = 0;
    let mut in_record = false;
    let mut bytes = text.bytes().peekable();
    while let Some(byte) = bytes.next() {
        let ends_line = matches!(byte, b'\n' | b'\r');
        if !in_record && !ends_line {
            if Some(lines.len()) == sample {
                break;
            }
            lines.push(line);
            in_record = true;
            column = 0;
        }
        match (byte, quoted_since) {
            (b'"', Some(_)) if bytes.peek() == Some(&b'"') => out.extend(bytes.next()),
            (b'"', Some(_)) => {
                quoted_since = None;
                let mut rest = bytes.clone();
                while rest.next_if(|byte| matches!(byte, b' ' | b'\t') && *byte != separator).is_some() {}
                if rest.peek().is_none_or(|byte| [separator, b'\r', b'\n'].contains(byte)) {
                    quoted.extend(lines.last().map(|line| (*line, column)));
                    bytes = rest;
                }
            }
            (b'"', None) if out[cell_start..].iter().all(|byte| matches!(byte, b' ' | b'\t')) => {
                out.truncate(cell_start);
                quoted_since = Some(line);
            }
            (_, None) if ends_line || byte == separator => {
                cell_start = out.len() + 1;
                in_record = !ends_line;
                column += 1;
            }
            _ => {}
        }
        line += usize::from(byte == b'\n' || (byte == b'\r' && bytes.peek() != Some(&b'\n')));
        out.push(byte);
    }
    quoted_since.filter(|_| sample.is_none()).map_or(Ok(NormalizedText { text: out, lines, quoted }), |line| {
        Err(format!("line {line}: a quotation mark is never closed"))
    })
}

/// Classifies the row at `index` if it is not data.
fn classify_non_data(header: &[String], rows: &[Row], index: usize) -> Option<&'static str> {
    let cells = &rows[index].1;
    let is_lone = filled(header).count() > 1 && filled(cells).count() == 1;
    // A summary may have several rows, and notes below it.
    let near_end = index + 5 >= rows.len();
    if cells.iter().map(|cell| cell.trim()).eq(header) {
        Some("the header again")
    } else if is_lone && (cells[0].starts_with("# ") || (cells.len() == 1 && near_end && cells[0].contains(": "))) {
        Some("a note")
    } else if cells.len() == 1 && cells[0] == "```" {
        Some("the end of a code block")
    } else if is_total(cells, near_end) {
        Some("a total")
    } else if index == 0 && is_units(cells, &rows[1..]) {
        Some("a row of units")
    } else {
        None
    }
}

/// Whether a row is a total: a label like `Total` followed only by numbers.
fn is_total(cells: &[String], near_end: bool) -> bool {
    const ANYWHERE: [&str; 4] = ["total", "totals", "subtotal", "zwischensumme"];
    const AT_END: [&str; 10] =
        ["sum", "summe", "gesamt", "gesamtergebnis", "totale", "totaal", "somme", "suma", "average", "合计"];
    let mut cells = filled(cells);
    let label = cells.next().filter(|label| label.len() < 40).unwrap_or_default().to_lowercase();
    let word = label.trim_start_matches("grand ").split([':', '(']).next().unwrap_or_default().trim();
    (ANYWHERE.contains(&word) || (near_end && AT_END.contains(&word)))
        && cells.all(|cell| is_figure(cell) || cell == "-" || cell.starts_with('='))
}

/// Whether a row holds units: cells like `[kg]`, or `kg` above a numeric column.
fn is_units(cells: &[String], below: &[Row]) -> bool {
    const LONG: [&str; 12] = [
        "seconds", "secs", "minutes", "hours", "days", "years", "bytes", "percent", "pieces", "count", "euro", "cents",
    ];
    let is_unit = |(column, cell): (usize, &String)| {
        let values =
            || below.iter().take(SAMPLE_ROWS).filter_map(|(_, cells)| cells.get(column)).filter(|it| !it.is_empty());
        let above_figures = values().filter(|it| is_figure(it)).count() * 2 > values().count();
        let in_brackets = cell.starts_with(['(', '[']) && cell.ends_with([')', ']']) && !cell.contains(['"', ',']);
        let is_short = cell.chars().count() <= 4 || LONG.contains(&&*cell.to_lowercase());
        !cell.contains(|c: char| c.is_ascii_digit())
            && !cell.is_empty()
            && ((in_brackets && cell.len() > 2) || (is_short && above_figures))
    };
    let is_filler = |cell: &String| matches!(&*cell.to_lowercase(), "" | "-" | "unit" | "units" | "text");
    let columns = || cells.iter().enumerate();
    columns().any(is_unit) && columns().all(|column| is_filler(column.1) || is_unit(column))
}

/// Whether a cell looks numeric, allowing digit grouping, a currency sign or a unit.
pub(crate) fn is_figure(cell: &str) -> bool {
    let number = cell.split_once(' ').filter(|(_, unit)| unit.len() <= 3).map_or(cell, |(number, _)| number);
    number.contains(|c: char| c.is_ascii_digit()) && !number.contains(char::is_alphabetic)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The rows of a table of which the column `id` is wanted, and what was left out.
    fn table(text: &str) -> String {
        let known_names = |cells: &[String]| cells.iter().filter(|cell| *cell == "id").count();
        let sheet = match read(text, &HeaderRule { known_names: &known_names, required: true }) {
            Ok(sheet) => sheet,
            Err(wrong) => return wrong,
        };
        let rows = sheet.rows.iter().map(|(line, cells)| format!("{line}: {}", cells.join("/")));
        rows.chain(sheet.skipped).collect::<Vec<_>>().join(", ")
    }

    #[test]
    fn separators_inside_cells_do_not_count() {
        assert_eq!(table("id,agent\n1,\"a;b;c\"\n2, \"d;e,f\"\n"), "2: 1/a;b;c, 3: 2/d;e,f");
        assert_eq!(table("id;price\r1;1,5\r\r2;2,5"), "2: 1/1,5, 4: 2/2,5");
        assert_eq!(table("id\na;b\nc;d\n"), "2: a;b, 3: c;d");
        assert_eq!(table("sep=:\r\nid:x\r\n\"a\r\nb\":c,d\r\ne:5\" disk"), "3: a\r\nb/c,d, 5: e/5\" disk");
        assert_eq!(table("id,x\n1,\"a\n2,b\n"), "line 2: a quotation mark is never closed");
    }

    #[test]
    fn quotes_keep_the_blanks_of_a_cell() {
        assert_eq!(
            table("\" id \",x\n\" tea \", tea \n1, \" a\"\"b \" \r\n2,\" \""),
            "2:  tea /tea, 3: 1/ a\"b , 4: 2/ "
        );
        assert_eq!(table("id\tx\n\"a\nb \"\t\" c\"\n\"d\" e \tf"), "2: a\nb / c, 4: d e/f");
    }

    #[test]
    fn titles_units_and_totals_are_no_data() {
        assert_eq!(table("Customers, by id, as of May\n\nid\n7\n"), "4: 7");
        assert_eq!(
            table("Stock;;\nid;name;weight\n;;kg\na;tea;1,5\nb;Total;2\nTotal;;3,5\nSource: the shop\n"),
            "4: a/tea/1,5, 5: b/Total/2, line 3 looks like a row of units and is left out, \
             line 6 looks like a total and is left out, line 7 looks like a note and is left out"
        );
        assert_eq!(table("id,name\ns,small\ntotal,Total Recall\n"), "2: s/small, 3: total/Total Recall");
    }
}
