//! Pairwise coverage of a matrix: the result of each pair, and the best case to run next.

use std::collections::BTreeMap;

use crate::suite::file::Suite;
use crate::suite::matrix::{Matrix, Pair, pairs};
use crate::suite::record::{CaseRecord, CaseStatus, command_line};

/// The coverage of one matrix.
#[derive(Debug)]
pub struct Coverage<'a> {
    suite: &'a Suite,
    pub(crate) matrix: &'a Matrix,
    /// The results of the cases that have each pair, the worst first. Excluded pairs are absent.
    pub(crate) pairs: BTreeMap<Pair, Vec<CaseRecord>>,
    /// How many combinations were tried.
    pub(crate) tried: usize,
    /// The id of the combination with most untried pairs, and how many it has.
    pub(crate) best_next: Option<(String, usize)>,
}

impl<'a> Coverage<'a> {
    /// The last result of each id wins. A case that could not run counts as untried.
    pub(crate) fn new(suite: &'a Suite, matrix: &'a Matrix, results: &[&CaseRecord]) -> Coverage<'a> {
        let with_result = results.iter().filter(|case| case.status.has_result());
        let latest: BTreeMap<&str, &CaseRecord> = with_result.map(|case| (case.id.as_str(), *case)).collect();
        let mut by_case: BTreeMap<String, Vec<&CaseRecord>> = BTreeMap::new();
        for case in latest.into_values().filter(|case| case.verdict.is_some() || case.status == CaseStatus::Failed) {
            let without_repetition: Vec<&str> = case.id.split('/').take(1 + matrix.axes.len()).collect();
            by_case.entry(without_repetition.join("/")).or_default().push(case);
        }
        let mut cells: BTreeMap<Pair, Vec<CaseRecord>> =
            matrix.possible_pairs().into_iter().map(|pair| (pair, Vec::new())).collect();
        let mut tried = 0;
        for combination in &matrix.combinations {
            let Some(cases) = by_case.get(&matrix.case_id(combination)) else { continue };
            tried += 1;
            pairs(combination).for_each(|pair| cells.entry(pair).or_default().extend(cases.iter().copied().cloned()));
        }
        let rank = |case: &CaseRecord| (case.status != CaseStatus::Failed, case.status != CaseStatus::Error);
        cells.values_mut().for_each(|cases| cases.sort_by_key(rank));
        let gain = |combination: &[usize]| pairs(combination).filter(|pair| cells[pair].is_empty()).count();
        let best = matrix.combinations.iter().rev().map(|it| (it, gain(it))).max_by_key(|(_, gain)| *gain);
        let best_next =
            best.filter(|(_, gain)| *gain > 0).map(|(combination, gain)| (matrix.case_id(combination), gain));
        Coverage { suite, matrix, pairs: cells, tried, best_next }
    }

    /// Counts the pairs whose worst status is `worst`; `None` counts untried pairs.
    pub(crate) fn count(&self, worst: Option<CaseStatus>) -> usize {
        self.pairs.values().filter(|cases| cases.first().map(|case| case.status) == worst).count()
    }

    /// One line: `matrix: 40 of 47 pairs tried (38 passed, 2 failed), in 14 of 60 combinations`.
    pub fn summary(&self) -> String {
        let undecided = self.count(Some(CaseStatus::Error));
        format!(
            "{}: {} of {} {} tried ({} passed, {} failed{}), in {} of {} combinations",
            self.matrix.id,
            self.pairs.len() - self.count(None),
            self.pairs.len(),
            if self.matrix.axes.len() == 1 { "values" } else { "pairs" },
            self.count(Some(CaseStatus::Passed)),
            self.count(Some(CaseStatus::Failed)),
            if undecided > 0 { format!(", {undecided} undecided") } else { String::new() },
            self.tried,
            self.matrix.combinations.len(),
        )
    }

    /// The command that runs the case with most untried pairs, and how many it has.
    pub fn next_command(&self) -> Option<(String, usize)> {
        let (id, gain) = self.best_next.clone()?;
        Some((command_line(&["suite".into(), self.suite.file.display().to_string(), "--exact".into(), id]), gain))
    }
}
