//! Translates logic controllers into groups of steps, and timers into pauses.

use regex_lite::Regex;

use super::Translator;
use super::element::Element;
use super::variables::Variable;
use crate::draft::Step;
use crate::toml::{Settings, Value, duration};

pub(super) fn is_timer(kind: &str) -> bool {
    matches!(kind, "ConstantTimer" | "UniformRandomTimer" | "GaussianRandomTimer" | "PoissonRandomTimer")
}

impl<'a> Translator<'a> {
    /// The steps of a controller.
    pub(super) fn controller(&mut self, element: Element<'a>, outer: &[Element<'a>]) -> Vec<Step> {
        let control = match element.kind() {
            "GenericController" | "RecordingController" | "TransactionController" | "TestFragmentController" => {
                Some(Settings::default())
            }
            "LoopController" if Some(element.line()) == self.endless_loop => {
                let steps = merge_pauses(self.children(element, outer).concat());
                return vec![Step::group(element.name(), Settings::default(), steps)];
            }
            "LoopController" => self.count(element, "LoopController.loops").map(|count| match count {
                1 => Settings::default(),
                _ => Settings::of("repeat", count),
            }),
            "OnceOnlyController" => Some(Settings::of("once", true)),
            "SwitchController" => {
                let choices = element.children().into_iter().filter(|it| it.is_enabled() && super::is_ordered(*it));
                let any = format!("{{random.0..{}}}", choices.count().saturating_sub(1));
                (self.setting(element, "SwitchController.value") == any).then(|| Settings::of("choose", "random"))
            }
            "RandomController" => Some(Settings::of("choose", "random")),
            "InterleaveControl" => Some(Settings::of("choose", "in-turn")),
            "IfController" => self.condition(element, "IfController.condition").map(|it| Settings::of("if", it)),
            "WhileController" => {
                self.condition(element, "WhileController.condition").map(|it| Settings::of("while", it))
            }
            "ForeachController" => self.for_each(element),
            "ThroughputController" => self.throughput(element),
            _ => None,
        };
        let control = control.unwrap_or_else(|| {
            let message = format!("{}: its steps run once in each iteration, in order", element.label());
            self.draft.notes.not_translated(element.line(), message);
            Settings::default()
        });
        if control.get("repeat") == Some(&Value::Number(0)) {
            return Vec::new();
        }
        if ["repeat", "while", "for_each"].iter().any(|name| control.get(name).is_some()) {
            for data in element.descendants().into_iter().filter(|it| super::data::is_data(it.kind())) {
                let message =
                    format!("{} gives new values in each iteration, not in each pass of the loop", data.label());
                self.draft.notes.approximate(data.line(), message);
            }
        }
        let children = self.children(element, outer);
        let steps = match control.get("choose") {
            Some(_) => children.into_iter().map(as_one_step).collect(),
            None => merge_pauses(children.concat()),
        };
        if element.kind() == "TransactionController" {
            let message = "transactions are groups of steps; figures are by step and by scenario";
            self.draft.notes.info(element.line(), message);
        }
        match steps.is_empty() || (control.is_empty() && element.kind() != "TransactionController") {
            true => steps,
            false => vec![Step::group(element.name(), control, steps)],
        }
    }

    /// A comparison of two values. Anything else is a script.
    fn condition(&mut self, element: Element<'a>, property: &str) -> Option<String> {
        let call = Regex::new(r"(?s)^\$\{__(?:jexl[23]?|groovy|javaScript)\((.*?),?\)\}$").expect("a valid pattern");
        let text = element.text(property).trim();
        let text = call.captures(text).and_then(|found| found.get(1)).map_or(text, |inner| inner.as_str());
        let lookup = Regex::new(r#"vars\.get\(["'](\w+)["']\)"#).expect("a valid pattern");
        let text = lookup.replace_all(text, "$${$1}");
        let operand = r#"(\$\{\w+\}|-?[\d.]+|true|false|"[^"]*"|'[^']*')"#;
        let comparison = Regex::new(&format!(r"^\s*{operand}\s*(?:([=!]=|[<>]=?)=?\s*{operand})?[\s;]*$")).ok()?;
        let found = comparison.captures(&text)?;
        let (operator, right) = found.get(2).map_or(("==", "true"), |operator| (operator.as_str(), &found[3]));
        let names = Regex::new(r"\$\{(\w+)\}").expect("a valid pattern");
        for name in names.captures_iter(&text).map(|found| found[1].to_string()) {
            match self.variables.get(&name).cloned() {
                Some(Variable::Placeholder(_)) => {}
                // A loop tests a variable before its steps take it.
                initial if self.assigned.contains(&name) => {
                    let initial = if let Some(Variable::Constant(value)) = initial { value } else { String::new() };
                    let name = self.define(&name);
                    self.vars.set(&name, initial);
                }
                Some(_) => {}
                None => return None,
            }
        }
        let [left, right] = [&found[1], right].map(|it| self.template(it.trim_matches(['"', '\'']), element.line()));
        Some(format!("{left} {operator} {}", if right.is_empty() { "\"\"" } else { &right }))
    }

    fn for_each(&mut self, element: Element<'a>) -> Option<Settings> {
        let has_range = ["startIndex", "endIndex"]
            .iter()
            .any(|it| !matches!(element.text(&format!("ForeachController.{it}")), "" | "0"));
        let Some(Variable::Placeholder(list)) = self.variables.get(element.text("ForeachController.inputVal").trim())
        else {
            return None;
        };
        let list = Some(format!("{{{list}}}")).filter(|_| !has_range)?;
        let item = self.define(element.text("ForeachController.returnVal"));
        Some(Settings::of("for_each", Settings::of(&item, list)))
    }

    fn throughput(&mut self, element: Element<'a>) -> Option<Settings> {
        if element.text("ThroughputController.style") == "1" {
            let percent = self.number(element, "ThroughputController.percentThroughput")?;
            return Some(Settings::of("chance", format!("{}%", percent.clamp(0.0, 100.0))));
        }
        let count = self.count(element, "ThroughputController.maxThroughput")?;
        element.flag("ThroughputController.perThread").then(|| Settings::of("if", format!("{{iteration}} <= {count}")))
    }

    /// The sum of the timers among these elements, and of `fixed_ms`.
    pub(super) fn pause(&mut self, scope: &[Element<'a>], fixed_ms: u64) -> Option<Step> {
        let (mut min, mut max) = (fixed_ms as f64, fixed_ms as f64);
        for timer in scope.iter().filter(|element| is_timer(element.kind())) {
            let delay = self.setting(*timer, "ConstantTimer.delay");
            let drawn = delay.strip_prefix("{random.").and_then(|it| it.strip_suffix('}')?.split_once(".."));
            let (low, high) = match drawn.and_then(|(low, high)| low.parse().ok().zip(high.parse().ok())) {
                Some(range) => range,
                None => self.number(*timer, "ConstantTimer.delay").map_or((0.0, 0.0), |delay| (delay, delay)),
            };
            let range = self.number(*timer, "RandomTimer.range").unwrap_or(0.0).abs();
            // A uniform distribution of width w has the deviation w / sqrt(12).
            let (mean, half_width) = match timer.kind() {
                "GaussianRandomTimer" => (0.0, (range * 3f64.sqrt()).min(low)),
                "PoissonRandomTimer" => (range, (range * 3.0).sqrt().min(low + range)),
                "UniformRandomTimer" => (range / 2.0, range / 2.0),
                _ => (0.0, 0.0),
            };
            if range > 0.0 && matches!(timer.kind(), "GaussianRandomTimer" | "PoissonRandomTimer") {
                self.draft
                    .notes
                    .approximate(timer.line(), format!("{}: a uniform pause around its mean", timer.label()));
            }
            (min, max) = (min + low + mean - half_width, max + high + mean + half_width);
        }
        let [min, max] = [min, max].map(|ms| ms.clamp(0.0, 1e9).round() as u64);
        let think = if min >= max { duration(max) } else { format!("{}..{}", duration(min), duration(max)) };
        (max > 0).then(|| Step { settings: Settings::of("think", think), ..Step::default() })
    }
}

fn as_one_step(mut steps: Vec<Step>) -> Step {
    if steps.len() == 1 { steps.remove(0) } else { Step::group("", Settings::default(), merge_pauses(steps)) }
}

/// Makes each pause the `think` of the request before it.
pub(super) fn merge_pauses(steps: Vec<Step>) -> Vec<Step> {
    let mut merged: Vec<Step> = Vec::new();
    for mut step in steps {
        let is_pause = step.request.is_none() && step.steps.is_empty();
        match merged
            .last_mut()
            .filter(|last| is_pause && last.request.is_some() && last.settings.get("think").is_none())
        {
            Some(last) => last.settings.0.append(&mut step.settings.0),
            None => merged.push(step),
        }
    }
    merged
}
