//! Reads the data files of scenarios, in CSV or JSON Lines, and hands their rows out to virtual
//! users.

use std::collections::{BTreeMap, VecDeque};
use std::fmt;

use base::{Seed, mix};
use history::Datum;
use plan::Table;
use plan::escape::Escape;

use self::RowOrder::{InOrder, InTurn, PerUser, Random};
use super::cells::{cell_value, first_odd_number};
use super::reference::DATA;
use super::template::{PlaceholderStyle, plain_text};
use crate::spreadsheet::{self, HeaderRule};

/// A data set: the rows of one file that the plan names.
#[derive(Clone, Debug, Default)]
pub(super) struct DataFile {
    /// Its name in the plan.
    pub name: String,
    /// The file's name.
    pub file: String,
    /// Its column names, or `None` if the file is unreadable or the run is over.
    pub columns: Option<Vec<String>>,
    pub rows: Vec<Vec<Datum>>,
    /// Where each row is in the file.
    pub origins: Vec<RowOrigin>,
    /// For each column that a JSON object lacks, the first such row.
    gaps: BTreeMap<String, usize>,
    /// Whether the file itself says which values are strings.
    is_json: bool,
    /// The columns that the plan marks as secret.
    pub secret: Vec<String>,
    /// Whether several users may have one row at the same time.
    pub share: bool,
    order: RowOrder,
}

/// Where a row is in its file.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum RowOrigin {
    Line(usize),
    /// The position in a JSON list.
    Item(usize),
}

impl fmt::Display for RowOrigin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            RowOrigin::Line(number) => write!(f, "line {number}"),
            RowOrigin::Item(number) => write!(f, "row {number}"),
        }
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq)]
enum RowOrder {
    #[default]
    InOrder,
    Random,
    /// Only the iterations that use the file move on in it.
    InTurn,
    /// Each user goes through all rows by itself.
    PerUser,
}

impl DataFile {
    /// Reads `[workload.data.NAME]`, and reports its errors. `used` lists the columns that the
    /// plan refers to. After an error, `columns` is `None`.
    pub(super) fn from_plan(name: &str, table: &Table<'_>, used: &[&str]) -> DataFile {
        let file: String = table.need("file").unwrap_or_default();
        let orders = [("in-order", InOrder), ("random", Random), ("in-turn", InTurn), ("per-user", PerUser)];
        let order = table.choice("order", &orders).unwrap_or_default();
        let share = table.get_or_declared::<bool>(DATA.fields, "share") || matches!(order, InTurn | PerUser);
        let secret: Vec<String> = table.get("secret").unwrap_or_default();
        let layout = CsvLayout::from_plan(table);
        let read = |text| layout.as_ref().map_or_else(|| read(text, used), |it| Ok((it.read(text)?, Vec::new())));
        let content = match table.attached("file").map(|text| text.map(read)) {
            None => DataFile::default(),
            Some(Ok(Ok((content, skipped)))) => {
                for skipped in skipped.iter().take(3) {
                    table.warning("file", format!("`{file}`: {skipped}"), "delete it, or reword it if it is data");
                }
                content
            }
            Some(Ok(Err(error))) => {
                let help = "a CSV file names its columns above its rows; JSON Lines have an object on each line";
                table.error("file", format!("`{file}`: {error}"), help);
                DataFile::default()
            }
            Some(Err(unreadable)) => {
                let help = "write its path as seen from the plan, or from where assize is started";
                table.error("file", unreadable, help);
                DataFile::default()
            }
        };
        for unknown in secret.iter().filter(|column| content.columns.as_ref().is_some_and(|all| !all.contains(column)))
        {
            table.error("secret", format!("`{file}` has no column `{unknown}`"), "write it as the header does");
        }
        DataFile { name: name.to_string(), file, secret, share, order, ..content }
    }

    /// Whether a row follows from the previous one, and not from the iteration.
    pub(super) fn takes_turns(&self) -> bool {
        matches!(self.order, InTurn | PerUser)
    }

