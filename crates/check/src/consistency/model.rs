//! The registry of register models, and [`check`], which checks a history against one of them.

use crate::report::Report;
use crate::report::initial::{InitialSetting, suggest_initial};
use history::verdicts::{Options, Verdict};
use history::{Function, History, Outcome};

/// A consistency model of registers.
pub struct Model {
    /// The name in plans, on the command line and in reports.
    pub name: &'static str,
    /// The model's guarantee, in one sentence.
    pub summary: &'static str,
    pub(crate) decide: fn(&History, &Options) -> Report,
}

/// Every model that assize decides.
pub const MODELS: &[&Model] = &[
    &LINEARIZABLE,
    &crate::consistency::SEQUENTIAL,
    &crate::consistency::CAUSAL_CONVERGENCE,
    &crate::consistency::CAUSAL_MEMORY,
    &crate::consistency::CAUSAL,
    &crate::consistency::PRAM,
    &crate::consistency::READ_YOUR_WRITES,
    &crate::consistency::MONOTONIC_READS,
    &crate::consistency::MONOTONIC_WRITES,
    &crate::consistency::WRITES_FOLLOW_READS,
    &crate::consistency::TWO_ATOMICITY,
    &crate::consistency::BOUNDED_STALENESS,
    &crate::consistency::CONVERGENCE,
];

/// The names of [`MODELS`], in the same order.
pub const NAMES: &[&str] = &{
    let mut names = [""; MODELS.len()];
    let mut i = 0;
    while i < names.len() {
        names[i] = MODELS[i].name;
        i += 1;
    }
    names
};

/// Linearizability (Herlihy & Wing, 1990) of key-value registers with compare-and-set.
pub const LINEARIZABLE: Model = Model {
    name: "linearizable",
    summary: "every operation takes effect at one instant between its invocation and its completion",
    decide: crate::register::linearizable,
};

impl Model {
    /// The model of this name.
    pub fn find(name: &str) -> Option<&'static Model> {
        MODELS.iter().copied().find(|model| model.name == name)
    }
}

/// Checks `history` against `model`. A checker that panics gives `unknown`.
///
/// Without real time ([`History::has_real_time`]), a model that depends on it is never `valid`; but
/// a violation of sequential consistency also violates linearizability.
pub fn check(history: &History, model: &Model, options: &Options) -> Report {
    if let Some(function) = non_register_function(history) {
        let reason = format!("`{}` is not a register function; check it with another workload", function.name());
        return Report::new(model.name, Verdict::unknown(reason), history.len());
    }
    if history.has_real_time() || !REAL_TIME_MODELS.contains(&model.name) {
        return check_with_initial(history, model, options);
    }
    let sequential = if model.name == LINEARIZABLE.name { Some(&crate::consistency::SEQUENTIAL) } else { None };
    match sequential.map(|weaker| check_with_initial(history, weaker, options)) {
        Some(report) if report.verdict == Verdict::Invalid => Report { model: model.name, ..report },
        _ => {
            let reason = "the history records no times, only the order of each process; choose `sequential`, `causal` or another model that \
                          needs no more";
            Report::new(model.name, Verdict::unknown(reason), history.len())
        }
    }
}

/// A function in the history that is not a register function, if any.
fn non_register_function(history: &History) -> Option<Function> {
    // Register functions have the lowest discriminants, and a maximum over bytes vectorises.
    let max_discriminant = history.operations.function.iter().map(|function| *function as u8).max()?;
    let max_function = Function::ALL.iter().copied().find(|function| *function as u8 == max_discriminant);
    max_function.filter(|function| !Function::OF_REGISTERS.contains(function))
}

/// The models that depend on real time.
const REAL_TIME_MODELS: [&str; 4] = ["linearizable", "2-atomicity", "bounded-staleness", "eventual-convergence"];

/// Checks with the configured initial value. Without one, the report may suggest setting it.
fn check_with_initial(history: &History, model: &Model, options: &Options) -> Report {
    if let Some(initial) = &options.initial {
        let mut report = decide(&history.with_initial_value(initial), model, options);
        for anomaly in &mut report.anomalies {
            anomaly.operations = anomaly.indices.iter().map(|at| history.operations.get(*at as usize)).collect();
        }
        return report.with_excerpts();
    }
    let mut report = decide(history, model, options);
    suggest_initial(&mut report, history, if options.own_run { InitialSetting::Plan } else { InitialSetting::Option });
    report.with_excerpts()
}

/// Runs the model's checker, and converts a panic into `unknown`.
fn decide(history: &History, model: &Model, options: &Options) -> Report {
    let decide = std::panic::AssertUnwindSafe(|| (model.decide)(history, options));
    let mut report = std::panic::catch_unwind(decide).unwrap_or_else(|panic| {
        let message = panic.downcast_ref::<String>().map(String::as_str).or(panic.downcast_ref::<&str>().copied());
        let message = message.unwrap_or("a panic without a message");
        Report::new(model.name, Verdict::bug(format!("the checker failed: {message}")), history.len())
    });
    if options.own_run {
        report.verdict = report.verdict.merge(coverage_verdict(history));
    }
    report.unless_stopped(&options.limit)
}

/// `unknown` if the history is empty, or a function was invoked but never `ok`.
fn coverage_verdict(history: &History) -> Verdict {
    let mut invoked = [false; 256];
    let mut succeeded = [false; 256];
    let columns = &history.operations;
    for (function, outcome) in columns.function.iter().zip(&columns.outcome) {
        invoked[*function as usize] = true;
        succeeded[*function as usize] |= *outcome == Outcome::Ok;
    }
    if history.is_empty() {
        return Verdict::unknown("there are no operations to check");
    }
    let never_ok: Vec<&str> =
        Function::ALL.iter().filter(|f| invoked[**f as usize] && !succeeded[**f as usize]).map(|f| f.name()).collect();
    if never_ok.is_empty() {
        Verdict::Valid
    } else {
        Verdict::unknown(format!("no {} was ever ok", never_ok.join(" and no ")))
    }
}
