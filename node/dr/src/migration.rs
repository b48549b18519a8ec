//! The beginning and the end of a migration. Only reads from instances, and stores nothing.
//!
//! `survey` reads an instance, with its `clients`, and reports its [`Progress`]. [`assess`] describes it with
//! `obstacles` and `waves`. [`finish`] adds the `copies` that streams have made, and judges in `account` and `waiting`.

mod account;
pub mod assess;
mod bandwidth;
mod clients;
mod copies;
pub mod finish;
mod obstacles;
mod progress;
mod survey;
#[cfg(test)]
mod tests;
mod waiting;
mod waves;

pub use progress::Progress;
