//! Findings about what Causeway cannot do at a hosted instance.

use super::{Finding, any};
use crate::observe::Facts;

pub(super) fn find(Facts { asker, link, .. }: &Facts<'_>) -> Vec<Finding> {
    let open = any(link.ends().into_iter().filter(|at| !asker.whole.can_close(at)).cloned(), Finding::CannotClose);
    let unlisted = asker.whole.hosted(&link.primary).map(|_| Finding::GroupsUnlisted);
    open.into_iter().chain(unlisted).collect()
}
