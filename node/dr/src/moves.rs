//! Switchovers and failovers.
//!
//! The [`driver`] carries out their steps: `opening` and closing topics, [`draining`], and `deliver` for delayed
//! messages.

mod deliver;
pub mod draining;
pub mod driver;
mod opening;
