//! The journal's tables, and the triggers that fill them.
//!
//! A session cannot turn triggers off. So ours and the application's test the variable
//! `@assize_undo`, which only our session sets.

use std::collections::BTreeSet;

use regex::Regex;

use super::client::SESSION_SETTINGS;
use super::table::{MysqlTable, MysqlTables};
use super::{LOGIN_HINT, MysqlAccount, identifier, literal, qualified};
use crate::stores::network::{StoreError, StoreResult};
use crate::stores::sql::{exactly, joined};

const PREFIX: &str = "assize_journal";
const GUARD: &str = "IF @assize_undo IS NULL THEN";

/// The server parses a union recursively.
const IDS_PER_DELETION: usize = 100;

/// The quoted names of the journal's tables. An entry must outlast a rollback exactly if its write does.
pub(super) struct JournalTables {
    transactional: String,
    non_transactional: String,
}

impl JournalTables {
    pub fn in_database(database: &str) -> JournalTables {
        JournalTables {
            transactional: qualified(database, PREFIX),
            non_transactional: qualified(database, &format!("{PREFIX}_myisam")),
        }
    }

    pub fn create(&self) -> [String; 2] {
        [(&self.transactional, "InnoDB"), (&self.non_transactional, "MyISAM")].map(|(name, engine)| {
            format!(
                "CREATE TABLE IF NOT EXISTS {name} (id BIGINT UNSIGNED PRIMARY KEY, table_id BIGINT UNSIGNED,
                    old_image LONGBLOB, new_image LONGBLOB) ENGINE = {engine}"
            )
        })
    }

    /// Two results, because a union of blobs needs a temporary file.
    pub fn select(&self) -> String {
        format!("SELECT * FROM {}; SELECT * FROM {}", self.transactional, self.non_transactional)
    }

    /// Takes the ids of each result of `select`, and leaves a transaction open. With GTIDs, MySQL
    /// allows no write to MyISAM inside it.
    pub fn begin_and_delete(&self, [transactional, others]: &[Vec<String>; 2]) -> Vec<String> {
        [
            delete_entries(&self.non_transactional, others),
            vec!["BEGIN".into()],
            delete_entries(&self.transactional, transactional),
        ]
        .concat()
    }

    /// A statement whose subquery returns a row too many if one of the tables has an entry.
    pub fn assert_unwritten(&self, tables: &BTreeSet<u64>) -> String {
        let ids = joined(tables.iter().map(u64::to_string), ",");
        let entries = [&self.transactional, &self.non_transactional]
            .map(|name| format!(" UNION ALL SELECT 1 FROM {name} WHERE table_id IN ({ids})"));
        format!("SELECT (SELECT 1{})", entries.concat())
    }

    /// The quoted name and the definition of each trigger. `UUID_SHORT` counts up without the table
    /// lock that `AUTO_INCREMENT` may take.
    fn triggers(&self, table: &MysqlTable) -> [(String, String); 3] {
        let journal = if table.is_transactional { &self.transactional } else { &self.non_transactional };
        let id = table.schema.id;
        let old = table.image_expression("OLD");
        let new = table.image_expression("NEW");
        [("insert", "''", new.as_str()), ("update", &old, &new), ("delete", &old, "''")].map(|(event, old, new)| {
            let name = qualified(&table.database, &format!("{PREFIX}_{id:x}_{event}"));
            let definition = format!(
                "CREATE TRIGGER {name} AFTER {event} ON {} FOR EACH ROW \
                 {GUARD} INSERT INTO {journal} VALUES (UUID_SHORT(), {id}, {old}, {new}); END IF",
                table.quoted_name
            );
            (name, definition)
        })
    }
}

/// The join looks each id up. With `IN`, the server may scan, and wait for uncommitted entries.
fn delete_entries(journal: &str, ids: &[String]) -> Vec<String> {
    let delete = |ids: &[String]| {
        format!(
            "DELETE {journal} FROM (SELECT {} wanted) ids STRAIGHT_JOIN {journal} FORCE INDEX (PRIMARY) ON id = wanted",
            ids.join(" wanted UNION ALL SELECT ")
        )
    };
    ids.chunks(IDS_PER_DELETION).map(delete).collect()
}

