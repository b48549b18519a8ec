//! Reasons against a shape of links.

use serde::{Deserialize, Serialize};

use crate::name::Name;

/// Other links are not named, because the user may not see them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum ShapeRefusal {
    #[error(
        "other links already connect topic {topic} of {one} and {other}, so messages could arrive twice: exclude the \
         topic, move it with `causeway link move-topics`, or delete one of the links"
    )]
    SecondPath { topic: String, one: Name, other: Name },
    #[error(
        "topic {topic} of {standby} is the standby of another link, so it would have two primaries: exclude the topic, \
         or give it another name with --prefix"
    )]
    SecondPrimary { topic: String, standby: Name },
    #[error("links {0} and {1} copy the same topics, and one follows the other by itself: keep only one in the site")]
    SameSite(Name, Name),
    #[error("{instance} is the primary of link {link}: fail over or switch over first")]
    IsPrimary { instance: Name, link: Name },
    #[error("{instance} already has topics of link {link}: choose another instance")]
    AlreadyLinked { instance: Name, link: Name },
    #[error("no link uses instance {0}, so there is nothing to replace")]
    NotLinked(Name),
}
