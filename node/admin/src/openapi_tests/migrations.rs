//! The requests of migrations, and those that restore protection after a loss.

use causeway_api::change::{ChangePlan, RefillQuery};
use causeway_api::instance::ReplaceQuery;
use causeway_api::migration::{AssessRequest, Assessment, FinishRequest, MigrationAccount, Reading};
use causeway_api::moves::MoveList;
use causeway_api::own_offsets::{TranslateOffsets, TranslatedOffsets};
use causeway_api::topic_move::MoveTopics;

use super::{Book, Parts};

pub(super) fn add(book: &mut Book) {
    let (parts, answer) = (book.body::<AssessRequest>(), book.of::<Reading<Assessment>>());
    book.add("POST /v1/migrations/NAME:assess", parts, 200, vec![answer]);
    let (parts, answer) = (book.change::<FinishRequest>(), book.of::<Reading<MigrationAccount>>());
    book.add("POST /v1/migrations/NAME:finish", parts, 200, vec![answer]);
    let (query, answer) = (book.query::<ReplaceQuery>(), book.of::<ChangePlan>());
    book.add("POST /v1/instances/NAME:replace", query, 200, vec![answer]);
    let (query, answer) = (book.query::<RefillQuery>(), book.of::<ChangePlan>());
    book.add("POST /v1/links/NAME:refill", query, 200, vec![answer]);
    let (parts, answer) = (book.change::<MoveTopics>(), book.of::<ChangePlan>());
    book.add("POST /v1/links/NAME:move-topics", parts, 200, vec![answer]);
    let answer = book.of::<MoveList>();
    book.add("GET /v1/links/NAME/moves", Parts::default(), 200, vec![answer]);
    let (parts, answer) = (book.body::<TranslateOffsets>(), book.of::<TranslatedOffsets>());
    book.add("POST /v1/links/NAME:translate-offsets", parts, 200, vec![answer]);
}
