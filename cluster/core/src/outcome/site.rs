//! Reasons for rejecting a command for a site.

use serde::{Deserialize, Serialize};

use crate::error_code::ErrorCode;
use crate::name::Name;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum SiteRefusal {
    #[error("site {0} already exists")]
    Exists(Name),
    #[error("there is no site {0}")]
    Missing(Name),
    /// The site is not named, because the user may not see it.
    #[error("link {0} belongs to a site: remove it there first; see causeway site list")]
    LinkInUse(Name),
    #[error("site {0} is being switched: wait until that is complete, or abort it")]
    InProgress(Name),
    #[error("site {0} is not being switched")]
    NotInProgress(Name),
    #[error("link {link} is not blocked in site {site}, so there is nothing to retry")]
    NotBlocked { site: Name, link: Name },
    #[error("link {link} has nothing left to do in site {site}, so there is nothing to skip")]
    NotPending { site: Name, link: Name },
}

impl SiteRefusal {
    pub(super) fn code(&self) -> ErrorCode {
        match self {
            Self::Exists(_) => ErrorCode::NameTaken,
            Self::Missing(_) => ErrorCode::NoSuchObject,
            Self::LinkInUse(_) => ErrorCode::ObjectInUse,
            Self::InProgress(_) | Self::NotInProgress(_) | Self::NotBlocked { .. } | Self::NotPending { .. } => {
                ErrorCode::CannotSwitch
            }
        }
    }
}
