//! The requests of migrations.

use causeway_api::migration::{AssessRequest, Assessment, FinishRequest, MigrationAccount, Reading};

use super::Book;

pub(super) fn add(book: &mut Book) {
    let (parts, answer) = (book.body::<AssessRequest>(), book.of::<Reading<Assessment>>());
    book.add("POST /v1/migrations/NAME:assess", parts, 200, vec![answer]);
    let (parts, answer) = (book.change::<FinishRequest>(), book.of::<Reading<MigrationAccount>>());
    book.add("POST /v1/migrations/NAME:finish", parts, 200, vec![answer]);
}
