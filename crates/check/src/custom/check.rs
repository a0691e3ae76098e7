//! The whole check: the model on each key, the rules, and the evidence that `valid` needs.

use history::verdicts::Options;

use crate::custom::evidence;
use crate::custom::ignored_keys::IgnoredKeys;
use crate::custom::model_check::ModelCheck;
use crate::custom::named_history::NamedHistory;
use crate::custom::protocol::{Description, FaultInterval, ModelError, ModelProgram};
use crate::custom::rules::{BrokenRule, RuleInput};
use crate::custom::verdict::CustomVerdict;

/// What is known beside the history.
#[derive(Clone, Debug, Default)]
pub struct CheckScope {
    /// The faults that have taken effect; `None` if they are not known.
    pub faults: Option<Vec<FaultInterval>>,
    /// Whether final reads are missing, so that rules about the end cannot be decided.
    pub lacks_end: bool,
    /// The budget of the search. With `own_run`, each declared operation must have been tested.
    pub options: Options,
}

/// Checks a history with the model and the rules of a program.
pub fn check(history: &NamedHistory, program: &mut dyn ModelProgram, scope: &CheckScope) -> CustomVerdict {
    let description = match Description::fetch(program) {
        Ok(description) => description,
        Err(mistake) => return CustomVerdict::from_mistake(mistake.within("the model does not start")),
    };
    let mut checker = CustomChecker {
        history,
        description: &description,
        program,
        scope,
        ignored_keys: IgnoredKeys::new(history, &description),
        verdict: CustomVerdict::default(),
    };
    if !history.has_real_time {
        checker.verdict.undecided.push("the history records no times, so it does not show what overlapped".into());
        return checker.verdict;
    }
    if let Err(mistake) = checker.check_model() {
        // What such a model has found before is in doubt too.
        checker.verdict = CustomVerdict::from_mistake(mistake);
    }
    checker.check_rules();
    checker.verdict.undecided.extend(evidence::missing_answers(history, &description, scope));
    if let Some(reason) = scope.options.limit.exceeded()
        && !checker.verdict.undecided.iter().any(|undecided| undecided == reason)
    {
        checker.verdict.undecided.push(reason.into());
    }
    checker.verdict.unchecked = scope.faults.as_deref().and_then(|it| evidence::unchecked_outcomes(history, it));
    checker.verdict
}

/// Whether a rule that must hold in the end does not hold yet.
pub fn misses_eventual_rules(history: &NamedHistory, program: &mut dyn ModelProgram, scope: &CheckScope) -> bool {
    let description = Description::fetch(program).unwrap_or_default();
    let input = RuleInput::new(history, &description, scope.faults.as_deref());
    description.rules.iter().any(|rule| rule.eventually && matches!(input.apply(&rule.name, program), Ok(Some(_))))
}

struct CustomChecker<'a> {
    history: &'a NamedHistory,
    description: &'a Description,
    program: &'a mut dyn ModelProgram,
    scope: &'a CheckScope,
    ignored_keys: IgnoredKeys<'a>,
    verdict: CustomVerdict,
}

impl CustomChecker<'_> {
    fn check_model(&mut self) -> Result<(), ModelError> {
        let check = ModelCheck::new(self.history, self.description, &self.scope.options);
        let mut findings = check.run(self.program, &[])?;
        self.verdict.keyless = self.ignored_keys.excuse_model(&mut findings, &check, self.program)?;
        self.verdict.violations = findings.violations;
        self.verdict.undecided.extend(findings.undecided);
        Ok(())
    }

    fn check_rules(&mut self) {
        let history = self.history;
        let description = self.description;
        let scope = self.scope;
        let input = std::cell::LazyCell::new(|| RuleInput::new(history, description, scope.faults.as_deref()));
        for rule in description.rules.iter().take_while(|_| scope.options.limit.exceeded().is_none()) {
            if rule.eventually && scope.lacks_end {
                self.verdict.undecided.push(format!("the rule `{}` needs all final reads", rule.name));
                continue;
            }
            match input.apply(&rule.name, self.program) {
                Ok(None) => {}
                Ok(Some(broken)) => self.add_broken_rule(broken),
                Err(mistake) => self.verdict.mistake = self.verdict.mistake.take().or(Some(mistake)),
            }
        }
    }

    fn add_broken_rule(&mut self, BrokenRule { violation, uses_keys }: BrokenRule) {
        let keyless = if uses_keys { self.ignored_keys.excuse_rule(&violation) } else { Vec::new() };
        if keyless.is_empty() {
            self.verdict.violations.push(violation);
        } else if self.verdict.keyless.is_empty() {
            self.verdict.keyless = keyless;
        }
    }
}
