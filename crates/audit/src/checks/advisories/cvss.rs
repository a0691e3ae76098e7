//! Computes the base score of a CVSS 3 vector (section 7 of the specification of version 3.1).

pub fn base_score(vector: &str) -> Option<f64> {
    let metrics = vector.strip_prefix("CVSS:3.")?;
    let value = |name: &str| metrics.split('/').find_map(|metric| metric.strip_prefix(name)?.strip_prefix(':'));
    let weight = |name: &str, weights: &[(&str, f64)]| Some(weights.iter().find(|(it, _)| Some(*it) == value(name))?.1);
    let is_changed = value("S")? == "C";
    let privileges =
        if is_changed { [("N", 0.85), ("L", 0.68), ("H", 0.5)] } else { [("N", 0.85), ("L", 0.62), ("H", 0.27)] };
    let exploitability = 8.22
        * weight("AV", &[("N", 0.85), ("A", 0.62), ("L", 0.55), ("P", 0.2)])?
        * weight("AC", &[("L", 0.77), ("H", 0.44)])?
        * weight("PR", &privileges)?
        * weight("UI", &[("N", 0.85), ("R", 0.62)])?;
    let spared = |name| Some(1.0 - weight(name, &[("H", 0.56), ("L", 0.22), ("N", 0.0)])?);
    let loss = 1.0 - spared("C")? * spared("I")? * spared("A")?;
    let impact = if is_changed { 7.52 * (loss - 0.029) - 3.25 * (loss - 0.02).powi(15) } else { 6.42 * loss };
    let score = (impact + exploitability) * if is_changed { 1.08 } else { 1.0 };
    Some(if impact > 0.0 { ((score.min(10.0) * 1e5).round() / 1e4).ceil() / 10.0 } else { 0.0 })
}

#[cfg(test)]
mod tests {
    #[test]
    fn well_known_vectors_have_their_scores() {
        let score = |metrics| super::base_score(&format!("CVSS:3.1/AV:N/AC:L/{metrics}"));
        assert_eq!(score("PR:N/UI:N/S:U/C:H/I:H/A:H"), Some(9.8));
        assert_eq!(score("PR:N/UI:N/S:U/C:N/I:N/A:H"), Some(7.5));
        assert_eq!(score("PR:N/UI:R/S:C/C:L/I:L/A:N"), Some(6.1));
        assert_eq!(score("PR:N"), None);
    }
}
