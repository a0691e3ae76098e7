//! Finds the writes that fire no trigger: those of foreign keys, and `TRUNCATE`. Pure.
//!
//! We keep a copy of all rows, and apply the journal to it. When a parent row goes, we read the rows
//! that may have referred to it. Any difference from the copy is a write that the triggers missed.
//! A trigger that read the children instead would add locks to the application's transactions.

use std::collections::{BTreeMap, BTreeSet};

use super::column::NULL;
use super::identifier;
use super::table::{Cascade, MysqlTable, MysqlTables};
use crate::stores::sql::{JournalEntry, RowVersion, joined};

/// How often each image occurs. A count is negative while the write that added the row is missing.
type ImageCounts = BTreeMap<String, isize>;

/// The rows of each table, according to the journal.
#[derive(Default)]
pub(super) struct RowMirror(BTreeMap<u64, ImageCounts>);

/// Some rows of a table, which we and the server can both select.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct RowRange {
    pub table: u64,
    /// A column and its fields. `None` selects all rows.
    filter: Option<(usize, BTreeSet<String>)>,
}

impl RowMirror {
    pub fn add(&mut self, table: u64, image: &str, count: isize) {
        let rows = self.0.entry(table).or_default();
        let sum = rows.entry(image.into()).or_default();
        *sum += count;
        if *sum == 0 {
            rows.remove(image);
        }
    }

    pub fn apply(&mut self, entry: &JournalEntry) {
        for (version, count) in [(&entry.old, -1), (&entry.new, 1)] {
            if let Some(version) = version {
                self.add(entry.table.id, &version.image, count);
            }
        }
    }

    pub fn row_count(&self, table: u64) -> isize {
        self.0.get(&table).map_or(0, |rows| rows.values().sum())
    }

    pub fn find(&self, table: &MysqlTable, key: &[String]) -> Option<RowVersion> {
        let mut versions = self.0.get(&table.schema.id)?.keys().filter_map(|image| table.version(image.clone()));
        versions.find(|version| table.schema.has_key(&version.row, key))
    }

    /// The entries that lead from our rows in the range to the actual ones.
    pub fn missed_entries(&self, table: &MysqlTable, range: &RowRange, actual: &[String]) -> Vec<JournalEntry> {
        let mut surplus: BTreeMap<_, _> = self.rows(range).collect();
        for image in actual.iter().filter(|image| range.contains(image)) {
            *surplus.entry(image).or_default() -= 1;
        }
        let mut entries = Vec::new();
        for (image, count) in surplus {
            let (old, new) = if count > 0 { (image, "") } else { ("", image) };
            entries.extend((0..count.abs()).map(|_| table.entry(old.into(), new.into())));
        }
        entries
    }

    /// The rows that may differ from our copy because of these entries.
    pub fn suspect_ranges(&self, tables: &MysqlTables, entries: &[JournalEntry]) -> BTreeSet<RowRange> {
        let mut suspects = SuspectRows::default();
        for entry in entries {
            let (Some(old), Some(table)) = (&entry.old, tables.get(&entry.table.id)) else { continue };
            match &entry.new {
                Some(new) => suspects.note_update(tables, table, &old.image, &new.image),
                None => suspects.note_deletion(table, &old.image),
            }
        }
        suspects.into_ranges().filter(|range| self.rows(range).next().is_some()).collect()
    }

    fn rows(&self, range: &RowRange) -> impl Iterator<Item = (&str, isize)> {
        let all = self.0.get(&range.table).into_iter().flatten();
        all.filter(|(image, _)| range.contains(image)).map(|(image, count)| (image.as_str(), *count))
    }
}

impl RowRange {
    pub fn whole_table(table: u64) -> RowRange {
        RowRange { table, filter: None }
    }

    /// The query for the images of these rows.
    pub fn select(&self, tables: &MysqlTables) -> String {
        let table = &tables[&self.table];
        let all = format!("SELECT {} FROM {} t", table.image_expression("t"), table.quoted_name);
        let Some((index, fields)) = &self.filter else { return all };
        let column = &table.columns[*index];
        let name = identifier(&column.name);
        let conditions = fields.iter().map(|field| format!("{name} <=> {}", column.kind.literal(field)));
        format!("{all} WHERE {}", joined(conditions, " OR "))
    }

    fn contains(&self, image: &str) -> bool {
        self.filter.as_ref().is_none_or(|(column, fields)| fields.contains(field(image, *column)))
    }
}

#[derive(Default)]
struct SuspectRows {
    whole_tables: BTreeSet<u64>,
    /// By table and column.
    fields: BTreeMap<(u64, usize), BTreeSet<String>>,
}

impl SuspectRows {
    fn note_deletion(&mut self, table: &MysqlTable, image: &str) {
        for cascade in &table.cascades {
            if table.columns[cascade.parent_column].kind.compares_exactly() {
                let fields = self.fields.entry((cascade.child, cascade.child_column)).or_default();
                fields.insert(field(image, cascade.parent_column).into());
                fields.extend(cascade.may_set_null.then(|| NULL.into()));
            } else {
                self.whole_tables.insert(cascade.child);
            }
        }
    }

    fn note_update(&mut self, tables: &MysqlTables, table: &MysqlTable, old: &str, new: &str) {
        for cascade in &table.cascades {
            // The keys of the descendants may pass through values that we never see.
            if field(old, cascade.parent_column) != field(new, cascade.parent_column) {
                add_with_descendants(tables, cascade.child, &mut self.whole_tables);
            }
        }
        if table.may_be_unwritten(old, new) {
            let id = table.schema.id;
            match table.schema.key.first().and_then(|name| table.column_index(name)) {
                Some(column) => self.fields.entry((id, column)).or_default().insert(field(old, column).into()),
                None => self.whole_tables.insert(id),
            };
        }
    }

    fn into_ranges(self) -> impl Iterator<Item = RowRange> {
        let filtered =
            self.fields.into_iter().map(|((table, column), fields)| RowRange { table, filter: Some((column, fields)) });
        self.whole_tables.into_iter().map(RowRange::whole_table).chain(filtered)
    }
}

/// The given tables, and all whose writes can cascade into them.
pub(super) fn with_ancestors(tables: &MysqlTables, mut found: BTreeSet<u64>) -> BTreeSet<u64> {
    loop {
        let count = found.len();
        for (&id, table) in tables {
            if table.cascades.iter().any(|cascade| found.contains(&cascade.child)) {
                found.insert(id);
            }
        }
        if found.len() == count {
            return found;
        }
    }
}

fn add_with_descendants(tables: &MysqlTables, table: u64, found: &mut BTreeSet<u64>) {
    let mut visited = BTreeSet::new();
    let mut pending = vec![table];
    while let Some(id) = pending.pop() {
        if visited.insert(id) {
            pending.extend(tables[&id].cascades.iter().map(|Cascade { child, .. }| child));
        }
    }
    found.append(&mut visited);
}

fn field(image: &str, column: usize) -> &str {
    image.split(',').nth(column).unwrap_or(NULL)
}
