//! Serves the documentation pages of error codes, without a token because they are public.

use actix_web::http::header::ACCEPT;
use actix_web::{HttpRequest, HttpResponse, web};
use causeway_api::error::help;
use causeway_api::error_pages;
use causeway_core::error_code::ErrorCode;

use crate::http::{language, routing};
use crate::server::page;

pub(super) fn routes(config: &mut web::ServiceConfig) {
    for code in ErrorCode::ALL.iter().copied() {
        let serve = move |request: HttpRequest| async move { answer(&request, code) };
        config.service(routing::resource(&help(code)).route(web::get().to(serve)));
    }
}

/// A browser gets the console, which asks for the Markdown and shows it as a page.
fn answer(request: &HttpRequest, code: ErrorCode) -> HttpResponse {
    if request.headers().get(ACCEPT).is_some_and(|types| types.as_bytes().starts_with(b"text/html")) {
        return page::console_below();
    }
    HttpResponse::Ok().content_type("text/plain; charset=utf-8").body(error_pages::page(code, language::of(request)))
}
