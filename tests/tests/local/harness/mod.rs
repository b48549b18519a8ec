//! The test harness itself. Tests of the product build on it.

mod checker;
mod fault_proxy;
mod long_line;
