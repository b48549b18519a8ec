//! Switchovers and failovers. Each begins with its [`plan`].
//!
//! The [`driver`] carries out their steps: `opening` and closing topics, [`draining`], and `deliver` for delayed
//! messages. A switchover has a [`deadline`], and `unopened` opens the brokers that an operation had to leave. After
//! a failover, [`divergence`] finds the messages that stayed behind.

pub mod deadline;
mod deliver;
pub mod divergence;
pub mod draining;
pub mod driver;
mod opening;
pub mod plan;
mod unopened;
