//! Brings an application to where one more write fits, and compares whole visits there.
//!
//! A value of a number is a limit if, in turn, the first visit succeeds and the second is refused at a step that
//! it passes with plenty. That control makes the change safe to judge. The two then go through the steps in
//! step. Where the second is refused, they can race. If both get what a lone visitor gets, that is a violation.

use std::collections::BTreeSet;

use crate::engine::abort::ApiResult;
use crate::engine::judging::answers::ApiResponse;
use crate::engine::judging::view::{View, ViewKind};
use crate::engine::text::excerpt;

/// Each value costs two visits.
const MAX_VALUES: usize = 7;
/// So many times the lowest value is plenty.
const PLENTY: i64 = 10;

/// Two users who go through the same steps. Each call begins in the first state.
pub(crate) trait Visitors {
    /// Sets the number, and sends the steps. It may end once the first user is refused.
    async fn visit(&mut self, value: i64, pace: Pace) -> ApiResult<[Visit; 2]>;
}

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Pace {
    /// A1 A2 B1 B2.
    InTurn,
    /// A1 B1 A2 B2.
    InStep,
}

/// The writes of one user.
pub(crate) type Visit = Vec<VisitedStep>;

#[derive(Clone, Default)]
pub(crate) struct VisitedStep {
    pub index: usize,
    pub is_accepted: bool,
    pub response: ApiResponse,
    /// What its answer says, and with their views the values that it has stored.
    pub facts: BTreeSet<(Option<View>, String)>,
    /// The columns that it has written.
    pub columns: BTreeSet<(View, String)>,
}

/// A value at which one more visit fits.
pub(crate) struct Limit {
    pub value: i64,
    /// Where the second visit is refused in turn.
    pub refusal: VisitedStep,
    pub first_visit: Visit,
    with_plenty: [Visit; 2],
}

#[derive(Debug, PartialEq)]
pub(crate) enum InStep {
    /// The second is refused at this step, so the two can race there.
    Refused(usize),
    /// Both have got a lone visitor's answers and rows.
    BothServed,
    /// Neither, as when the second has got a place on a waiting list. With the index of a step, and what differs.
    Otherwise(usize, String),
}

/// Finds the limits of one number.
pub(crate) struct LimitSearch<V> {
    pub visitors: V,
    usual: i64,
    lowest: i64,
    with_plenty: Option<[Visit; 2]>,
}

enum Fit {
    TooLow,
    One(Box<Limit>),
    TooHigh,
}

impl<V: Visitors> LimitSearch<V> {
    pub fn new(visitors: V, lowest: i64, usual: i64) -> LimitSearch<V> {
        LimitSearch { visitors, usual, lowest, with_plenty: None }
    }

    /// Doubles the value while it is too low, and then halves the interval.
    pub async fn find(&mut self) -> ApiResult<Option<Limit>> {
        let mut open = self.lowest..=self.usual;
        let mut value = self.lowest;
        for _ in 0..MAX_VALUES {
            open = match self.try_value(value).await? {
                Fit::One(limit) => return Ok(Some(*limit)),
                Fit::TooLow => value.saturating_add(1)..=*open.end(),
                Fit::TooHigh => *open.start()..=value - 1,
            };
            if open.is_empty() {
                break;
            }
            value = open.start().saturating_mul(2).min(open.start().midpoint(*open.end()));
        }
        Ok(None)
    }

    /// `None` if this value is no limit.
    pub async fn control(&mut self, value: i64) -> ApiResult<Option<Limit>> {
        Ok(if let Fit::One(limit) = self.try_value(value).await? { Some(*limit) } else { None })
    }

    async fn try_value(&mut self, value: i64) -> ApiResult<Fit> {
        let [first_visit, second] = self.visitors.visit(value, Pace::InTurn).await?;
        if refusals(&first_visit).next().is_some() {
            return Ok(Fit::TooLow);
        }
        if refusals(&second).next().is_none() {
            return Ok(Fit::TooHigh);
        }
        let with_plenty = self.visit_with_plenty().await?;
        let refusal = refusals(&second).find(|step| is_accepted(&with_plenty[1], step.index)).cloned();
        Ok(match refusal {
            Some(refusal) if !refusal.response.is_inconclusive() => {
                Fit::One(Limit { value, refusal, first_visit, with_plenty }.into())
            }
            _ => Fit::TooHigh,
        })
    }

    async fn visit_with_plenty(&mut self) -> ApiResult<[Visit; 2]> {
        if let Some(known) = &self.with_plenty {
            return Ok(known.clone());
        }
        let visits = self.visitors.visit(self.usual.max(self.lowest.saturating_mul(PLENTY)), Pace::InTurn).await?;
        Ok(self.with_plenty.insert(visits).clone())
    }
}

impl Limit {
    /// Takes the two visits in step.
    pub fn judge(&self, [first, second]: &[Visit; 2]) -> InStep {
        let refusal = refusals(second).find(|step| is_accepted(&self.with_plenty[1], step.index));
        if let Some(step) = refusal.filter(|step| is_accepted(first, step.index)) {
            return InStep::Refused(step.index);
        }
        let begin = refusal.map_or(self.refusal.index, |step| step.index);
        for usual in self.with_plenty[1].iter().filter(|step| step.is_accepted && step.index >= begin) {
            if let Some(difference) = [first, second].iter().find_map(|visit| self.difference(visit, usual.index)) {
                return InStep::Otherwise(usual.index, difference);
            }
        }
        InStep::BothServed
    }

    /// `None` if a step has all that the three lone visits have in common, and writes nothing new.
    fn difference(&self, visit: &Visit, index: usize) -> Option<String> {
        let Some(step) = step_of(visit, index).filter(|step| step.is_accepted) else {
            return Some("is refused".into());
        };
        let lone =
            Vec::from_iter(self.with_plenty.iter().chain([&self.first_visit]).filter_map(|it| step_of(it, index)));
        let mut common = lone[0].facts.iter().filter(|fact| lone.iter().all(|it| it.facts.contains(*fact)));
        // A shop that sells what it lacks may have nothing to allocate.
        let is_left_out = |view: &View| step.columns.iter().all(|column| column.0 != *view);
        let is_missing =
            |fact: &&(Option<View>, String)| !step.facts.contains(fact) && !fact.0.as_ref().is_some_and(is_left_out);
        if let Some((_, fact)) = common.find(is_missing) {
            return Some(format!("lacks `{}`", excerpt(fact)));
        }
        let usual = BTreeSet::from_iter(lone.iter().flat_map(|it| &it.columns));
        // A worker of the other visit may just now mark the product as sold out, in an index.
        let is_elsewhere =
            |view: &View| view.kind == ViewKind::Changed && usual.iter().all(|it| it.0.subject != view.subject);
        let (view, column) = step.columns.iter().find(|column| !usual.contains(column) && !is_elsewhere(&column.0))?;
        Some(format!("also has `{view}: {column}`"))
    }
}

fn refusals(visit: &Visit) -> impl Iterator<Item = &VisitedStep> {
    visit.iter().filter(|step| !step.is_accepted)
}

fn step_of(visit: &Visit, index: usize) -> Option<&VisitedStep> {
    visit.iter().find(|step| step.index == index)
}

fn is_accepted(visit: &Visit, index: usize) -> bool {
    step_of(visit, index).is_some_and(|step| step.is_accepted)
}
