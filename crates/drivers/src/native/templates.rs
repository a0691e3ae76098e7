//! Chooses the templates for a workload: those of the plan, or else the driver's defaults.

use base::Problem;
use history::Function;
use plan::Table;
use sut::WorkloadNeeds;

use crate::native::step::{Action, Parameter};

/// What a workload stores.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum DataType {
    /// Registers, with or without compare-and-set.
    #[default]
    Register,
    /// Sets of numbers.
    Set,
    /// Counters.
    Counter,
    /// Queues.
    Queue,
    /// A source of unique ids.
    Ids,
    /// This many accounts.
    Bank(usize),
    /// Lists that transactions append to.
    ListTransactions,
    /// Registers that transactions write.
    RegisterTransactions,
}

impl DataType {
    /// The data type of a workload. Reports to `[client]` if the native drivers have none for it.
    pub fn from_needs(client: &Table<'_>, needs: &WorkloadNeeds<'_>) -> Option<DataType> {
        Some(match (needs.object, needs.workload) {
            ("register" | "cas-register", _) => DataType::Register,
            ("set", _) => DataType::Set,
            ("counter", _) => DataType::Counter,
            ("queue", _) => DataType::Queue,
            ("ids", _) => DataType::Ids,
            ("bank", _) => DataType::Bank(needs.accounts),
            (_, "list-append") => DataType::ListTransactions,
            (_, "rw-register") => DataType::RegisterTransactions,
            (_, workload) => {
                let help = "choose registers, sets, counters, queues, `unique-ids`, `bank`, `list-append` or \
                    `rw-register`; or write a client with `kind = \"stdio\"`";
                client.error("kind", format!("this client cannot run the workload `{workload}`"), help);
                return None;
            }
        })
    }

    /// The templates that these functions use.
    fn actions(self, functions: &[Function]) -> Vec<Action> {
        let when = |function, actions: &'static [Action]| if functions.contains(&function) { actions } else { &[] };
        match self {
            DataType::Register => {
                [&[Action::Read, Action::Write], when(Function::Cas, &[Action::Cas, Action::Create])].concat()
            }
            DataType::Set | DataType::Counter => vec![Action::Read, Action::Add],
            DataType::Queue => [&[Action::Enqueue, Action::Dequeue], when(Function::Drain, &[Action::Drain])].concat(),
            DataType::Ids => vec![Action::Generate],
            DataType::Bank(_) => vec![Action::Read, Action::Open, Action::Transfer],
            DataType::ListTransactions => vec![Action::Read, Action::Append],
            DataType::RegisterTransactions => vec![Action::Read, Action::Write],
        }
    }
}

/// A template for some of the actions.
#[derive(Clone, Debug)]
pub struct Templates<T>([Option<T>; Action::ALL.len()]);

impl<T> Default for Templates<T> {
    fn default() -> Self {
        Templates([const { None }; _])
    }
}

impl<T> Templates<T> {
    /// The template of an action.
    pub fn get(&self, action: Action) -> Option<&T> {
        self.0[action as usize].as_ref()
    }

    /// Every template, with its action.
    pub fn iter(&self) -> impl Iterator<Item = (Action, &T)> {
        Action::ALL.iter().filter_map(|action| Some((*action, self.get(*action)?)))
    }
}

impl Templates<String> {
    /// Reads the templates that a section of the plan has.
    pub fn from_plan(section: &Table<'_>) -> Templates<String> {
        Templates(std::array::from_fn(|index| section.get(Action::ALL[index].name())))
    }

    /// The name of each action, with the plan's template or else the default.
    pub fn texts(
        &self,
        data: DataType,
        default: fn(DataType, Action) -> Option<&'static str>,
    ) -> Vec<(&'static str, String)> {
        let text = |action| self.get(action).map(String::as_str).or_else(|| default(data, action));
        Action::ALL.iter().filter_map(|action| Some((action.name(), text(*action)?.to_string()))).collect()
    }

    /// The default `delete` fits only the default `read` and `write`.
    fn knows_delete(&self) -> bool {
        let has = |action| self.get(action).is_some();
        has(Action::Delete) || !(has(Action::Read) || has(Action::Write))
    }

    /// The templates that a workload uses. `parse` gets each text, and whether the plan wrote it.
    /// Its errors are reported to `section`.
    pub fn resolve<T>(
        &self,
        section: &Table<'_>,
        (data, needs): (DataType, &WorkloadNeeds<'_>),
        default: fn(DataType, Action) -> Option<&'static str>,
        parse: impl Fn(&str, bool) -> Result<T, Problem>,
    ) -> Templates<T> {
        let mut resolved = Templates::default();
        let used = data.actions(needs.functions);
        let delete = (data == DataType::Register && self.knows_delete()).then_some(Action::Delete);
        for (action, _) in self.iter().filter(|(action, _)| !used.contains(action) && Some(*action) != delete) {
            let message = format!("the workload `{}` does not use `{}.{action}`", needs.workload, section.path());
            let names: Vec<String> = used.iter().map(|action| format!("`{action}`")).collect();
            section.warning(action.name(), message, format!("it uses {}", names.join(", ")));
        }
        for action in used.into_iter().chain(delete) {
            let configured = self.get(action).map(String::as_str);
            let missing = || {
                Problem::new(
                    format!("the workload `{}` has no default", needs.workload),
                    format!("add `{action}` to `[{}]`", section.path()),
                )
            };
            let text = configured.or_else(|| default(data, action)).ok_or_else(missing);
            match text
                .and_then(|text| check_parameters(action, text))
                .and_then(|text| parse(text, configured.is_some()))
            {
                Ok(template) => resolved.0[action as usize] = Some(template),
                Err(Problem { message, hint }) => {
                    section.error(action.name(), format!("`{}.{action}`: {message}", section.path()), hint);
                }
            }
        }
        let has_key = |action| self.get(action).map(|text| text.contains("{key}"));
        if has_key(Action::Delete) == Some(false) && has_key(Action::Write) != Some(false) {
            section.error("delete", format!("`{}.delete`: `{{key}}` is missing", section.path()), "add it");
        }
        resolved
    }
}

/// Checks that a template has exactly the placeholders that its action needs. A wrong template
/// would make a correct system look faulty.
fn check_parameters(action: Action, text: &str) -> Result<&str, Problem> {
    let needed: &[Parameter] = match action {
        Action::Read | Action::Dequeue | Action::Drain | Action::Generate | Action::Delete => &[],
        Action::Write | Action::Create | Action::Append | Action::Add | Action::Enqueue => &[Parameter::Value],
        Action::Cas => &[Parameter::Value, Parameter::Expected],
        Action::Open => &[Parameter::To, Parameter::Amount],
        Action::Transfer => &[Parameter::From, Parameter::To, Parameter::Amount],
    };
    for parameter in Parameter::ALL.iter().filter(|parameter| **parameter != Parameter::Key) {
        let placeholder = format!("{{{}}}", parameter.name());
        match (needed.contains(parameter), text.contains(&placeholder)) {
            // `add` may omit `{value}`, as with `INCR`.
            (true, false) if action != Action::Add => {
                return Err(Problem::new(format!("`{placeholder}` is missing"), "add it"));
            }
            (false, true) => return Err(Problem::new(format!("`{action}` has no `{placeholder}`"), "take it out")),
            _ => {}
        }
    }
    Ok(text)
}