    /// Reports the first row whose cell cannot fill a placeholder of this style in the setting `key`.
    pub(super) fn check_column(&self, table: &Table<'_>, key: &str, column: &str, style: PlaceholderStyle) {
        let Some(position) = self.columns.iter().flatten().position(|known| known == column) else { return };
        let location = |row: usize| format!("`{}`, {}", self.file, self.origins[row]);
        let is_empty = |row: &Vec<Datum>| row[position].is_nil() || row[position].text() == Some("");
        if let Some(row) = self.gaps.get(column) {
            let help = format!("add it, or write `\"{column}\": null` if there is no value");
            table.error(key, format!("{} has no `{column}`", location(*row)), help);
        } else if let Some(row) = self.rows.iter().position(is_empty) {
            let message = format!("{}: `{column}` is empty", location(row));
            match style {
                PlaceholderStyle::Segment => {
                    table.error(key, message, "the path would name something else: fill it in, or delete the row")
                }
                _ => table.warning(key, message, "delete the row if it is no data"),
            }
        }
        if style == PlaceholderStyle::Escaped(Escape::JsonValue)
            && !self.is_json
            && let Some((row, why)) = first_odd_number(self.rows.iter().map(|row| &row[position]))
        {
            let message = format!("{}: `{column}` {why}, so it cannot be sent as a number", location(row));
            table.error(key, message, "write numbers like `1234.5`, or put the placeholder in quotes to send a string");
        }
    }
}

/// A CSV file whose columns the plan names. Nothing about it is guessed.
struct CsvLayout {
    columns: Vec<String>,
    /// One byte, unless the file is read verbatim.
    separator: String,
    is_verbatim: bool,
    skip_header: bool,
}

impl CsvLayout {
    fn from_plan(table: &Table<'_>) -> Option<CsvLayout> {
        let columns = table.get("columns")?;
        let [is_verbatim, skip_header] = ["verbatim", "skip_header"].map(|key| table.get_or_declared(DATA.fields, key));
        let separator = match table.get::<String>("separator") {
            Some(text) if is_verbatim && !matches!(&*text, "" | "tab") => text,
            _ => table.choice("separator", &[(",", ","), (";", ";"), ("|", "|"), ("tab", "\t")]).unwrap_or(",").into(),
        };
        Some(CsvLayout { columns, separator, is_verbatim, skip_header })
    }

    /// The cells of each row, with its line.
    fn rows(&self, text: &str) -> Result<Vec<(usize, Vec<String>)>, String> {
        if !self.is_verbatim {
            return spreadsheet::parse(text, self.separator.as_bytes()[0], None);
        }
        let cells = |line: &str| {
            line.split(&self.separator)
                .chain(std::iter::repeat(""))
                .take(self.columns.len())
                .map(String::from)
                .collect()
        };
        let lines = (1..).zip(text.lines().flat_map(|line| line.split('\r')));
        Ok(lines.filter(|(_, line)| !line.is_empty()).map(|(number, line)| (number, cells(line))).collect())
    }

    /// Cells beyond the named columns are left out.
    fn read(&self, text: &str) -> Result<DataFile, String> {
        let mut data = DataFile { columns: Some(self.columns.clone()), ..DataFile::default() };
        let rows = self.rows(text.trim_start_matches('\u{feff}'))?;
        for (line, cells) in rows.into_iter().skip(usize::from(self.skip_header)) {
            let has = cells.len();
            let names = self.columns.len();
            let too_few = || format!("line {line}: {has} cells for {names} `columns`; set `separator`?");
            let cells = cells.get(..names).ok_or_else(too_few)?;
            data.rows.push(cells.iter().map(|cell| cell_value(cell)).collect());
            data.origins.push(RowOrigin::Line(line));
        }
        if data.rows.is_empty() { Err("it holds no rows".to_string()) } else { Ok(data) }
    }
}

/// Parses a file. Also returns a note for each skipped row.
fn read(text: &str, used: &[&str]) -> Result<(DataFile, Vec<String>), String> {
    let text = text.trim_start_matches('\u{feff}');
    let start = text.trim_start();
    // A title or the name of a column may be in brackets, too.
    let is_json =
        start.starts_with('{') || start.strip_prefix('[').is_some_and(|rest| !rest.starts_with(char::is_alphabetic));
    let (data, skipped) = if is_json { (parse_json(text)?, Vec::new()) } else { parse_csv(text, used)? };
    if data.rows.is_empty() { Err("it holds no rows".to_string()) } else { Ok((data, skipped)) }
}

