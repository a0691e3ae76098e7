//! Translates `${__function(...)}` into placeholders and the plan's functions.

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use plan::secret::names_credential;

use super::Translator;
use super::variables::{Variable, unescaped_chars};
use crate::request::{fixed_text, literal, pack_call};
use crate::toml::Value;

/// The template that calls a function of the plan; `None` if an argument cannot be written.
pub(super) fn plan_call(function: &str, arguments: &[&str]) -> Option<String> {
    let quoted = |argument: &&str| {
        let mut depths = argument.chars().scan(0, |depth, c| {
            *depth += i32::from(c == '{') - i32::from(c == '}');
            Some(*depth)
        });
        let is_balanced = depths.try_fold(0, |_, depth| (depth >= 0).then_some(depth)) == Some(0);
        let is_bare = !argument.contains([',', '"', '\'', ')']) && argument.trim() == *argument;
        let quote = if is_bare { "" } else { ["\"", "'"].into_iter().find(|quote| !argument.contains(quote))? };
        // A check gets the values of its own step too late to compute with them.
        (is_balanced && !argument.contains("{taken.")).then(|| format!("{quote}{argument}{quote}"))
    };
    let arguments = arguments.iter().map(quoted).collect::<Option<Vec<_>>>()?;
    Some(pack_call(&format!("{{fn.{function}({})}}", arguments.join(", "))))
}

/// The template for a sum or a product of whole numbers.
pub(super) fn arithmetic(function: &str, a: &str, b: &str) -> Option<String> {
    match (function, a.parse::<i64>(), b.parse::<i64>()) {
        ("add", Ok(a), Ok(b)) => Some(a.checked_add(b)?.to_string()),
        ("add", _, Ok(0)) | ("mul", _, Ok(1)) => Some(a.into()),
        _ if [a, b].iter().all(|it| is_number(it)) => plan_call(function, &[a, b]),
        _ => None,
    }
}

/// Whether a template may give a whole number.
fn is_number(template: &str) -> bool {
    fixed_text(template).is_none_or(|text| text.parse::<i64>().is_ok())
}

