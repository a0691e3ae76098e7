//! Decides which cells of a CSV file are numbers, and which only look like one.

use history::Datum;
use plan::escape::is_json_literal;

use super::template::typed;
use crate::spreadsheet;

/// The value of a cell. Spreadsheets save some numbers as `1.999E+01`.
pub(super) fn cell_value(cell: &str) -> Datum {
    if is_scientific(cell) { Datum::Word(cell.into()) } else { typed(cell) }
}

/// The index of the first cell that is meant as a number but would be sent as a string, and why.
pub(super) fn first_odd_number<'c>(column: impl Iterator<Item = &'c Datum> + Clone) -> Option<(usize, &'static str)> {
    let is_number = |cell: &Datum| match cell {
        Datum::Word(word) => word.parse::<f64>().is_ok(),
        other => matches!(other, Datum::Integer(_)),
    };
    let has_numbers = column.clone().any(is_number);
    column.enumerate().find_map(|(index, cell)| {
        let Datum::Text(text) = cell else { return None };
        Some((index, why_odd(text, has_numbers)?))
    })
}

/// Dates and phone numbers are text, unless their column has numbers. `007` always is.
fn why_odd(cell: &str, is_among_numbers: bool) -> Option<&'static str> {
    let bare = cell.trim_matches(|letter: char| letter.is_whitespace() || "$€£¥₹%".contains(letter));
    let mantissa = bare.split_once(['e', 'E']).filter(|(_, exponent)| is_exponent(exponent)).map_or(bare, |it| it.0);
    let unsigned = mantissa.trim_start_matches(['-', '+']);
    let is_numeric = unsigned.contains(|letter: char| letter.is_ascii_digit())
        && unsigned.chars().all(|letter| letter.is_ascii_digit() || letter.is_whitespace() || ",.'".contains(letter));
    if cell.bytes().all(|byte| byte.is_ascii_digit()) {
        None
    } else if is_numeric && bare != cell.trim() {
        Some("has a currency or percent sign")
    } else if is_numeric && unsigned.contains([',', '\'']) {
        Some("has a decimal comma or a thousands separator")
    } else if is_among_numbers && (is_numeric || spreadsheet::is_figure(cell)) {
        Some("is not written like the other numbers of its column")
    } else {
        None
    }
}

/// `12e34` may be a hexadecimal id, so a point or a sign must show that it is a number.
fn is_scientific(cell: &str) -> bool {
    cell.split_once(['e', 'E']).is_some_and(|(mantissa, exponent)| {
        is_json_literal(mantissa)
            && is_exponent(exponent)
            && (mantissa.contains('.') || exponent.starts_with(['+', '-']))
    })
}

fn is_exponent(text: &str) -> bool {
    text.parse::<i16>().is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The cells as JSON, or the first that is refused.
    fn sent(cells: &[&str]) -> String {
        let column = Vec::from_iter(cells.iter().map(|cell| cell_value(cell)));
        match first_odd_number(column.iter()) {
            Some((index, why)) => format!("{} {why}", cells[index]),
            None => Datum::list(column).to_string(),
        }
    }

    #[test]
    fn a_number_is_sent_as_a_number_or_refused() {
        assert_eq!(sent(&["19.99", "1.999E+01", "5e-3", "007"]), r#"[19.99,1.999E+01,5e-3,"007"]"#);
        assert_eq!(sent(&["", "19,99"]), "19,99 has a decimal comma or a thousands separator");
        assert_eq!(sent(&["1,999E+01"]), "1,999E+01 has a decimal comma or a thousands separator");
        assert_eq!(sent(&["1,234.50"]), "1,234.50 has a decimal comma or a thousands separator");
        assert_eq!(sent(&["$5"]), "$5 has a currency or percent sign");
        for odd in ["1 000", "2 kg", ".5", "1e3"] {
            assert_eq!(sent(&["1", odd]), format!("{odd} is not written like the other numbers of its column"));
        }
    }

    #[test]
    fn other_cells_with_digits_are_text() {
        for text in ["2024-01-31", "+49 30 1234", "10.0.0.1", "12e34", "Elm Street, 5", "12:30"] {
            assert_eq!(sent(&[text]), format!("[\"{text}\"]"));
        }
    }
}
