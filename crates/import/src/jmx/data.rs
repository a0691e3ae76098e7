//! Translates the elements that give variables a value whenever their controller begins a pass: CSV
//! data sets, random variables, counters and user parameters.

use plan::secret::names_credential;

use super::Translator;
use super::element::Element;
use super::functions::{arithmetic, plan_call};
use super::variables::Variable;
use crate::pattern::pattern;
use crate::request::{literal, placeholder_name};
use crate::toml::{Settings, Value};

pub(super) fn is_data(element: Element<'_>) -> bool {
    matches!(element.kind(), "CSVDataSet" | "RandomVariableConfig" | "CounterConfig")
        || (element.kind() == "UserParameters" && element.flag("UserParameters.per_iteration"))
}

/// How a CSV data set reads its file.
struct CsvUse<'a> {
    sharing: &'a str,
    delimiter: &'a str,
    /// The rows that are known, without the header.
    rows: Vec<&'a str>,
    /// Whether they are all.
    is_whole: bool,
    has_empty_line: bool,
    shares_position: bool,
}

impl Translator<'_> {
    pub(super) fn data(&mut self, element: Element<'_>) {
        match element.kind() {
            "CSVDataSet" => self.csv(element),
            "RandomVariableConfig" => self.random_variable(element),
            "UserParameters" => self.user_parameters(element),
            _ => self.counter(element),
        }
    }

    fn csv(&mut self, element: Element<'_>) {
        let file = self.setting(element, "filename");
        let line = element.line();
        let file = self.find_file(file, line);
        let [names, delimiter, sharing] =
            ["variableNames", "delimiter", "shareMode"].map(|it| self.setting(element, it));
        // Older files have the label in place of its key.
        let sharing = match &*sharing {
            "" | "All threads" => "shareMode.all",
            "Current thread group" => "shareMode.group",
            "Current thread" => "shareMode.thread",
            other => other,
        };
        let delimiter = match (element.text("delimiter"), &*delimiter) {
            ("", _) => ",".into(),
            (_, "\\t") => "\t".into(),
            (written, _) if !written.contains("${") => written.into(),
            _ => delimiter,
        };
        let text = (self.first_line)(&file);
        let first_line = text.as_ref().map(|text| text.lines().next().unwrap_or_default());
        let has_header = names.is_empty() || element.flag("ignoreFirstLine");
        let columns = match (&*names, &first_line) {
            ("", Some(header)) => {
                Vec::from_iter(header.split(&*delimiter).map(|it| it.trim().trim_matches('"').trim()))
            }
            _ => Vec::from_iter(names.split(',').filter(|name| !name.is_empty()).map(str::trim)),
        };
        let mut data = Settings::of("file", &*file)
            .with("order", if sharing == "shareMode.thread" { "per-user" } else { "in-turn" });
        // JMeter ignores names without a cell, and of two equal names the later wins.
        let filled_lines = text.iter().flat_map(|text| text.lines()).filter(|line| !line.is_empty());
        let counted_lines = filled_lines.take(if element.flag("quotedData") { 1 } else { usize::MAX });
        let cells = counted_lines.map(|line| line.split(&*delimiter).count()).max().unwrap_or(usize::MAX);
        let column_name = |(at, name): (usize, &&str)| {
            let is_usable =
                !name.is_empty() && !name.contains(['"', ':', '{', '}', ',']) && !columns[at + 1..].contains(name);
            if is_usable { name.to_string() } else { format!("column {}", at + 1) }
        };
        let plan_columns = Vec::from_iter(columns.iter().enumerate().take(cells).map(column_name));
        if !columns.is_empty() {
            data.set("columns", Value::list(plan_columns.iter().cloned()));
            if delimiter != "," {
                data.set("separator", delimiter.replace('\t', "tab"));
            }
            if !element.flag("quotedData") {
                data.set("verbatim", true);
            }
            if has_header {
                data.set("skip_header", true);
            }
        }
        let (name, shares_position) = self.data_name(&file, sharing, data);
        let lines = text.iter().flat_map(|text| text.lines()).skip(usize::from(has_header));
        let has_empty_line = lines.clone().any(str::is_empty);
        let rows = lines.filter(|row| !row.is_empty()).collect();
        let is_whole = text.as_ref().is_some_and(|text| text.ends_with('\n'));
        let csv = CsvUse { sharing, delimiter: &delimiter, rows, is_whole, has_empty_line, shares_position };
        self.note_csv_differences(element, &columns[..plan_columns.len()], &csv);
        self.remember_first_cells(&name, &plan_columns, &csv);
        if (self.group.depth > 0 || self.only_skips_rows(&columns, sharing)) && !self.group.is_once {
            self.next_rows.push(name.clone());
            self.group.has_values = true;
        }
        self.note_missing_file(&file, line);
        self.bind_columns(element, &name, &columns, &plan_columns);
    }

    /// Whether this thread group uses no column, but takes rows away from one that does.
    fn only_skips_rows(&self, columns: &[&str], sharing: &str) -> bool {
        let is_used_here = |name: &&str| self.survey.used_by_group.contains(&(self.group.line, name.to_string()));
        let is_shared = sharing == "shareMode.all";
        is_shared && !columns.iter().any(is_used_here) && columns.iter().any(|name| self.survey.used.contains(*name))
    }

    fn remember_first_cells(&mut self, name: &str, columns: &[String], csv: &CsvUse<'_>) {
        let first_row = csv.rows.iter().take(1).flat_map(|row| row.split(csv.delimiter));
        let mut cells = Vec::from_iter(first_row.map(|cell| (cell, csv.is_whole)));
        for row in &csv.rows {
            cells
                .iter_mut()
                .zip(row.split(csv.delimiter))
                .for_each(|((first, is_constant), cell)| *is_constant &= *first == cell);
        }
        for (column, (first, is_constant)) in columns.iter().zip(cells) {
            self.first_cells
                .insert(format!("{{{name}.{column}}}"), (first.trim_matches(['"', ' ']).into(), is_constant));
        }
    }

    /// A part of an address, with the cells of the first row: a plan names its servers before the run.
    pub(super) fn with_first_row(&mut self, template: &str, line: usize) -> String {
        let mut text = template.to_string();
        for found in plan::template::placeholders(template) {
            let Some((cell, is_constant)) = self.first_cells.get(found.as_str()) else { continue };
            text = text.replace(found.as_str(), &literal(cell));
            let message = format!("in the server's address, `{}` is that of the first row", found.name());
            if *is_constant {
                self.draft.notes.info(line, message)
            } else {
                self.draft.notes.approximate(line, message)
            }
        }
        text
    }

    /// Whether the plan goes on where JMeter has no row left. If JMeter stops there, so does the load.
    fn passes_end_of_file(&mut self, element: Element<'_>, csv: &CsvUse<'_>) -> bool {
        let is_per_user = csv.sharing == "shareMode.thread";
        let is_only_group = self.group_count == 1 && !self.group.is_setup && self.draft.setup.is_empty();
        if !self.setting(element, "recycle").eq_ignore_ascii_case("false") {
            return false;
        } else if !(is_only_group || is_per_user || csv.sharing == "shareMode.group") {
            return true;
        }
        let is_each_iteration = self.group.depth == 0 && !self.group.is_once;
        let reads = if self.group.is_reached_once() {
            Some(1)
        } else {
            self.group.iterations.filter(|_| is_each_iteration && self.group.endless_loop.is_none())
        };
        let rows = if csv.is_whole { csv.rows.len() as u64 } else { 1 };
        if reads.is_some_and(|reads| reads.saturating_mul(if is_per_user { 1 } else { self.group.users }) <= rows) {
            return false;
        }
        let stops =
            csv.is_whole && is_each_iteration && self.setting(element, "stopThread").eq_ignore_ascii_case("true");
        if stops {
            let limit = &mut self.group.row_limits[usize::from(!is_per_user)];
            *limit = Some(limit.unwrap_or(rows).min(rows));
            self.draft
                .notes
                .info(element.line(), format!("the load ends after the {rows} rows of {}", element.label()));
        }
        !stops
    }

    fn note_csv_differences(&mut self, element: Element<'_>, columns: &[&str], csv: &CsvUse<'_>) {
        let CsvUse { delimiter, shares_position, ref rows, .. } = *csv;
        let may_end = self.passes_end_of_file(element, csv);
        let encoding = element.text("fileEncoding").trim().to_lowercase();
        let is_quoted = element.flag("quotedData") || columns.is_empty();
        let mut cells =
            rows.iter().filter(|row| !row.contains('"')).flat_map(|row| row.split(delimiter).take(columns.len()));
        let is_padded = is_quoted && cells.any(|cell| cell.trim() != cell);
        let has_short_row = rows.iter().any(|row| row.split(delimiter).count() < columns.len());
        for (applies, difference) in [
            (
                is_quoted && !matches!(delimiter, "," | ";" | "\t" | "|"),
                "change its delimiter to `,`, `;`, `|` or tabs",
            ),
            (has_short_row, "a row has too few cells, for which JMeter keeps those of an earlier row"),
            (csv.has_empty_line, "an empty line is skipped; JMeter takes it for the end of the file"),
            (may_end, "the rows are used again at the end of the file; limit `load.count`"),
            (shares_position, "it reads the file from the start; in JMeter, it takes turns with another data set"),
            (
                !matches!(&*encoding, "" | "utf-8" | "utf8" | "ascii" | "us-ascii"),
                "its encoding is ignored; save it as UTF-8",
            ),
            (is_padded, "the spaces around a cell are dropped"),
            (
                columns.iter().any(|it| {
                    self.group.used.contains(*it)
                        && !self.is_assigned(it)
                        && !matches!(self.variables.get(*it), Some(Variable::Placeholder(_)))
                }),
                "earlier steps do not see its last row",
            ),
        ] {
            if applies {
                self.draft.notes.approximate(element.line(), format!("{}: {difference}", element.label()));
            }
        }
    }

    /// Makes JMeter's variables stand for the cells of the data set `name`.
    fn bind_columns(&mut self, element: Element<'_>, name: &str, columns: &[&str], plan_columns: &[String]) {
        self.unread_data.extend(columns.is_empty().then(|| name.to_string()));
        for (column, plan_column) in columns.iter().zip(plan_columns) {
            let cell = format!("{name}.{plan_column}");
            if self.is_assigned(column) {
                self.assign(column, &format!("{{{cell}}}"));
            } else {
                self.variables.insert(column.to_string(), Variable::Placeholder(cell));
            }
        }
        if self.group.is_once {
            let Some(column) = plan_columns.first() else {
                return self
                    .draft
                    .notes
                    .approximate(element.line(), format!("{}: it gives a row in each iteration", element.label()));
            };
            let row = self.plan_name(&format!("{name} row"));
            self.group.kept_rows.set(&row, format!("{{{name}.{column}}}"));
        }
    }

    /// Adds a data set and returns its name. JMeter has one position for each file and sharing mode.
    /// The flag says that the plan cannot share this position with the others that read there.
    fn data_name(&mut self, file: &str, sharing: &str, data: Settings) -> (String, bool) {
        let is_private = matches!(sharing, "shareMode.group" | "shareMode.thread");
        let position = format!("{file}@{sharing}{}", if is_private { self.group.line } else { 0 });
        let is_second_here = !self.group.file_positions.insert(position.clone());
        let known = self.file_positions.get(&position).map(|at| &self.draft.data[*at]);
        if let Some((name, _)) = known.filter(|(_, other)| *other == data) {
            return (name.clone(), is_second_here);
        }
        let is_shared = known.is_some();
        let stem = file.rsplit(['/', '\\']).next().unwrap_or_default().split('.').next().unwrap_or_default();
        let mut name = placeholder_name(stem);
        if self.draft.data.iter().any(|(known, _)| *known == name) {
            name = format!("{name}-{}", self.draft.data.len() + 1);
        }
        self.file_positions.insert(position, self.draft.data.len());
        self.draft.data.push((name.clone(), data));
        (name, is_shared)
    }

    fn random_variable(&mut self, element: Element<'_>) {
        let min = self.integer(element, "minimumValue").unwrap_or(0);
        let max = self.integer(element, "maximumValue").unwrap_or(0);
        if min > max {
            return self.draft.notes.not_translated(element.line(), format!("{}: its range is empty", element.label()));
        }
        if !element.text("randomSeed").trim().is_empty() {
            self.draft.notes.approximate(element.line(), format!("{}: the run's seed is used", element.label()));
        }
        let max = max.min(min.saturating_add(i64::from(i32::MAX) - 1));
        let value = self.formatted(element, "outputFormat", &format!("{{random.{min}..{max}}}"));
        self.assign(element.text("variableName"), &value);
    }

    fn counter(&mut self, element: Element<'_>) {
        let [start, step, end] =
            ["start", "incr", "end"].map(|it| self.integer(element, &format!("CounterConfig.{it}")));
        let start = start.unwrap_or(0);
        let step = step.unwrap_or(0);
        let line = element.line();
        let per_user = element.flag("CounterConfig.per_user");
        let visits = self.visits(line, per_user).unwrap_or_else(|| {
            self.draft.notes.approximate(
                line,
                format!("{} counts the iterations of the whole load, not its own passes", element.label()),
            );
            "{iteration.all}".into()
        });
        let is_reset =
            per_user && element.flag("CounterConfig.reset_on_tg_iteration") && self.group.endless_loop.is_none();
        if is_reset && self.group.depth > 0 {
            self.group.resets.set(visits.trim_matches(['{', '}']), 0);
        }
        let apply = |function, a: &str, b: i64| arithmetic(function, a, &b.to_string());
        let value = match end.filter(|_| step > 0) {
            _ if step == 0 || (is_reset && self.group.depth == 0) => Some(start.to_string()),
            Some(end) => apply("add", &visits, -1)
                .and_then(|it| apply("mod", &it, (end.saturating_sub(start).max(0) / step).saturating_add(1)))
                .and_then(|it| apply("add", &apply("mul", &it, step)?, start)),
            None => apply("mul", &visits, step).and_then(|it| apply("add", &it, start.saturating_sub(step))),
        };
        let value = self.formatted(element, "CounterConfig.format", &value.unwrap_or_default());
        self.assign(element.text("CounterConfig.name"), &value);
    }

    /// Applies a format of Java's `DecimalFormat`, if it has only text and leading zeros.
    fn formatted(&mut self, element: Element<'_>, property: &str, number: &str) -> String {
        let format = self.setting(element, property);
        let pattern = pattern!(r"^([^0#,.;%'{]*)#*(0{0,99})([^0#,.;%'{]*)$");
        let Some((_, [prefix, zeros, suffix])) = pattern.captures(&format).map(|found| found.extract()) else {
            self.draft.notes.not_translated(element.line(), format!("the number format of {}", element.label()));
            return number.into();
        };
        let padded = plan_call("pad", &[number, &zeros.len().to_string()]).filter(|_| zeros.len() > 1);
        format!("{prefix}{}{suffix}", padded.as_deref().unwrap_or(number))
    }

    pub(super) fn user_parameters(&mut self, element: Element<'_>) {
        let users = element.items(&["UserParameters.thread_values"]);
        let users = Vec::from_iter(users.iter().take(self.group.users.max(1) as usize).map(|user| user.items(&[])));
        for (at, name) in element.items(&["UserParameters.names"]).into_iter().map(Element::value).enumerate() {
            let mut values = Vec::new();
            for value in users.iter().filter_map(|user| user.get(at)) {
                let text = self.template(value.value(), value.line());
                let is_hidden = names_credential(name) && !text.is_empty() && !text.contains('{');
                values.push(if is_hidden { self.draft.credentials.variable(name, &text, value.line()) } else { text });
            }
            let Some(first) = values.first() else { continue };
            let value = if values.iter().all(|value| value == first) {
                Some(first.clone())
            } else {
                self.value_of_user(&format!("{name} of line {}", element.line()), &values)
            };
            if value.is_none() {
                self.draft.notes.approximate(element.line(), format!("{}: all users are the first", element.label()));
            }
            self.assign(name, value.as_ref().unwrap_or(first));
        }
    }

    /// The template that gives the threads these fixed values in turn. `name` is that of their list.
    fn value_of_user(&mut self, name: &str, values: &[String]) -> Option<String> {
        let thread = arithmetic("add", "{user}", &format!("-{}", self.group.first_user))?;
        let number = arithmetic("add", &arithmetic("mod", &thread, &values.len().to_string())?, "1")?;
        self.item(name, values, &number)
    }

    /// A path is often that of its author's machine. The file may then be near the test plan, under the end of that path.
    pub(super) fn find_file(&mut self, written: String, line: usize) -> String {
        if (self.first_line)(&written).is_some() {
            return written;
        }
        let parts =
            Vec::from_iter(written.rsplit(['/', '\\']).take_while(|part| !matches!(*part, "" | "." | "..")).take(3));
        let ends = (1..=parts.len()).rev().map(|count| Vec::from_iter(parts[..count].iter().rev().copied()).join("/"));
        let found = ends
            .flat_map(|end| ["", "../", "../../"].map(|up| format!("{up}{end}")))
            .find(|it| (self.first_line)(it).is_some());
        let Some(found) = found else { return written };
        self.draft.notes.info(line, format!("the file `{written}` is not there, so the plan reads `{found}`"));
        found
    }

    pub(super) fn note_missing_file(&mut self, file: &str, line: usize) {
        if (self.first_line)(file).is_none() {
            self.draft.notes.info(line, format!("the plan needs the file `{file}`, which is not there"));
        }
    }
}
