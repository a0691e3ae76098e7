//! Translates the elements that give variables a value in each iteration: CSV data sets, random
//! variables and counters.

use super::Translator;
use super::element::Element;
use super::variables::Variable;
use crate::request::placeholder_name;
use crate::toml::{Settings, Value};

pub(super) fn is_data(kind: &str) -> bool {
    matches!(kind, "CSVDataSet" | "RandomVariableConfig" | "CounterConfig")
}

impl Translator<'_> {
    pub(super) fn data(&mut self, element: Element<'_>) {
        match element.kind() {
            "CSVDataSet" => self.csv(element),
            "RandomVariableConfig" => self.random_variable(element),
            _ => self.counter(element),
        }
    }

    fn csv(&mut self, element: Element<'_>) {
        let (file, line) = (self.setting(element, "filename"), element.line());
        let stem = file.rsplit(['/', '\\']).next().unwrap_or_default().split('.').next().unwrap_or_default();
        let mut name = placeholder_name(stem);
        // JMeter's threads read the file in turn, and begin again at its end.
        let mut data = Settings::of("file", &*file).with("share", true);
        let delimiter = Some(element.text("delimiter").replace("\\t", "\t")).filter(|it| !it.is_empty());
        let split =
            |line: &str, at: &str| Vec::from_iter(line.split(at).map(|it| it.trim().trim_matches('"').to_string()));
        let (names, delimiter) = (self.setting(element, "variableNames"), delimiter.unwrap_or(",".into()));
        let columns = if names.is_empty() {
            (self.first_line)(&file).map(|header| split(&header, &delimiter))
        } else {
            let columns = split(&names, if names.contains(',') { "," } else { &delimiter });
            data.set("columns", Value::list(columns.iter().cloned()));
            if delimiter != "," {
                data.set("separator", delimiter.replace('\t', "tab"));
            }
            if element.flag("ignoreFirstLine") {
                data.set("skip_header", true);
            }
            Some(columns)
        };
        if self.draft.data.iter().any(|(known, other)| *known == name && *other != data) {
            name = format!("{name}_{line}");
        }
        self.note_missing_file(&file, line);
        if !matches!(&*delimiter, "," | ";" | "\t" | "|") {
            self.draft
                .notes
                .not_translated(line, format!("the delimiter of {}; use `,`, `;`, `|` or tabs", element.label()));
        }
        if element.text("recycle") == "false" {
            let message =
                format!("{}: the rows are used again at the end of the file; limit `load.count`", element.label());
            self.draft.notes.approximate(line, message);
        }
        if element.text("shareMode") == "shareMode.thread" {
            self.draft.notes.approximate(line, format!("{}: the users read the rows in turn", element.label()));
        }
        self.unread_data.extend(columns.is_none().then(|| name.clone()));
        for column in columns.into_iter().flatten() {
            self.variables.insert(column.clone(), Variable::Placeholder(format!("{name}.{column}")));
        }
        if self.draft.data.iter().all(|(known, _)| *known != name) {
            self.draft.data.push((name, data));
        }
    }

    fn random_variable(&mut self, element: Element<'_>) {
        let min = self.number(element, "minimumValue").unwrap_or(1.0) as i64;
        let max = self.number(element, "maximumValue").unwrap_or(f64::from(i32::MAX)) as i64;
        if !element.text("outputFormat").is_empty() {
            self.draft.notes.not_translated(element.line(), format!("the output format of {}", element.label()));
        }
        let name = self.define(element.text("variableName"));
        self.draws.set(&name, format!("{min}..{max}"));
    }

    fn counter(&mut self, element: Element<'_>) {
        let [start, step, end, format] =
            ["start", "incr", "end", "format"].map(|name| self.setting(element, &format!("CounterConfig.{name}")));
        let per_user = element.flag("CounterConfig.per_user");
        let placeholder = if per_user { "iteration" } else { "unique" };
        if !(per_user && start == "1" && step == "1" && end.is_empty() && format.is_empty()) {
            let message =
                format!("{} is `{{{placeholder}}}`, without its start, increment, maximum and format", element.label());
            self.draft.notes.approximate(element.line(), message);
        }
        self.variables
            .insert(element.text("CounterConfig.name").trim().into(), Variable::Placeholder(placeholder.into()));
    }

    pub(super) fn note_missing_file(&mut self, file: &str, line: usize) {
        if (self.first_line)(file).is_none() {
            self.draft.notes.info(line, format!("the plan needs the file `{file}`, which is not there"));
        }
    }
}
