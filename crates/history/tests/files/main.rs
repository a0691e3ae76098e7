//! Integration tests of history files: formats, imports, the recorder and error messages.

mod bodies;
mod corpus;
mod formats;
mod import;
mod labels;
mod lines;
mod recorder;
mod spellings;
mod tail;
