//! `assize capacity --har`: learns from replays how new users can make a recorded visit.

use std::time::Duration;

use base::units::show_duration;
use experiments::capacity::VisitLoad;
use experiments::{PlanText, RunSeries};
use import::{RecordedVisit, StepFailure, VisitChanges, VisitRefusal};
use report::{Micros, RunResults};
use terminal::exit::{CliError, CliResult, Exit};
use terminal::output::printable;

use super::CapacityRequest;
use super::visit_plan::VisitPlan;
use crate::arguments::Setting;
use crate::explore::har::full_path;

/// The replays end by their number.
const MAX_TIME_OF_REPLAYS: &str = "2h";

pub(super) const ADD_DATA: &str = "The visits have probably used up some data, such as the stock or the uses of a \
    coupon. Add more to the seed data, or with `--set 'fixture.setup=[\"COMMAND\"]'`, and for Compose also \
    `--set fixture.service=NAME`.";
const FIX_REPLAY: &str = "A recording must begin with the same fresh data. To correct a step by hand, make a plan with \
    `assize import`.";

/// A visit that works again and again.
pub(super) struct RecordedLoad {
    pub visit: VisitLoad,
    plan: VisitPlan,
    workload: String,
}

impl RecordedLoad {
    pub fn learn(target: &str, har: &str, request: &CapacityRequest<'_>) -> CliResult<RecordedLoad> {
        VisitPlan::refuse_url(target)?;
        let visit = explore::recorded_visit(&full_path(har)?).map_err(|why| Exit::BadData.error(why))?;
        let plan = VisitPlan::new(target, har, &visit, request.options)?;
        visit.omissions().iter().for_each(|note| eprintln!("warning: the visits leave out {}", note.message));
        let options = request.options;
        let series = RunSeries::new(options.seed.unwrap_or(1), &options.runs, request.stop);
        let mut replayer =
            Replayer { visit: &visit, plan: &plan, series, rounds: 0, fastest: Vec::new(), folder: String::new() };
        let changes =
            visit.learn(&mut |visits| replayer.replay(visits))?.map_err(|refusal| replayer.explain(&refusal))?;

        let service = Duration::from_secs_f64(replayer.fastest.iter().filter(|it| it.is_finite()).sum::<f64>() / 1e6);
        let fresh = match visit.fresh_fields(&changes).join("`, `") {
            fields if fields.is_empty() => "no value needs to be fresh".into(),
            fields => format!("fresh in each visit: `{fields}`"),
        };
        let [busy, idle] =
            [service, visit.pauses()].map(|it| if it.is_zero() { "none".into() } else { show_duration(it) });
        request.print_line(&format!(
            "requests of a visit: {}; time alone: {busy}; pauses: {idle}; {fresh}",
            visit.requests()
        ));
        let workload = visit.workload(&changes).workload;
        Ok(RecordedLoad {
            visit: VisitLoad::new(visit.requests(), visit.pauses(), service, request.each),
            plan,
            workload,
        })
    }

    /// The plan with this rate, or with the first one of the search.
    pub fn plan(&self, rate: Option<f64>) -> CliResult<PlanText> {
        self.plan.for_search(&self.workload, &self.settings(rate.unwrap_or(self.visit.first_rate())))
    }

    /// Writes the plan with this rate, and returns the name of its file.
    pub fn save(self, rate: f64) -> CliResult<String> {
        let set = self.settings(rate);
        self.plan.save(&self.workload, &set)
    }

    fn settings(&self, rate: f64) -> Vec<Setting> {
        // The users suffice for a higher rate too.
        let mut set = Vec::from(self.visit.settings(2.0 * rate));
        set.push(("load.rate".into(), format!("{rate}/s")));
        set.push(("phases.load".into(), format!("{}s", self.visit.confirmation().as_secs().max(1))));
        set
    }
}

struct Replayer<'a> {
    visit: &'a RecordedVisit,
    plan: &'a VisitPlan,
    series: RunSeries<'a>,
    rounds: u64,
    /// The shortest time of each step, in microseconds.
    fastest: Vec<f64>,
    /// Of the last run.
    folder: String,
}

impl Replayer<'_> {
    fn replay(&mut self, visits: &[VisitChanges]) -> CliResult<Vec<Option<StepFailure>>> {
        eprintln!("replaying the recording {} times, to learn what each visit needs anew", visits.len());
        let load = format!(r#"{{ profile = "closed", processes = 1, iterations = {} }}"#, visits.len());
        let set =
            [("load", &*load), ("phases.load", MAX_TIME_OF_REPLAYS), ("phases.warmup", "0s"), ("objectives", "{}")];
        let plan = self.plan.with(&self.visit.replays(visits).workload)?.with(set);
        let results = self.series.run(&plan, self.rounds)?;
        crate::run::show_node_exit(&results);
        self.rounds += 1;
        self.folder.clone_from(&results.info.folder);
        self.fastest.resize(self.visit.requests(), f64::INFINITY);
        Ok(visits.iter().enumerate().map(|(replay, visit)| self.first_failure(&results, replay, visit)).collect())
    }

    fn first_failure(&mut self, results: &RunResults, replay: usize, visit: &VisitChanges) -> Option<StepFailure> {
        for index in (0..self.visit.requests()).filter(|index| visit.has_step(*index)) {
            let name = self.visit.step_in_replay(replay, index);
            let step = results.breakdown.steps.iter().find(|step| step.name.ends_with(&name));
            let Some(step) = step.filter(|step| step.operations.ok > 0) else {
                let message = results.breakdown.error_messages.iter().find(|error| error.kind.contains(&name));
                let how =
                    if step.is_some() { "has failed" } else { "lacks a value that an earlier answer should have" };
                return Some(StepFailure::new(index, message.map_or(format!("`{name}` {how}"), |it| it.kind.clone())));
            };
            let micros = step.latency_us.max.and_then(Micros::finite).unwrap_or(f64::INFINITY);
            self.fastest[index] = self.fastest[index].min(micros);
        }
        None
    }

    fn explain(&self, refusal: &VisitRefusal) -> CliError {
        let (what, reason, help) = match refusal {
            VisitRefusal::WorksOnce(reason) => ("the visit works only once", reason, ADD_DATA),
            VisitRefusal::DoesNotReplay(reason) => ("the recording does not replay", reason, FIX_REPLAY),
        };
        Exit::Unknown.error(format!("{what}: {}\n{help}\nThe run is {}", printable(reason), self.folder))
    }
}
