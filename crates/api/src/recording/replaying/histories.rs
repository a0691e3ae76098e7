//! Recognises the tables in which a library keeps the versions of other tables' rows, whatever they are called.
//!
//! Such a table gets a copy of each row that a request writes. Two requests that make the same change at once leave
//! two copies where a serial run leaves one, although the data is the same.

use std::collections::{BTreeMap, BTreeSet};

use crate::stores::{Row, RowChange, Table};

/// With fewer columns of its original, a row may be an entry of a ledger, which has the account and its balance.
const MIN_COPIED_COLUMNS: usize = 3;
/// A history may leave out a few columns, such as a password.
const MIN_COPIED_PERCENT: usize = 75;

/// The histories, and the tables of the revisions to which their rows belong. `writes` has the rows that each write of
/// the recording has changed.
pub(super) fn history_tables(tables: &BTreeMap<String, Table>, writes: &[&[RowChange]]) -> BTreeSet<String> {
    let versions = Vec::from_iter(writes.iter().flat_map(|changes| versions_in(tables, changes)));
    // An order may copy a new or a deleted row too. Only a history copies an updated one, and a library gives all its
    // histories the same columns of its own.
    let marks = BTreeSet::from_iter(versions.iter().filter(|it| it.is_of_update()).map(Version::own_columns));
    let mut found = BTreeSet::from_iter(
        versions.iter().filter(|it| marks.contains(&it.own_columns())).map(|it| it.table.to_string()),
    );
    found.retain(|table| {
        let is_added = |change: &RowChange| change.table == *table && change.before.is_none();
        let mut additions = writes.iter().filter(|changes| changes.iter().any(is_added));
        additions.all(|changes| versions_in(tables, changes).any(|version| version.table == table))
    });
    let versioned = Vec::from_iter(writes.iter().filter_map(|&changes| {
        Some((changes, versions_in(tables, changes).find(|version| found.contains(version.table))?))
    }));
    let is_parent_of_data = |name: &String| {
        tables.iter().any(|(other, table)| !found.contains(other) && table.references.values().any(|it| it == name))
    };
    let revisions = tables.keys().filter(|name| has_revisions(tables, name, &versioned) && !is_parent_of_data(name));
    let revisions = Vec::from_iter(revisions.cloned());
    found.extend(revisions);
    found
}

/// A new row that repeats a row which the same write has changed in another table.
struct Version<'a> {
    table: &'a str,
    row: &'a Row,
    original: &'a RowChange,
    /// The original before or after its change.
    copied: &'a Row,
}

impl Version<'_> {
    fn is_copy(&self, tables: &BTreeMap<String, Table>) -> bool {
        let (Some(history), Some(original)) = (tables.get(self.table), tables.get(&self.original.table)) else {
            return false;
        };
        let has_several_for_a_key = !history.key.iter().all(|column| original.key.contains(column));
        has_several_for_a_key
            && original.key.iter().all(|column| self.row.contains_key(column))
            && self.copied_columns().count() * 100 >= self.copied.len() * MIN_COPIED_PERCENT
            && self.copied_columns().all(|column| self.row[column] == self.copied[column])
    }

    fn is_of_update(&self) -> bool {
        let (Some(before), Some(after)) = (&self.original.before, &self.original.after) else { return false };
        self.copied_columns().count() >= MIN_COPIED_COLUMNS
            && self.copied_columns().any(|column| before.get(column) != after.get(column))
    }

    fn copied_columns(&self) -> impl Iterator<Item = &String> {
        self.copied.keys().filter(|column| self.row.contains_key(*column))
    }

    fn own_columns(&self) -> BTreeSet<&String> {
        self.row.keys().filter(|column| !self.copied.contains_key(*column)).collect()
    }
}

fn versions_in<'a>(tables: &'a BTreeMap<String, Table>, changes: &'a [RowChange]) -> impl Iterator<Item = Version<'a>> {
    let candidates = samples(changes).flat_map(move |new| {
        let originals = changes.iter().filter(move |original| original.table != new.table);
        originals.flat_map(move |original| {
            let states = original.after.iter().chain(&original.before);
            states.filter_map(move |copied| {
                Some(Version { table: &new.table, row: new.after.as_ref()?, original, copied })
            })
        })
    });
    candidates.filter(|version| version.is_copy(tables))
}

/// The first few new rows of each table, so that an import of many rows is not compared row by row.
fn samples(changes: &[RowChange]) -> impl Iterator<Item = &RowChange> {
    const ROWS_PER_TABLE: usize = 10;
    let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
    changes.iter().filter(|change| change.before.is_none()).filter(move |change| {
        let count = counts.entry(&change.table).or_default();
        *count += 1;
        *count <= ROWS_PER_TABLE
    })
}

