//! The results of the benchmark, in Markdown.

use super::bugs::KnownBug;
use super::search::SearchCost;

/// The searches of both binaries for one bug, by seed.
pub struct BugCosts<'a> {
    pub bug: &'a KnownBug,
    pub old: Vec<SearchCost>,
    pub new: Vec<SearchCost>,
}

const HEADER: &str = "\
| bug | CPU-seconds, old | new | ratio | runs a CPU-minute, old | new | found, old | new |
| --- | ---: | ---: | ---: | ---: | ---: | ---: | ---: |
";

/// The searches of one binary.
pub fn render_seeds<'a>(all: impl Iterator<Item = (&'a KnownBug, Vec<SearchCost>)>) -> String {
    let seconds = |cost: &SearchCost| if cost.has_found { format!("{:.0}", cost.cpu_seconds) } else { "missed".into() };
    let mut text = String::from("| bug | CPU-seconds, by seed | runs a CPU-minute |\n| --- | ---: | ---: |\n");
    for (bug, costs) in all {
        let by_seed = Vec::from_iter(costs.iter().map(seconds)).join(", ");
        text += &format!("| `{}` | {by_seed} | {:.0} |\n", bug.name, runs_per_minute(&costs));
    }
    text
}

pub fn render_comparison(all: &[BugCosts<'_>]) -> String {
    let mut text = HEADER.to_string();
    text.extend(all.iter().map(BugCosts::row));
    text += "\nTimes are medians. A search that misses its bug counts with its whole time.\n";
    for (group, is_mistake) in [("the mistakes of `checkout`", true), ("the other bugs", false)] {
        let members = Vec::from_iter(all.iter().filter(|costs| costs.bug.is_mistake == is_mistake));
        if !members.is_empty() {
            let time = geometric_mean(members.iter().map(|costs| costs.ratio(median_seconds)));
            let runs = geometric_mean(members.iter().map(|costs| costs.ratio(runs_per_minute)));
            text += &format!("Geometric means for {group}: {time:.2} of the CPU time, {runs:.1} times the runs.\n");
        }
    }
    text
}

impl BugCosts<'_> {
    fn ratio(&self, figure: fn(&[SearchCost]) -> f64) -> f64 {
        figure(&self.new) / figure(&self.old)
    }

    fn row(&self) -> String {
        let found = |costs: &[SearchCost]| costs.iter().filter(|cost| cost.has_found).count();
        format!(
            "| `{}` | {:.1} | {:.1} | {:.2} | {:.0} | {:.0} | {} | {} |\n",
            self.bug.name,
            median_seconds(&self.old),
            median_seconds(&self.new),
            self.ratio(median_seconds),
            runs_per_minute(&self.old),
            runs_per_minute(&self.new),
            found(&self.old),
            found(&self.new),
        )
    }
}

fn median_seconds(costs: &[SearchCost]) -> f64 {
    let mut seconds = Vec::from_iter(costs.iter().map(|cost| cost.cpu_seconds));
    seconds.sort_by(f64::total_cmp);
    seconds[seconds.len() / 2]
}

fn runs_per_minute(costs: &[SearchCost]) -> f64 {
    let runs: u64 = costs.iter().map(|cost| cost.runs).sum();
    let seconds: f64 = costs.iter().map(|cost| cost.cpu_seconds).sum();
    60.0 * runs as f64 / seconds
}

fn geometric_mean(ratios: impl ExactSizeIterator<Item = f64>) -> f64 {
    let count = ratios.len() as f64;
    (ratios.map(f64::ln).sum::<f64>() / count).exp()
}
