//! The names of the consistency models of registers, and which model implies which.

/// Direct implications between models, as (stronger, weaker).
pub static MAP: &[(&str, &str)] = &[
    ("linearizable", "sequential"),
    ("sequential", "causal-convergence"),
    ("sequential", "causal-memory"),
    ("causal-convergence", "causal"),
    ("causal-convergence", "monotonic-writes"),
    ("causal-convergence", "writes-follow-reads"),
    ("causal-memory", "causal"),
    ("causal-memory", "pram"),
    ("causal-memory", "writes-follow-reads"),
    ("causal", "read-your-writes"),
    ("pram", "read-your-writes"),
    ("pram", "monotonic-writes"),
    ("monotonic-writes", "monotonic-reads"),
    ("writes-follow-reads", "monotonic-reads"),
    ("linearizable", "2-atomicity"),
    ("linearizable", "bounded-staleness"),
];

/// Whether every history that satisfies `strong` satisfies `weak`.
pub fn implies(strong: &str, weak: &str) -> bool {
    strong == weak || MAP.iter().any(|(stronger, weaker)| *weaker == weak && implies(strong, stronger))
}

/// Whether `name` is a consistency model of registers.
pub fn is_model(name: &str) -> bool {
    name == "eventual-convergence" || implies("linearizable", name)
}