impl Translator<'_> {
    /// The template for `__name(arguments)`.
    pub(super) fn call(&mut self, call: &str, line: usize, depth: usize) -> Option<String> {
        let (name, arguments) = call.split_once('(').unwrap_or((call, ""));
        let arguments = split_arguments(arguments.strip_suffix(')').unwrap_or(arguments));
        let mut arguments = Vec::from_iter(arguments.iter().map(|text| self.argument(text, line, depth + 1)));
        // One argument of most functions names a variable for the result.
        let at = match name.trim() {
            "__time" | "__counter" | "__property" | "__env" | "__base64Encode" | "__base64Decode" | "__MD5" => 1,
            "__uppercase" | "__lowercase" => 1,
            "__Random" | "__RandomString" | "__changeCase" => 2,
            "__digest" | "__timeShift" => 4,
            "__intSum" | "__longSum" if !is_number(arguments.last()?.trim()) => arguments.len() - 1,
            "__chooseRandom" => arguments.len() - 1,
            _ => usize::MAX,
        };
        let variable = (at < arguments.len()).then(|| arguments.remove(at)).filter(|name| !name.trim().is_empty());
        let Some(value) = self.function(name.trim(), &arguments, line) else {
            self.draft.notes.not_translated(line, format!("the function `{name}`; the plan has its call as text"));
            return None;
        };
        Some(variable.map_or(value.clone(), |variable| self.assign(&variable, &value)))
    }

    /// The template for the result of a function.
    fn function(&mut self, name: &str, arguments: &[String], line: usize) -> Option<String> {
        let text = |at: usize| arguments.get(at).map_or("", String::as_str);
        let word = |at: usize| text(at).trim();
        match name {
            "__P" | "__property" => Some(self.property(word(0), arguments.get(1).map(|it| it.trim()), line)),
            "__env" => Some(self.property(word(0), None, line)),
            "__UUID" => Some("{uuid}".into()),
            "__time" => self.date(word(0), "", line),
            "__timeShift" if word(1).is_empty() && word(3).is_empty() => self.date(word(0), word(2), line),
            "__Random" => {
                let min = word(0).parse::<i64>();
                let max = word(1).parse::<i64>();
                if let (Ok(min), Ok(max)) = (&min, &max) {
                    return (min <= max).then(|| format!("{{random.{min}..{max}}}"));
                }
                let count = arithmetic("sub", word(1), &arithmetic("add", word(0), "-1")?)?;
                arithmetic("add", &plan_call("mod", &["{random.0..999999999999}", &count])?, word(0))
            }
            "__RandomString" if is_number(word(0)) && word(1).is_empty() => {
                self.draft.notes.approximate(line, "`__RandomString` gives letters and digits, not any characters");
                plan_call("random_text", &[word(0)])
            }
            "__RandomString" if is_number(word(0)) => plan_call("random_text", &[word(0), word(1)]),
            "__chooseRandom" if !arguments.is_empty() => {
                let number = format!("{{random.1..{}}}", arguments.len());
                self.item(&format!("choices of line {line}"), arguments, &number)
            }
            "__threadNum" if self.group.users <= 1 => {
                self.draft.notes.info(line, "`__threadNum` is the text `1`; for more users, write `{user}`");
                Some("1".into())
            }
            "__threadNum" => arithmetic("add", "{user}", &(1 - self.group.first_user as i64).to_string()),
            "__threadGroupName" => Some(literal(self.group.name)),
            "__counter" => self.counter_call(word(0).eq_ignore_ascii_case("true"), line),
            "__intSum" | "__longSum" if arguments.len() > 1 => {
                arguments.iter().skip(1).try_fold(word(0).to_string(), |sum, next| arithmetic("add", &sum, next.trim()))
            }
            "__digest" => {
                let algorithm = word(0).to_lowercase().replace('-', "");
                let is_known = matches!(&*algorithm, "md5" | "sha1" | "sha256" | "sha384" | "sha512");
                let hash = plan_call("hash", &[&algorithm, &[text(1), text(2)].concat()]).filter(|_| is_known)?;
                if word(3).eq_ignore_ascii_case("true") { plan_call("upper", &[&hash]) } else { Some(hash) }
            }
            "__MD5" => plan_call("hash", &["md5", text(0)]),
            // A fixed text is encoded now, so that a password in it is found.
            "__base64Encode" => {
                fixed_text(text(0)).map(|it| BASE64.encode(it)).or_else(|| plan_call("base64", &[text(0)]))
            }
            "__base64Decode" => plan_call("base64_decode", &[text(0)]),
            "__urlencode" => plan_call("url_encode", &[text(0)]),
            "__urldecode" => plan_call("url_decode", &[text(0)]),
            "__changeCase" | "__uppercase" | "__lowercase" => match (name, &*word(1).to_lowercase()) {
                ("__lowercase", _) | (_, "lower") => plan_call("lower", &[text(0)]),
                (_, "" | "upper") => plan_call("upper", &[text(0)]),
                _ => None,
            },
            "__V" if arguments.len() == 1 => match (fixed_text(word(0)), word(0).split_once("_{")) {
                (Some(name), _) => self.lookup(&name, line),
                (None, Some((stem, number))) if number.ends_with('}') => self.numbered(stem, &format!("{{{number}")),
                _ => None,
            },
            _ => None,
        }
    }

    /// The template for the variable `stem_NUMBER`. User-defined variables may be numbered from 0.
    fn numbered(&mut self, stem: &str, number: &str) -> Option<String> {
        let constant = |at| match self.variables.get(&format!("{stem}_{at}"))? {
            Variable::Constant(value) => Some(value.clone()),
            Variable::Placeholder(_) => None,
        };
        match &Vec::from_iter((0..).map_while(constant))[..] {
            [] => plan_call("item", &[&self.list(stem)?, number]),
            values => self.item(&format!("{stem} from 0"), values, &arithmetic("add", number, "1")?),
        }
    }

    /// The template for one of these fixed values, by its number from 1. `name` is that of their list.
    pub(super) fn item(&mut self, name: &str, values: &[String], number: &str) -> Option<String> {
        let texts = Value::list(values.iter().map(|value| fixed_text(value)).collect::<Option<Vec<_>>>()?);
        let mut list = self.plan_name(name);
        if self.vars.get(&list).is_some_and(|other| *other != texts) {
            list = self.plan_name(&format!("{name} {}", self.vars.0.len()));
        }
        self.vars.set(&list, texts);
        plan_call("item", &[&format!("{{{list}}}"), number])
    }

    /// Each call in the file has a counter of its own.
    fn counter_call(&mut self, per_user: bool, line: usize) -> Option<String> {
        if self.module_depth > 0 {
            self.draft.notes.approximate(line, "all module controllers share one count of `__counter`");
        }
        if per_user || (self.group.users == 1 && !self.is_shared(line)) {
            return self.count_visits(line);
        }
        let is_repeated = self.group.counter_users.insert(line, self.steps).is_some_and(|step| step != self.steps);
        self.visits(line, false).filter(|_| !is_repeated).or_else(|| {
            self.draft.notes.approximate(line, "`__counter` counts the iterations of all users, not its calls");
            Some("{iteration.all}".into())
        })
    }

    /// The time in a format of Java, moved by a duration like `P1D`.
    fn date(&mut self, format: &str, shift: &str, line: usize) -> Option<String> {
        let format = match (format, shift) {
            ("", "") => return Some("{now.ms}".into()),
            ("/1000", "") => return Some("{now.s}".into()),
            ("", _) => "%s%3f".into(),
            ("YMD", _) => strftime("yyyyMMdd")?,
            ("HMS", _) => strftime("HHmmss")?,
            ("YMDHMS", _) => strftime("yyyyMMdd-HHmmss")?,
            _ => strftime(&fixed_text(format)?)?,
        };
        self.draft.notes.info(line, "dates are in UTC; JMeter's are in the time zone of its machine");
        // Java allows a sign before each number.
        let is_negative = shift.matches('-').count() == 1 && shift.trim_start_matches(['P', 'T']).starts_with('-');
        let has_one_unit = shift.trim_start_matches(['-', 'P', 'T']).matches(char::is_alphabetic).count() == 1;
        let shift = if is_negative && has_one_unit { format!("-{}", shift.replace('-', "")) } else { shift.into() };
        match shift.parse::<jiff::Span>() {
            _ if shift.is_empty() => plan_call("date", &[&format]),
            span => plan_call("date", &[&format, &format!("{:#}", span.ok()?)]),
        }
    }

    fn property(&mut self, name: &str, default: Option<&str>, line: usize) -> String {
        let given = self.options.properties.iter().rfind(|(known, _)| known == name);
        match given.map(|(_, value)| literal(value.trim())).or(default.map(String::from)) {
            Some(value) if !names_credential(name) || value.is_empty() => value,
            value => {
                let placeholder = self.draft.credentials.external(name, line);
                self.hidden_values.extend(value.map(|value| (placeholder.clone(), value)));
                placeholder
            }
        }
    }
}

