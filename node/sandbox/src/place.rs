//! Names of the two regions, and of the things in them.

use std::fmt;

/// The topic in both regions.
pub(crate) const ORDERS: &str = "orders";

/// The consumer group.
pub(crate) const GROUP: &str = "billing";

pub(crate) const LINK: &str = "dr";

/// A region with RocketMQ. Its instance has the same name.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Place {
    /// The first primary.
    Qingdao,
    Hohhot,
}

impl Place {
    pub(crate) const BOTH: [Self; 2] = [Self::Qingdao, Self::Hohhot];

    pub(crate) fn named(name: &str) -> Option<Self> {
        Self::BOTH.into_iter().find(|place| place.name() == name)
    }

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Qingdao => "qingdao",
            Self::Hohhot => "hohhot",
        }
    }

    pub(crate) fn other(self) -> Self {
        match self {
            Self::Qingdao => Self::Hohhot,
            Self::Hohhot => Self::Qingdao,
        }
    }
}

impl fmt::Display for Place {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.pad(self.name())
    }
}
