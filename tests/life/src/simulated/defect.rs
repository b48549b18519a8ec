//! Defects that prove the checkers. Each changes requests of the nodes, as a fault in their code would.

use std::cell::RefCell;
use std::net::SocketAddr;

use causeway_rocketmq::wire::batch::{self, Batch};
use causeway_rocketmq::wire::code::request;
use causeway_rocketmq::wire::frame::Frame;

use super::broker::Broker;
use super::serve::field;
use crate::act::TOPICS;

/// A request that no broker knows.
const REFUSED: i32 = 9_999;

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Defect {
    OffsetOneAhead,
    CopyWithoutBody,
    CopyTwice,
    BatchReversed,
    StandbyCreatedOpen,
    CloseNever,
    OpenNever,
    CopyNever,
}

impl Defect {
    pub(super) fn inject(self, broker: &RefCell<Broker>, asked: &mut Frame, from: SocketAddr) {
        let is_send = TOPICS.contains(&field(asked, "b"));
        let is_copy = is_send && asked.code == request::SEND_BATCH_MESSAGE;
        let changes_topic = asked.code == request::UPDATE_AND_CREATE_TOPIC && TOPICS.contains(&field(asked, "topic"));
        let opens = changes_topic && field(asked, "perm") == "6";
        match self {
            Self::OffsetOneAhead if asked.code == request::UPDATE_CONSUMER_OFFSET => {
                broker.borrow_mut().offset_error = 1
            }
            Self::CopyWithoutBody if is_copy => rewrite(asked, |messages| messages[0].body = "lost".into()),
            Self::CopyTwice if is_copy => drop(broker.borrow_mut().answer(asked, from)),
            Self::BatchReversed if is_copy => rewrite(asked, |messages| messages.reverse()),
            Self::StandbyCreatedOpen if changes_topic => {
                asked.fields.remove("perm");
                asked.fields.push("perm", 6);
            }
            Self::CloseNever if changes_topic && !opens && broker.borrow().instance == 0 => asked.code = REFUSED,
            Self::OpenNever if opens && broker.borrow().instance > 0 => asked.code = REFUSED,
            Self::CopyNever if is_send => asked.code = REFUSED,
            _ => {}
        }
    }
}

fn rewrite(asked: &mut Frame, change: impl FnOnce(&mut [batch::InnerMessage])) {
    let (mut messages, mut batch) = (Vec::from_iter(batch::decode(&asked.body).flatten()), Batch::new(4 << 20));
    change(&mut messages);
    for message in messages {
        batch.push(message.flag, &message.body, &message.properties).unwrap();
    }
    asked.body = batch.take();
}
