//! Decides which events of a queue have to arrive in order.

use causeway_core::bus::TargetSpec;
use causeway_rules::transform::Expression;
use causeway_targets::Event;

use super::backlog::Line;
use crate::open::Opened;
use crate::topics::hash;

pub(super) enum Order {
    /// All of them.
    Queue,
    None,
    /// Those with the same key. Keys share so many lines, so that a batch can have several.
    Key {
        expression: Option<Expression>,
        lines: u64,
    },
}

impl Order {
    pub(super) fn of(spec: &TargetSpec, opened: &Opened) -> Self {
        let lines = if opened.batch_size > 1 { spec.concurrency.into() } else { u64::MAX };
        match &opened.order_by {
            _ if spec.concurrency <= 1 => Self::Queue,
            None if !spec.extensions.keeps_order => Self::None,
            expression => Self::Key { expression: expression.clone(), lines },
        }
    }

    /// `event` is none for a message that is no event.
    pub(super) fn line(&self, event: Option<&Event>) -> Line {
        match self {
            Self::Queue => Some(0),
            Self::None => None,
            Self::Key { expression, lines } => {
                let event = event?;
                let chosen = event.render_optional(expression.as_ref()).ok().flatten();
                Some(hash(chosen.as_deref().or(event.finest_order_key().as_deref())?.as_bytes()) % lines)
            }
        }
    }
}
