//! One table: the SQL that reads and patches it. The image of a row is its fields, joined by commas.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::column::{ColumnKind, MysqlColumn};
use super::identifier;
use crate::stores::sql::{JournalEntry, RowVersion, TablePatch, joined};
use crate::stores::tables::TableSchema;

/// Stands for an image that is longer than the server's `max_allowed_packet`.
pub(super) const OVERSIZED_IMAGE: &str = "?";

/// By their ids, which are digests of their names and columns.
pub(super) type MysqlTables = BTreeMap<u64, MysqlTable>;

pub(super) struct MysqlTable {
    pub database: String,
    pub name: String,
    pub quoted_name: String,
    pub is_transactional: bool,
    /// Without the virtual ones.
    pub columns: Vec<MysqlColumn>,
    /// The foreign keys by which a write to this table changes other rows.
    pub cascades: Vec<Cascade>,
    pub schema: Arc<TableSchema>,
}

/// One column of a foreign key with `CASCADE` or `SET NULL`. The columns are indices.
pub(super) struct Cascade {
    pub parent_column: usize,
    pub child: u64,
    pub child_column: usize,
    pub may_set_null: bool,
}

impl MysqlTable {
    pub fn column_index(&self, name: &str) -> Option<usize> {
        self.columns.iter().position(|column| column.name.eq_ignore_ascii_case(name))
    }

    pub fn image_expression(&self, row: &str) -> String {
        let fields = joined(self.columns.iter().map(|column| column.field_expression(row)), ",',',");
        // The last comma keeps an image from being empty.
        format!("IFNULL(CONCAT({fields},','),'{OVERSIZED_IMAGE}')")
    }

    pub fn entry(&self, old_image: String, new_image: String) -> JournalEntry {
        JournalEntry { table: self.schema.clone(), old: self.version(old_image), new: self.version(new_image) }
    }

    /// If an update changes nothing, MariaDB shows its triggers a new `ON UPDATE` time, but keeps the old one.
    pub fn may_be_unwritten(&self, old_image: &str, new_image: &str) -> bool {
        let mut fields = self.fields(old_image).zip(new_image.split(','));
        old_image != new_image
            && fields.all(|((column, old), new)| old == new || column.is_set_on_update || column.is_generated)
    }

    pub fn patch(&self, patch: &TablePatch<'_>) -> Vec<String> {
        let deletions = patch.deletions.iter().map(|image| self.delete(image));
        deletions.chain(patch.insertions.iter().map(|image| self.insert(image))).collect()
    }

    pub fn version(&self, image: String) -> Option<RowVersion> {
        if image.is_empty() {
            return None;
        }
        let row = self.fields(&image).map(|(column, field)| (column.name.clone(), column.kind.value(field))).collect();
        Some(RowVersion { image, row })
    }

    /// An image with another number in one column. A decimal keeps its places.
    pub fn with_number(&self, image: &str, name: &str, value: i64) -> String {
        let field = |(column, field): (&MysqlColumn, &str)| match field.split_once('.') {
            _ if column.name != name => format!("{field},"),
            Some((_, places)) if column.kind == ColumnKind::Decimal => format!("{value}.{},", "0".repeat(places.len())),
            _ => format!("{value},"),
        };
        self.fields(image).map(field).collect()
    }

    fn delete(&self, image: &str) -> String {
        let condition = if self.schema.key.is_empty() {
            format!("{} = '{image}'", self.image_expression(&self.quoted_name))
        } else {
            let key = self.fields(image).filter(|(column, _)| self.schema.key.contains(&column.name));
            joined(key.map(equation), " AND ")
        };
        format!("DELETE FROM {} WHERE {condition} LIMIT 1", self.quoted_name)
    }

    fn insert(&self, image: &str) -> String {
        let stored = self.fields(image).filter(|(column, _)| !column.is_generated);
        format!("INSERT INTO {} SET {}", self.quoted_name, joined(stored.map(equation), ","))
    }

    fn fields<'a>(&'a self, image: &'a str) -> impl Iterator<Item = (&'a MysqlColumn, &'a str)> {
        self.columns.iter().zip(image.split(','))
    }
}

fn equation((column, field): (&MysqlColumn, &str)) -> String {
    format!("{}={}", identifier(&column.name), column.kind.literal(field))
}
