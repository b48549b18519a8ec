//! Forms of version 6, which release 0.1.0 of commit 1be1329 wrote. Older forms use the parts that did not change.

mod access;
mod bus;
mod instance;
mod link;
mod stream;

use std::net::IpAddr;
use std::ops::Range;
use std::sync::Arc;

pub(crate) use self::access::*;
pub(crate) use self::bus::*;
pub(crate) use self::instance::*;
pub(crate) use self::link::*;
pub(crate) use self::stream::*;
use super::identifiers::*;
use super::{Frozen, Map, frozen};
