//! Draws a sequence diagram. It is HTML and not SVG, so that long statements wrap on a narrow screen.

use base::draw::{Markup, html, markup};

use crate::{SequenceDiagram, SequenceRow};

pub(super) fn diagram(diagram: &SequenceDiagram) -> Markup {
    let names: Markup = diagram.lanes.iter().map(|lane| markup!("<b>{}</b>", lane)).collect();
    let rows: Markup = diagram.rows.iter().map(|it| row(it, &diagram.lanes)).collect();
    let notes: Markup = diagram.notes.iter().map(|note| markup!(" {}", html::prose(note))).collect();
    markup!(
        "<figure class=\"sequence\" style=\"--lanes:{}\"><div class=\"names\">{}</div><ol>\n{}</ol>\
         <figcaption>Time runs down, not to scale. Each request has a letter.{}</figcaption></figure>\n",
        diagram.lanes.len(),
        names,
        rows,
        notes
    )
}

fn row(row: &SequenceRow, lanes: &[String]) -> Markup {
    let time = markup!("<small>{}</small>", row.time());
    if !row.is_arrow() {
        return markup!("<li class=\"{}\">{}<p><span>{}</span></p></li>\n", row.kind.name(), time, row.text);
    }
    let mut classes = vec![row.kind.name()];
    classes.extend((row.to < row.from).then_some("left"));
    classes.extend(row.request.is_none().then_some("unsure"));
    classes.extend((!row.fault.is_empty()).then_some("struck"));
    classes.extend(row.is_lost.then_some("lost"));
    let place = markup!("--first:{};--span:{}", row.from.min(row.to), row.from.abs_diff(row.to));
    let label = markup!("<p><span><b>{}</b> {}</span></p>", row.mark().to_string(), row.text);
    let arrow = markup!("<i role=\"img\" aria-label=\"from {} to {}\"></i>", lanes.get(row.from), lanes.get(row.to));
    let fault = (!row.fault.is_empty()).then(|| markup!("<p><strong>{}</strong></p>", row.fault));
    markup!("<li class=\"{}\" style=\"{}\">{}{}{}{}</li>\n", classes.join(" "), place, time, label, arrow, fault)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::SequenceRowKind;

    #[test]
    fn texts_stay_text_and_a_missing_lane_is_no_panic() {
        let text = "<script>\u{1b}".to_string();
        let row =
            SequenceRow { to: 7, fault: text.clone(), ..SequenceRow::new(SequenceRowKind::Call, 0.0, text.clone()) };
        let damaged = SequenceDiagram { lanes: vec![text.clone()], rows: vec![row], notes: vec![text] };
        assert_eq!(diagram(&damaged).to_string().matches("&lt;script&gt;").count(), 5);
        assert!(!damaged.to_text(80).concat().contains('\u{1b}'));
    }
}