/// Translates a pattern of Java's `DateTimeFormatter`.
fn strftime(pattern: &str) -> Option<String> {
    const FIELDS: &str = "yyyy=%Y uuuu=%Y YYYY=%G yy=%y MMMM=%B MMM=%b MM=%m M=%-m dd=%d d=%-d EEEE=%A EEE=%a E=%a \
        HH=%H H=%-H hh=%I h=%-I mm=%M m=%-M ss=%S s=%-S SSS=%3f a=%p Z=%z X=Z XX=Z XXX=Z z=UTC";
    let mut format = String::new();
    let mut rest = pattern;
    while let Some(c) = rest.chars().next() {
        let (field, after) = rest.split_at(rest.len() - rest.trim_start_matches(c).len());
        rest = after;
        if field == "'" {
            let (quoted, after) = rest.split_once('\'')?;
            format = format + &quoted.replace('%', "%%");
            rest = after;
        } else if c.is_ascii_alphabetic() || "'[]{}".contains(c) {
            format += FIELDS.split(' ').find_map(|it| it.strip_prefix(field)?.strip_prefix('='))?;
        } else {
            format += &field.replace('%', "%%");
        }
    }
    Some(format)
}

/// Splits at the commas that are neither escaped nor inside a nested call.
pub(super) fn split_arguments(text: &str) -> Vec<&str> {
    let mut arguments = Vec::new();
    let mut start = 0;
    let mut depth = 0;
    for (at, c) in unescaped_chars(text) {
        depth += i32::from(text[at..].starts_with("${")) - i32::from(c == '}' && depth > 0);
        if c == ',' && depth == 0 {
            arguments.push(&text[start..at]);
            start = at + 1;
        }
    }
    arguments.push(&text[start..]);
    arguments
}