fn parse_csv(text: &str, used: &[&str]) -> Result<(DataFile, Vec<String>), String> {
    let known_names = |cells: &[String]| used.iter().filter(|name| cells.iter().any(|cell| cell == *name)).count();
    let sheet = spreadsheet::read(text, &HeaderRule { known_names: &known_names, required: true })?;
    let mut columns = sheet.header.ok_or("it is empty")?;
    // Spreadsheets save the empty columns beside a table, too.
    while columns.last().is_some_and(String::is_empty) {
        columns.pop();
    }
    if let Some(duplicate) = used.iter().find(|name| columns.iter().filter(|column| column == *name).count() > 1) {
        return Err(format!("two columns are called `{duplicate}`"));
    }
    let mut data = DataFile::default();
    for (line, mut cells) in sheet.rows {
        if cells.iter().skip(columns.len()).any(|cell| !cell.is_empty()) {
            let has = cells.len();
            let names = columns.len();
            return Err(format!("line {line}: {has} cells for {names} columns; put a cell with a separator in quotes"));
        }
        cells.resize(columns.len(), String::new());
        data.rows.push(cells.iter().map(|cell| cell_value(cell)).collect());
        data.origins.push(RowOrigin::Line(line));
    }
    Ok((DataFile { columns: Some(columns), ..data }, sheet.skipped))
}

fn parse_json(text: &str) -> Result<DataFile, String> {
    let mut objects = Vec::new();
    if let Ok(Datum::List(items)) = Datum::parse(text.trim()) {
        objects.extend(items.iter().zip(1..).map(|(item, row)| (RowOrigin::Item(row), item.clone())));
    } else {
        for (line, number) in text.lines().zip(1..).filter(|(line, _)| !line.trim().is_empty()) {
            let object = Datum::parse(line.trim()).map_err(|error| format!("line {number}: {}", error.message))?;
            objects.push((RowOrigin::Line(number), object));
        }
    }
    let mut columns: Vec<String> = Vec::new();
    for (origin, object) in &objects {
        if !matches!(object, Datum::Map(_)) {
            return Err(format!("{origin}: expected an object like `{{\"name\": \"value\"}}`"));
        }
        let new = object.pairs().iter().map(|(key, _)| plain_text(key)).filter(|name| !columns.contains(name));
        columns.extend(new.collect::<Vec<_>>());
    }
    let mut data = DataFile { is_json: true, ..DataFile::default() };
    for (row, (origin, object)) in objects.into_iter().enumerate() {
        let mut cell = |column: &String| {
            let found = object.pairs().iter().find(|(key, _)| plain_text(key) == *column);
            if found.is_none() {
                data.gaps.entry(column.clone()).or_insert(row);
            }
            found.map(|(_, value)| value.clone()).unwrap_or_default()
        };
        let cells = columns.iter().map(&mut cell).collect();
        data.rows.push(cells);
        data.origins.push(origin);
    }
    Ok(DataFile { columns: Some(columns), ..data })
}

/// The rows of one data set that no user holds.
#[derive(Clone, Debug)]
pub(super) struct RowPool {
    free: VecDeque<usize>,
    seed: u64,
    /// With `in-turn`: the next row, and how far each iteration moves on.
    turn: u64,
    stride: u64,
}

impl RowPool {
    pub(super) fn new(data: &DataFile, seed: Seed) -> RowPool {
        RowPool { free: (0..data.rows.len()).collect(), seed: seed.derive(&data.name).0, turn: 0, stride: 1 }
    }

    /// The row for the iteration with this index, whose user has begun `earlier` ones. A shared row
    /// stays free. Plans with fewer rows than users are rejected earlier.
    pub(super) fn take(&mut self, data: &DataFile, index: u64, earlier: u64) -> Option<usize> {
        let count = self.free.len().max(1) as u64;
        let position = match (data.order, data.share) {
            (InTurn, _) => {
                self.turn += self.stride;
                (self.turn - self.stride) % count
            }
            (PerUser, _) => earlier % count,
            (Random, _) => mix(self.seed, index) % count,
            (InOrder, true) => index % count,
            (InOrder, false) => 0,
        };
        if data.share { self.free.get(position as usize).copied() } else { self.free.remove(position as usize) }
    }

