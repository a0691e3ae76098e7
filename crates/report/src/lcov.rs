//! Line coverage: reads lcov's and Go's formats, adds up several runs, and writes lcov.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use crate::MetricTable;

/// How often each instrumented line of each source file ran.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LineCoverage {
    files: BTreeMap<String, BTreeMap<u32, u64>>,
}

impl LineCoverage {
    /// Its file in the folder of a run or a suite.
    pub const FILE: &str = "coverage.lcov";

    /// Adds the lines of an lcov tracefile. Functions and branches are left out.
    pub fn add_lcov(&mut self, text: &str) {
        let mut file = "";
        for line in text.lines() {
            file = line.strip_prefix("SF:").unwrap_or(file);
            let mut fields = line.strip_prefix("DA:").into_iter().flat_map(|rest| rest.split(','));
            if let (Some(Ok(number)), Some(Ok(count))) = (fields.next().map(str::parse), fields.next().map(str::parse))
            {
                self.add(file, number, count);
            }
        }
    }

    /// Adds a profile of Go, whose lines are `file:line.column,line.column statements count`. `path`
    /// turns an import path into a file's.
    pub fn add_go_profile(&mut self, text: &str, path: &dyn Fn(&str) -> String) {
        let mut counts: BTreeMap<(&str, u32), u64> = BTreeMap::new();
        for (file, lines, count) in text.lines().filter_map(go_block) {
            // Blocks that share a line do not run it twice.
            for line in lines {
                counts.entry((file, line)).and_modify(|max| *max = count.max(*max)).or_insert(count);
            }
        }
        counts.into_iter().for_each(|((file, line), count)| self.add(&path(file), line, count));
    }

    fn add(&mut self, file: &str, line: u32, count: u64) {
        let sum = self.files.entry(file.into()).or_default().entry(line).or_default();
        *sum = sum.saturating_add(count);
    }

    /// How many lines ran, and how many there are.
    pub fn totals(&self) -> (usize, usize) {
        self.files.values().map(totals).fold((0, 0), |sum, file| (sum.0 + file.0, sum.1 + file.1))
    }

    /// The lcov tracefile.
    pub fn to_lcov(&self) -> String {
        let mut out = String::new();
        for (file, lines) in &self.files {
            let _ = writeln!(out, "SF:{file}");
            lines.iter().for_each(|(line, count)| _ = writeln!(out, "DA:{line},{count}"));
            let _ = writeln!(out, "LH:{}\nLF:{}\nend_of_record", totals(lines).0, lines.len());
        }
        out
    }

    /// A table of all lines, and of the files with the most lines that never ran.
    pub fn to_table(&self) -> MetricTable {
        const MAX_FILES: usize = 10;
        let mut files: Vec<_> = self.files.iter().map(|(file, lines)| (file.as_str(), totals(lines))).collect();
        files.sort_by_key(|(_, (hit, all))| std::cmp::Reverse(all - hit));
        let mut table = MetricTable::new("line coverage", &["lines", "ran", "%"]);
        for (name, (hit, all)) in [("all files", self.totals())].into_iter().chain(files.into_iter().take(MAX_FILES)) {
            let numbers = [all as f64, hit as f64, 100.0 * hit as f64 / all.max(1) as f64];
            let short = name.rmatch_indices('/').nth(2).map_or(name, |(at, _)| &name[at + 1..]);
            table.rows.push((short.into(), numbers.map(Some).to_vec()));
        }
        table
    }
}

fn totals(lines: &BTreeMap<u32, u64>) -> (usize, usize) {
    (lines.values().filter(|count| **count > 0).count(), lines.len())
}

/// A longer block means a corrupt Go profile, and could fill the memory.
const MAX_BLOCK_LINES: u32 = 100_000;

fn go_block(line: &str) -> Option<(&str, std::ops::RangeInclusive<u32>, u64)> {
    let (file, rest) = line.rsplit_once(':')?;
    let [first, _, last, _, _, count] = rest.split(['.', ',', ' ']).collect::<Vec<_>>()[..] else { return None };
    let first: u32 = first.parse().ok()?;
    let last: u32 = last.parse().ok()?;
    Some((file, first..=last, count.parse().ok()?)).filter(|_| last.saturating_sub(first) < MAX_BLOCK_LINES)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_formats_add_up() {
        let mut coverage = LineCoverage::default();
        coverage.add_lcov("TN:\nSF:a.go\nFN:1,main\nDA:1,2\nDA:3,0,checksum\nBRDA:1,0,0,1\nend_of_record\n");
        let profile = "mode: count\nshop/a.go:1.5,2.10 2 4\nshop/a.go:2.10,3.2 1 0\n";
        coverage.add_go_profile(profile, &|file| file.replace("shop/", ""));
        assert_eq!(coverage.to_lcov(), "SF:a.go\nDA:1,6\nDA:2,4\nDA:3,0\nLH:2\nLF:3\nend_of_record\n");
    }

    #[test]
    fn a_block_of_billions_of_lines_is_skipped() {
        let mut coverage = LineCoverage::default();
        coverage.add_go_profile("a.go:1.1,4000000000.1 1 1\na.go:1.1,2.1 1 0\n", &str::to_string);
        assert_eq!(coverage.totals(), (0, 2));
    }
}
