//! Reasons against moving topics to another link.

use serde::{Deserialize, Serialize};

use crate::name::Name;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum MoveRefusal {
    #[error("link {link} has no topic {topic}: `causeway link show {link}` lists its topics")]
    NoTopic { link: Name, topic: String },
    #[error("link {0} is not another link with the same source, target and direction: name a new link")]
    OtherInstances(Name),
    #[error("link {link} excludes topic {topic}: change its --exclude first, or name a new link")]
    Excluded { link: Name, topic: String },
    #[error("link {link} would rename, filter or transform topic {topic} differently: name a new link")]
    OtherCopies { link: Name, topic: String },
    #[error("topic {topic} has its primary at {primary}, and link {link} has not: move it alone to a new link")]
    OtherPrimary { link: Name, topic: String, primary: Name },
    #[error("link {0} has been through other failovers or refills than these topics: name a new link")]
    OtherPast(Name),
    #[error("link {0} fences users, and only it can lift that fence: switch back without --fence-users first")]
    Fenced(Name),
    #[error("link {0} follows another link to other instances: switch back first")]
    Following(Name),
    /// The link is not named, because the user may not see it.
    #[error("another link keeps the position of topic {0}: move it with `causeway link move-topics`")]
    Held(String),
}
