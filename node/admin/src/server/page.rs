//! Serves the console: files embedded in the program. They need no token because they contain no data.
//!
//! There is no build step, and nothing is loaded from other sites. The console uses the same API as the command line.

use std::sync::{LazyLock, OnceLock};

use actix_web::http::header::{CACHE_CONTROL, CONTENT_ENCODING, ETAG, IF_NONE_MATCH, VARY};
use actix_web::{HttpRequest, HttpResponse, ResponseError as _, web};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use flate2::Compression;
use sha2::{Digest, Sha256};

use crate::eventbridge;
use crate::http::answer::{Error, gzip, takes_gzip};
use crate::http::routing;
use crate::state::AppState;

macro_rules! assets {
    ($($name:literal)*) => { &[$((concat!("/assets/", $name), include_str!(concat!("../console/", $name)))),*] };
}

const ASSETS: &[(&str, &str)] = assets!(
    "api.js" "audit.js" "bus-events.js" "bus-forms.js" "bus.js" "buses.js" "change.js" "chart.js" "charts.css"
    "bus-charts.js" "dead-letters.js" "event-streams.js" "link-moves.js" "migration.js" "parameters.js"
    "console.css" "console.js" "elements.js" "error-page.js" "faults.js" "form.js" "format.js" "forms.css"
    "headline.js" "instances.js" "link-changes.js" "link-tabs.js" "link.js" "links.js" "lists.js" "live.js"
    "message.js" "messages.js" "networks.js" "nodes.js" "overview.js" "parts.js" "sign-in.js" "site.js"
    "journey.js" "map.css" "map.js" "migration-report.js" "navigation.js" "node-problems.js" "protect.js" "recover.js" "stranded.js"
    "routes.js" "waves.js"
    "sites.js" "states.js" "stream-form.js" "stream.js" "streams.js" "texts.js" "users.js"
    "brokers.js" "cluster-changes.js" "link-drift.js" "link-maintenance.js" "link-settings.js"
    "long-work.js" "message-instances.js" "retire-queues.js" "sha256.js" "verify.js"
);

const OTHERS: [(&str, &str); 4] = [
    ("/", include_str!("../console/index.html")),
    ("/assets/zh.json", causeway_texts::CONSOLE),
    ("/favicon.svg", include_str!("../console/favicon.svg")),
    ("/openapi.json", include_str!("../../../../docs/openapi.json")),
];

static FILES: LazyLock<Vec<File>> = LazyLock::new(|| {
    let file = |&(path, content)| File { path, content, tag: OnceLock::new(), compressed: OnceLock::new() };
    OTHERS.iter().chain(ASSETS).map(file).collect()
});

/// Its tag and its compressed form are made when it is first requested.
struct File {
    path: &'static str,
    content: &'static str,
    tag: OnceLock<String>,
    compressed: OnceLock<Option<Vec<u8>>>,
}

fn find(path: &str) -> Option<&'static File> {
    FILES.iter().find(|file| file.path == path)
}

/// True if the path is a file of the console.
#[must_use]
pub(super) fn is_page(path: &str) -> bool {
    !path.starts_with("/v1/") && find(path).is_some()
}

pub(super) fn routes(config: &mut web::ServiceConfig) {
    let root = async |request: HttpRequest, site: web::Data<AppState>, payload: web::Payload| {
        if eventbridge::is_asked(&request) {
            eventbridge::handle(site, request, payload).await
        } else {
            answer(&request, "/")
        }
    };
    // EventBridge's SDKs only use this path.
    config.service(routing::resource("/").route(web::get().to(root)).route(web::post().to(eventbridge::handle)));
    let serve = async |request: HttpRequest| answer(&request, request.match_info().as_str());
    config.service(routing::resource("/{file:assets/.+|favicon.svg|openapi.json}").route(web::get().to(serve)));
}

/// The console's only document, for an address one folder down. Its paths are relative because of reverse proxies.
pub(super) fn console_below() -> HttpResponse {
    let [(_, document), ..] = OTHERS;
    HttpResponse::Ok().content_type("text/html; charset=utf-8").body(document.replace("=\"./", "=\"../"))
}

/// Browsers cache the files but revalidate them on each request, so that a new release is effective immediately.
fn answer(request: &HttpRequest, path: &str) -> HttpResponse {
    let Some(file) = find(path) else { return Error::NoSuchPath(path.to_owned()).error_response() };
    let header = |name| request.headers().get(name).and_then(|value| value.to_str().ok()).unwrap_or_default();
    let tag = file.tag.get_or_init(|| format!("W/\"{}\"", URL_SAFE_NO_PAD.encode(Sha256::digest(file.content))));
    let is_known = header(IF_NONE_MATCH) == tag;
    let mut response = if is_known { HttpResponse::NotModified() } else { HttpResponse::Ok() };
    response.insert_header((ETAG, tag.as_str())).insert_header((CACHE_CONTROL, "no-cache"));
    response.insert_header((VARY, "Accept,Accept-Encoding"));
    if is_known {
        return response.finish();
    }
    response.content_type(match path.rsplit('.').next() {
        Some("js") => "text/javascript; charset=utf-8",
        Some("css") => "text/css; charset=utf-8",
        Some("json") => "application/json",
        Some("svg") => "image/svg+xml",
        _ => "text/html; charset=utf-8",
    });
    let compress = || gzip(file.content.as_bytes(), Compression::default());
    match takes_gzip(request).then(|| file.compressed.get_or_init(compress).as_deref()).flatten() {
        Some(bytes) => response.insert_header((CONTENT_ENCODING, "gzip")).body(bytes),
        None => response.body(file.content),
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::{FILES, File, find, is_page};

    /// The content security policy blocks all of these, so they would fail silently.
    #[test]
    fn the_page_has_no_inline_script_or_style_and_nothing_from_elsewhere() {
        for File { path, content, .. } in FILES.iter() {
            for forbidden in [" style=\"", " onclick=", "<style", "javascript:", "innerHTML", "eval(", "document.write"]
            {
                assert!(!content.contains(forbidden), "{path} has {forbidden}");
            }
            let outside = content.replace("http://www.w3.org/", "");
            assert!(!outside.contains("http://") && !outside.contains("https://"), "{path} names another site");
        }
    }

    #[test]
    fn the_page_names_exactly_the_modules_of_its_first_view() {
        let modules = |path: &str, before: &str| -> Vec<&'static str> {
            let names = find(path).unwrap().content.split(before).skip(1).filter_map(|rest| rest.split('"').next());
            names.filter(|name| name.ends_with(".js")).collect()
        };
        let (mut imported, mut next) = (BTreeSet::new(), vec!["console.js", "overview.js"]);
        while let Some(name) = next.pop() {
            if imported.insert(name) {
                next.extend(modules(&format!("/assets/{name}"), " from \"./"));
            }
        }
        assert_eq!(BTreeSet::from_iter(modules("/", "\"./assets/")), imported, "change index.html");
    }

    #[test]
    fn whatever_the_page_loads_is_served() {
        for File { path, content, .. } in FILES.iter() {
            let is_loaded =
                |part: &&str| part.starts_with("/assets/") || part.starts_with("./") && *part != "./types.d.ts";
            for part in content.split(['"', '\'']).filter(is_loaded) {
                let wanted = part.replace("./", if *path == "/" { "/" } else { "/assets/" });
                assert!(is_page(wanted.split('#').next().unwrap()), "{path} loads {part}");
            }
        }
        assert!(is_page("/") && !is_page("/v1/status") && !is_page("/assets/") && !is_page("//"));
    }
}
