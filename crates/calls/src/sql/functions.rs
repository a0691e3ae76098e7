//! Finds the function that a query calls, since `SELECT place_order(7)` looks like a read.
//!
//! Any function may write, unless it is a common one of the servers. A gap in these lists is cheap: a
//! read then also gets the faults of a write.

use super::tokens::SqlToken;

/// The keywords that a parenthesis may follow.
const KEYWORDS: &str = "ALL AND ANY AS BETWEEN BY CASE DISTINCT ELSE EXCEPT EXISTS EXPLAIN FILTER FROM GROUP HAVING \
    ILIKE IN INDEX INTERSECT JOIN LATERAL LIKE LIMIT MATERIALIZED NOT OFFSET ON OR OVER ROW SELECT SOME THEN UNION \
    USING VALUES WHEN WHERE";
const READING_FUNCTIONS: &str = "ABS ARRAY ARRAY_AGG AVG CAST COALESCE CONCAT CONVERT COUNT CURRENT_DATABASE \
    CURRENT_SCHEMA CURRENT_SETTING DATABASE DATE DATE_TRUNC EXTRACT GENERATE_SERIES GREATEST GROUP_CONCAT IF IFNULL \
    JSON_AGG JSON_BUILD_OBJECT JSON_EXTRACT JSONB_AGG JSONB_BUILD_OBJECT LAST_INSERT_ID LEAST LENGTH LOWER MAX MIN \
    NOW NULLIF RANK REPLACE ROUND ROW_NUMBER SET_CONFIG STRING_AGG SUBSTRING SUM TO_CHAR TO_JSON TRIM UNNEST UPPER \
    VERSION";
/// After these, `name(...)` is a table with its columns, or a type with its size.
const BEFORE_OTHER_NAMES: &[&str] = &["AS", "COPY", "RECURSIVE", "WITH"];

/// The name of the first function that may write.
pub(super) fn first_that_may_write<'a>(tokens: &[SqlToken<'a>]) -> Option<&'a [u8]> {
    tokens.windows(3).find_map(|window| {
        let [before, name, after] = window else { return None };
        let is_call = after.is_symbol(b'(') && name.is_name() && !introduces_other_name(before);
        (is_call && !is_known(name.text)).then_some(name.text)
    })
}

fn introduces_other_name(token: &SqlToken<'_>) -> bool {
    token.is_any(BEFORE_OTHER_NAMES) || token.text == b"::"
}

fn is_known(name: &[u8]) -> bool {
    let mut known = KEYWORDS.split(' ').chain(READING_FUNCTIONS.split(' '));
    known.any(|word| word.as_bytes().eq_ignore_ascii_case(name))
}
