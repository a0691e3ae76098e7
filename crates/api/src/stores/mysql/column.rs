//! One column, and its field in the image of a row: a number, hexadecimal digits, or `NULL`.

use serde_json::Value;

use super::identifier;
use crate::stores::hex_text;

pub(super) const NULL: &str = "NULL";

pub(super) struct MysqlColumn {
    pub name: String,
    pub kind: ColumnKind,
    pub is_nullable: bool,
    pub is_generated: bool,
    /// `ON UPDATE CURRENT_TIMESTAMP`.
    pub is_set_on_update: bool,
}

#[derive(Clone, Copy, PartialEq)]
pub(super) enum ColumnKind {
    Integer,
    Bits,
    Decimal,
    Float,
    Bytes,
    DateTime,
    Timestamp,
    Json,
    Text,
}

impl ColumnKind {
    pub fn from_type(data_type: &str, collation: &str) -> ColumnKind {
        const BYTE_TYPES: &[&str] = &["blob", "binary", "geom", "point", "linestring", "polygon", "vector"];
        match data_type {
            "tinyint" | "smallint" | "mediumint" | "int" | "bigint" | "year" => ColumnKind::Integer,
            "bit" => ColumnKind::Bits,
            "decimal" => ColumnKind::Decimal,
            "float" | "double" => ColumnKind::Float,
            "datetime" => ColumnKind::DateTime,
            "timestamp" => ColumnKind::Timestamp,
            "json" => ColumnKind::Json,
            // MariaDB's JSON is an alias of this type.
            "longtext" if collation == "utf8mb4_bin" => ColumnKind::Json,
            _ if BYTE_TYPES.iter().any(|part| data_type.contains(part)) => ColumnKind::Bytes,
            _ => ColumnKind::Text,
        }
    }

    /// Whether values that the server finds equal have equal fields, unlike text in most collations.
    pub fn compares_exactly(self) -> bool {
        matches!(self, ColumnKind::Integer | ColumnKind::Bytes)
    }

    /// The SQL that stores a field again.
    pub fn literal(self, field: &str) -> String {
        match self {
            _ if field == NULL || self.is_number() => field.into(),
            ColumnKind::Bytes => format!("X'{field}'"),
            _ => format!("_utf8mb4 X'{field}'"),
        }
    }

    pub fn value(self, field: &str) -> Value {
        let json_or_text = |text: &str| serde_json::from_str(text).unwrap_or_else(|_| text.into());
        match self {
            _ if field == NULL => Value::Null,
            _ if self.is_number() => json_or_text(field),
            ColumnKind::Json => json_or_text(&hex_text::readable(field)),
            ColumnKind::DateTime | ColumnKind::Timestamp => {
                hex_text::readable(field).trim_end_matches(".000000").replace(' ', "T").into()
            }
            _ => hex_text::readable(field).into(),
        }
    }

    fn is_number(self) -> bool {
        matches!(self, ColumnKind::Integer | ColumnKind::Bits | ColumnKind::Decimal | ColumnKind::Float)
    }
}

impl MysqlColumn {
    /// The SQL that computes the field from `row`, whatever the session's time zone and character set.
    pub fn field_expression(&self, row: &str) -> String {
        let value = format!("{row}.{}", identifier(&self.name));
        let field = match self.kind {
            // The sum has no ZEROFILL.
            ColumnKind::Integer | ColumnKind::Decimal => format!("{value}+0"),
            ColumnKind::Bits => format!("CAST({value} AS UNSIGNED)"),
            // A FLOAT itself is printed with only six digits.
            ColumnKind::Float => format!("{value}+0e0"),
            ColumnKind::Bytes => format!("HEX({value})"),
            ColumnKind::Timestamp => format!(
                "HEX(IF({value}+0=0,'0000-00-00 00:00:00',\
                 TIMESTAMP'1970-01-01 00:00:00.000000'+INTERVAL UNIX_TIMESTAMP({value}) SECOND))"
            ),
            ColumnKind::DateTime | ColumnKind::Json | ColumnKind::Text => {
                format!("HEX(CONVERT({value} USING utf8mb4))")
            }
        };
        if self.is_nullable { format!("IF({value} IS NULL,'{NULL}',{field})") } else { field }
    }
}
