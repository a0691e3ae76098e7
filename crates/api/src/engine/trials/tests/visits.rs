//! Limits and whole visits in memory. The handlers of an application are the steps of one visit.

use base::{Rng, Seed};

use super::application::Statement::*;
use super::application::{Application, Statement, World};
use super::{NOTES, ORDERS, complete, number_of_applications};
use crate::engine::abort::ApiResult;
use crate::engine::judging::answers::ApiResponse;
use crate::engine::trials::limits::{InStep, LimitSearch, Pace, Visit, VisitedStep, Visitors};

const USUAL_STOCK: i64 = 20;

struct Shop {
    steps: Vec<Vec<Statement>>,
    /// Whether an order that finds no stock is put on a waiting list.
    has_waiting_list: bool,
}

impl Shop {
    /// Takes the user and the step of each request. Returns whether each has succeeded, and the stock after it.
    fn run(&self, stock: i64, requests: &[(usize, usize)]) -> Vec<(bool, i64)> {
        let handlers = self.steps.iter().map(|step| [step, &[Commit][..]].concat()).collect();
        let application = Application { stock, handlers, ..Application::default() };
        let mut world = World::new(&application, 0);
        let send = |&(_, step): &(usize, usize)| {
            let number = world.begin(step);
            while world.next_statement(number).is_some() {
                world.step(number);
            }
            (world.requests[number].status == Some(200), world.state.stock)
        };
        requests.iter().map(send).collect()
    }

    fn requests(&self, pace: Pace) -> Vec<(usize, usize)> {
        let mut all = Vec::from_iter((0..2).flat_map(|user| (0..self.steps.len()).map(move |step| (user, step))));
        if pace == Pace::InStep {
            all.sort_by_key(|(_, step)| *step);
        }
        all
    }

    /// The steps at which a user is refused, by the definition.
    fn refusals(&self, stock: i64, pace: Pace, user: usize) -> Vec<usize> {
        let requests = self.requests(pace);
        let outcomes = requests.iter().zip(self.run(stock, &requests));
        outcomes.filter(|(request, (works, _))| request.0 == user && !works).map(|(request, _)| request.1).collect()
    }

    /// The first step at which the second user is refused for lack of stock.
    fn shortage(&self, stock: i64, pace: Pace) -> Option<usize> {
        let with_plenty = self.refusals(USUAL_STOCK, Pace::InTurn, 1);
        self.refusals(stock, pace, 1).into_iter().find(|step| !with_plenty.contains(step))
    }

    fn is_limit(&self, stock: i64) -> bool {
        self.refusals(stock, Pace::InTurn, 0).is_empty() && self.shortage(stock, Pace::InTurn).is_some()
    }
}

impl Visitors for &Shop {
    async fn visit(&mut self, value: i64, pace: Pace) -> ApiResult<[Visit; 2]> {
        let requests = self.requests(pace);
        let mut visits: [Visit; 2] = Default::default();
        for (&(user, index), (is_accepted, stock)) in requests.iter().zip(self.run(value, &requests)) {
            let response = ApiResponse::from_parts(if is_accepted { 200 } else { 409 }, String::new(), String::new());
            let state = if self.has_waiting_list && stock < 0 { "waiting" } else { "paid" };
            let mut step = VisitedStep { index, is_accepted, response, ..VisitedStep::default() };
            step.facts.extend([(None, format!("state = {state}")), (None, format!("stock = {stock}"))]);
            if stock >= 0 {
                step.facts.insert((Some("new allocations".into()), "amount = 1".into()));
                step.columns.insert(("new allocations".into(), "amount".into()));
            }
            visits[user].push(step);
        }
        Ok(visits)
    }
}

/// The limit, and what the visits in step show there.
fn search(shop: &Shop) -> Option<(i64, InStep)> {
    let mut search = LimitSearch::new(shop, 1, USUAL_STOCK);
    let limit = complete(search.find())?;
    Some((limit.value, limit.judge(&complete(search.visitors.visit(limit.value, Pace::InStep)))))
}

fn draw_shop(rng: &mut Rng) -> Shop {
    let statements = [CheckStock, CheckStock, CheckStock, Decrement, Decrement, Insert(ORDERS)];
    let mut step = |_| Vec::from_iter((0..rng.within(1..=2)).map(|_| *rng.pick(&statements)));
    let mut steps = Vec::from_iter((0..3).map(&mut step));
    if rng.chance(0.2) {
        steps.insert(rng.within(0..=3) as usize, vec![CheckEmpty(NOTES), Insert(NOTES)]);
    }
    Shop { steps, has_waiting_list: false }
}

#[test]
fn limits_and_visits_agree_with_brute_force() {
    let mut counts = [0; 3];
    for seed in 0..number_of_applications() {
        let shop = draw_shop(&mut Seed(seed).rng());
        let Some((stock, in_step)) = search(&shop) else {
            assert!(!(1..=USUAL_STOCK).any(|stock| shop.is_limit(stock)), "{:?}", shop.steps);
            counts[0] += 1;
            continue;
        };
        assert!(shop.is_limit(stock), "{stock} in {:?}", shop.steps);
        let of_first = shop.refusals(stock, Pace::InStep, 0);
        let is_right = match shop.shortage(stock, Pace::InStep) {
            Some(step) if !of_first.contains(&step) => in_step == InStep::Refused(step),
            None if of_first.is_empty() => in_step == InStep::BothServed,
            _ => matches!(in_step, InStep::Otherwise(..)),
        };
        assert!(is_right, "{in_step:?} with {stock} in {:?}", shop.steps);
        counts[1 + usize::from(in_step == InStep::BothServed)] += 1;
    }
    assert!(counts.iter().all(|count| *count > 20), "{counts:?}");
}

#[test]
fn only_a_check_that_comes_a_step_too_early_fails_in_step() {
    let rows: [(&str, &[&[Statement]], bool, _); 6] = [
        (
            "the checkout checks, and the payment takes",
            &[&[CheckStock], &[Decrement]],
            false,
            Some((1, InStep::BothServed)),
        ),
        ("the payment checks again", &[&[CheckStock], &[CheckStock, Decrement]], false, Some((1, InStep::Refused(1)))),
        (
            "the second order waits",
            &[&[CheckStock], &[Decrement]],
            true,
            Some((1, InStep::Otherwise(1, "lacks `state = paid`".into()))),
        ),
        ("backorders are allowed", &[&[Insert(ORDERS)], &[Decrement]], false, None),
        ("only one note, whatever the stock", &[&[CheckEmpty(NOTES)], &[Insert(NOTES), Decrement]], false, None),
        (
            "the first visit needs two",
            &[&[Decrement], &[CheckStock]],
            false,
            Some((2, InStep::Otherwise(1, "is refused".into()))),
        ),
    ];
    for (name, steps, has_waiting_list, expected) in rows {
        let shop = Shop { steps: steps.iter().map(|step| step.to_vec()).collect(), has_waiting_list };
        assert_eq!(search(&shop), expected, "{name}");
    }
}