    /// Keeps only the rows `first`, `first + stride`, and so on. Shared rows all stay.
    pub(super) fn keep(&mut self, data: &DataFile, first: usize, stride: usize) {
        self.turn = first as u64;
        self.stride = stride as u64;
        if !data.share {
            self.free = (first..data.rows.len()).step_by(stride).collect();
        }
    }

    pub(super) fn release(&mut self, data: &DataFile, row: usize) {
        if !data.share {
            self.free.push_back(row);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn render(text: &str) -> String {
        match read(text, &[]) {
            Err(error) => error,
            Ok((DataFile { columns, rows, .. }, _)) => {
                let rows = rows.into_iter().map(|row| Datum::list(row).to_string());
                format!("{} {}", columns.unwrap_or_default().join(","), rows.collect::<Vec<_>>().join(" "))
            }
        }
    }

    #[test]
    fn every_way_to_save_rows_says_the_same() {
        let expected = r#"id,name [1,"Ann, B"] [2,"Zoë"]"#;
        for text in [
            "id,name\n1,\"Ann, B\"\n2,Zoë\n",
            "\u{feff}id;name\r\n1;Ann, B\r\n2;Zoë\r\n;\r\n",
            "id\tname\t\n1\tAnn, B\t\n2\tZoë\t\n",
            "{\"id\":1,\"name\":\"Ann, B\"}\r\n\r\n{\"id\":2,\"name\":\"Zoë\"}",
            "[{\"id\":1,\"name\":\"Ann, B\"},\n {\"name\":\"Zoë\",\"id\":2}]",
        ] {
            assert_eq!(render(text), expected, "{text}");
        }
    }

    #[test]
    fn verbatim_cells_keep_their_quotes_and_spaces() {
        let columns = vec!["a".into(), "b".into()];
        let layout = CsvLayout { columns, separator: "::".into(), is_verbatim: true, skip_header: true };
        let data = layout.read("a::b\r\n\"x:: y::z\r\n\r\n007\r1::2").expect("rows");
        let rows = Datum::list(data.rows.into_iter().map(Datum::list));
        assert_eq!(rows.to_string(), r#"[["\"x"," y"],["007",""],[1,2]]"#);
        assert_eq!(data.origins, [2, 4, 5].map(RowOrigin::Line));
    }

    #[test]
    fn what_is_wrong_names_its_line() {
        assert_eq!(render("id,name\n1,a,b\n"), "line 2: 3 cells for 2 columns; put a cell with a separator in quotes");
        assert_eq!(render("id,name\n"), "it holds no rows");
        assert_eq!(render("{\"id\":1}\n7"), "line 2: expected an object like `{\"name\": \"value\"}`");
        assert!(render("{\"id\":1}\n{\"id\":").starts_with("line 2: "));
    }

    #[test]
    fn a_row_is_one_users_until_it_is_given_back() {
        let table = |order, share| {
            let (data, _) = read("id\n0\n1\n2\n", &[]).expect("three rows");
            DataFile { share, order, ..data }
        };
        for order in [InOrder, Random] {
            let data = table(order, false);
            let mut pool = RowPool::new(&data, Seed(1));
            let mut taken: Vec<usize> = (0..3).filter_map(|index| pool.take(&data, index, 0)).collect();
            assert_eq!(pool.take(&data, 3, 0), None);
            pool.release(&data, taken[1]);
            assert_eq!(pool.take(&data, 4, 0), Some(taken[1]));
            taken.sort_unstable();
            assert_eq!(taken, [0, 1, 2]);
        }
        for (order, expected) in [(InOrder, [0, 2, 1, 0]), (InTurn, [0, 1, 2, 0]), (PerUser, [0, 0, 1, 1])] {
            let data = table(order, true);
            let mut pool = RowPool::new(&data, Seed(1));
            let taken: Vec<usize> = (0..4).filter_map(|at| pool.take(&data, 2 * at, at / 2)).collect();
            assert_eq!(taken, expected);
        }
    }
}