/// Whether each of these writes adds one row to the table, and its version is known by that row's key together with
/// the original's. A history's own counter is no such link, although it may keep step with the ids of the orders.
fn has_revisions(tables: &BTreeMap<String, Table>, name: &str, versioned: &[(&[RowChange], Version)]) -> bool {
    let [key] = &tables[name].key[..] else { return false };
    let mut linking_columns: Option<BTreeSet<String>> = None;
    for (changes, version) in versioned {
        let rows = Vec::from_iter(changes.iter().filter(|change| change.table == name));
        let [RowChange { before: None, after: Some(revision), .. }] = rows[..] else { return false };
        let version_key = &tables[version.table].key;
        let has_key = |column: &&String| {
            version_key.len() > 1 && version_key.contains(column) && version.row.get(*column) == revision.get(key)
        };
        let columns = BTreeSet::from_iter(version.own_columns().into_iter().filter(has_key).cloned());
        linking_columns.get_or_insert_with(|| columns.clone()).retain(|column| columns.contains(column));
    }
    // In one write, two ids may be equal by chance.
    versioned.len() > 1 && linking_columns.is_some_and(|columns| !columns.is_empty())
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn change(table: &str, before: Value, after: Value) -> RowChange {
        RowChange { table: table.into(), before: before.as_object().cloned(), after: after.as_object().cloned() }
    }

    fn insert(table: &str, row: Value) -> RowChange {
        change(table, Value::Null, row)
    }

    fn tables(keys: &[(&str, &str)]) -> BTreeMap<String, Table> {
        let table = |key: &str| Table { key: key.split(' ').map(String::from).collect(), ..Table::default() };
        keys.iter().map(|(name, key)| (name.to_string(), table(key))).collect()
    }

    fn found(keys: &[(&str, &str)], writes: &[Vec<RowChange>]) -> String {
        let writes = Vec::from_iter(writes.iter().map(Vec::as_slice));
        Vec::from_iter(history_tables(&tables(keys), &writes)).join(" ")
    }

    #[test]
    fn copies_of_updated_rows_are_a_history_with_their_revisions_and_their_like() {
        let person = |weight: u32| json!({"id": 6, "name": "Boris", "weight": weight, "password": "x"});
        let rename = vec![
            change("person", person(1), person(2)),
            insert("steps", json!({"id": 40, "at": "noon"})),
            insert("person_past", json!({"id": 6, "name": "Boris", "weight": 2, "step": 40, "kind": 1})),
        ];
        let share = vec![
            insert("shares", json!({"bill": 3, "person": 6})),
            insert("steps", json!({"id": 41, "at": "noon"})),
            insert("shares_past", json!({"bill": 3, "person": 6, "step": 41, "kind": 0})),
        ];
        let keys = [
            ("person", "id"),
            ("person_past", "id step"),
            ("shares", "bill person"),
            ("shares_past", "bill person step"),
            ("steps", "id"),
        ];
        assert_eq!(found(&keys, &[rename.clone(), share.clone()]), "person_past shares_past steps");
        assert_eq!(found(&keys, &[rename]), "person_past");
        assert_eq!(found(&keys, &[share]), "");
    }

    #[test]
    fn orders_ledgers_and_archives_are_data() {
        let product = |stock: u32| json!({"sku": 1, "name": "Mug", "price": 9, "stock": stock});
        let order = vec![
            change("products", product(5), product(4)),
            insert("lines", json!({"id": 1, "sku": 1, "name": "Mug", "price": 9, "quantity": 1})),
        ];
        assert_eq!(found(&[("products", "sku"), ("lines", "id")], &[order]), "");

        let account = |balance: u32| json!({"account": 1, "balance": balance});
        let payment = vec![
            change("accounts", account(50), account(30)),
            insert("ledger", json!({"id": 7, "account": 1, "amount": -20, "balance": 30})),
        ];
        assert_eq!(found(&[("accounts", "account"), ("ledger", "id")], &[payment]), "");

        let archiving = vec![
            change("products", product(5), Value::Null),
            insert("archive", json!({"id": 2, "sku": 1, "name": "Mug", "price": 9, "stock": 5})),
        ];
        assert_eq!(found(&[("products", "sku"), ("archive", "id")], &[archiving]), "");
    }

    #[test]
    fn orders_are_no_revisions_although_their_ids_are_in_a_history() {
        let checkout = |number: u32| {
            let product = |stock: u32| json!({"sku": 7, "name": "Mug", "stock": stock});
            let version = json!({"serial": number, "sku": 7, "name": "Mug", "stock": 9 - number});
            vec![
                change("products", product(10 - number), product(9 - number)),
                insert("orders", json!({"id": number})),
                insert("products_past", version),
            ]
        };
        let writes = [checkout(1), checkout(2)];
        assert_eq!(
            found(&[("products", "sku"), ("orders", "id"), ("products_past", "serial")], &writes),
            "products_past"
        );

        let mut tables = tables(&[("products", "sku"), ("orders", "id"), ("products_past", "sku serial")]);
        let writes = writes.each_ref().map(Vec::as_slice);
        assert!(history_tables(&tables, &writes).contains("orders"));
        tables.entry("lines".into()).or_default().references.insert("order_id".into(), "orders".into());
        assert!(!history_tables(&tables, &writes).contains("orders"));
    }

    #[test]
    fn a_table_that_a_write_fills_for_its_own_sake_is_data() {
        let page = |text: &str| json!({"page": 1, "title": "Home", "text": text});
        let draft = |id: u32, text: &str| insert("drafts", json!({"id": id, "page": 1, "title": "Home", "text": text}));
        let publish = vec![change("pages", page("old"), page("new")), draft(1, "new")];
        let keys = [("pages", "page"), ("drafts", "id")];
        assert_eq!(found(&keys, std::slice::from_ref(&publish)), "drafts");
        assert_eq!(found(&keys, &[publish, vec![draft(2, "newer")]]), "");
    }
}
