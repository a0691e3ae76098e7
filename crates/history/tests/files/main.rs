//! Histories as people save them: formats, imports, and what is told of a file that is wrong.

mod bodies;
mod corpus;
mod formats;
mod import;
mod labels;
mod lines;
mod recorder;
mod spellings;
mod tail;
