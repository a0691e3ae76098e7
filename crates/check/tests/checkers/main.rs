//! The integration tests of all checkers, in one binary to save link time.

mod brute_force;
#[path = "../../src/txn/picture/card_text.rs"]
mod card_text;
mod certificates;
mod certify;
mod codecs;
mod common;
mod compound;
mod conditions;
mod consistency;
mod corpus;
mod cost;
mod explanations;
mod histories_page;
mod logs;
mod lost_writes;
mod models_page;
mod object_costs;
mod objects;
mod planted;
mod priority_queue;
mod scenario;
mod scenario_objects;
mod simulated;
mod stopped;
mod stream;
mod timed;
mod txn_brute_force;
mod txn_levels;
mod txn_meaning;
mod txn_names;
mod txn_planted;
mod txn_solve;
mod unknown_outcomes;
mod witnesses;
mod work;
