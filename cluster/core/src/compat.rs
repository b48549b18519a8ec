//! Reads the data of releases before [`OLDEST_VERSION`](crate::command::OLDEST_VERSION). Nothing here writes it.
//!
//! `command` and `state` decode versions 5 and 6, from the parts in [`crate::frozen`]. From version 7 on the live types
//! are the stored form. `replay` gives old log entries the effect that they had. ADR 52 describes the conversion.

mod command;
mod replay;
mod state;
#[cfg(test)]
mod tests;

pub use self::command::deserialize_v6;