struct ExistingTrigger {
    database: String,
    name: String,
    /// Such as `BEFORE INSERT ON t`.
    event: String,
    definer: String,
    is_guarded: bool,
}

/// Brings all triggers up to date. Returns the tables that lacked ours.
pub(super) async fn install(
    account: &mut MysqlAccount,
    journal: &JournalTables,
    tables: &MysqlTables,
) -> StoreResult<BTreeSet<u64>> {
    let existing = existing_triggers(account, tables).await?;
    let (ours, theirs): (Vec<_>, Vec<_>) = existing.iter().partition(|trigger| trigger.name.starts_with(PREFIX));
    let mut stale: BTreeSet<_> = ours.iter().map(|trigger| qualified(&trigger.database, &trigger.name)).collect();
    let mut statements = Vec::new();
    let mut new_tables = BTreeSet::new();
    for (&id, table) in tables {
        for (name, definition) in journal.triggers(table) {
            if !stale.remove(&name) {
                statements.push(definition);
                new_tables.insert(id);
            }
        }
    }
    statements.extend(stale.iter().map(|name| format!("DROP TRIGGER {name}")));
    // Creating all of them again keeps their order.
    if theirs.iter().any(|trigger| !trigger.is_guarded) {
        for trigger in theirs {
            statements.push(recreate_with_guard(account, trigger).await?);
        }
    }
    match account.client.query_all(&statements).await {
        Err(StoreError::Definite(error)) if !account.is_superuser => {
            Err(StoreError::Definite(format!("{error}; {LOGIN_HINT}")))
        }
        result => result.map(|_| new_tables),
    }
}

/// In the order in which they fire.
async fn existing_triggers(account: &mut MysqlAccount, tables: &MysqlTables) -> StoreResult<Vec<ExistingTrigger>> {
    let databases: BTreeSet<_> = tables.values().map(|table| &table.database).collect();
    let mut triggers = Vec::new();
    for database in databases {
        let sql = format!(
            "SELECT trigger_name, action_timing, event_manipulation, event_object_table, definer,
                action_statement LIKE '{GUARD}%'
            FROM information_schema.triggers WHERE event_object_schema = {} ORDER BY action_order, 1",
            literal(database)
        );
        for row in account.client.query(&sql).await?.concat() {
            let [name, timing, operation, table, definer, is_guarded] = exactly(row)?;
            let event = format!("{timing} {} ON {}", operation.replace(',', " OR "), identifier(&table));
            triggers.push(ExistingTrigger {
                database: database.clone(),
                name,
                event,
                definer,
                is_guarded: is_guarded == "1",
            });
        }
    }
    Ok(triggers)
}

/// Returns the SQL. It creates a copy first, so that a refusal does not lose the application's trigger.
async fn recreate_with_guard(account: &mut MysqlAccount, trigger: &ExistingTrigger) -> StoreResult<String> {
    // The body in `information_schema` has lost the escapes of its strings.
    let show = format!("SHOW CREATE TRIGGER {}", qualified(&trigger.database, &trigger.name));
    let row = account.client.query(&show).await?.concat().concat();
    let [_, sql_mode, statement, _, collation, ..] = row.as_slice() else { return Err(StoreError::malformed_reply()) };
    let header = Regex::new(r"(?i)\bFOR\s+EACH\s+ROW\b").expect("the pattern is valid").find(statement);
    let body = &statement[header.ok_or_else(StoreError::malformed_reply)?.end()..];
    let body = if trigger.is_guarded { body.into() } else { format!("{GUARD} {body}\n; END IF") };
    let definer = match trigger.definer.rsplit_once('@') {
        Some((user, host)) if account.is_superuser => format!("DEFINER = {}@{}", identifier(user), identifier(host)),
        _ => String::new(),
    };
    let create = |name: &str| format!("CREATE {definer} TRIGGER {name} {} FOR EACH ROW {body}", trigger.event);
    let name = identifier(&trigger.name);
    let statements = [
        format!("USE {}", identifier(&trigger.database)),
        format!("SET sql_mode = '{sql_mode}', collation_connection = '{collation}'"),
        create(PREFIX),
        format!("DROP TRIGGER {PREFIX}"),
        format!("DROP TRIGGER {name}"),
        create(&name),
        SESSION_SETTINGS.into(),
    ];
    Ok(statements.join(";"))
}
