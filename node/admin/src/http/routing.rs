//! Declares a route once, for the router, the permission check and the OpenAPI document (ADR 45).
//!
//! ```text
//! Route::post("/v1/links/{name}:pause", pause, Permission::Operator)
//!     .query::<ChangeQuery>()
//!     .answer::<LinkView>()
//!     .plan::<ChangePlan>()
//! ```

pub(crate) mod schema;

use std::collections::HashMap;

use actix_web::dev::ServiceRequest;
use actix_web::http::Method;
use actix_web::{FromRequest, Handler, HttpRequest, Resource, web};

use self::schema::{Part, Schema};
use crate::http::answer::{Answer, Error};
use crate::http::permission::{Needs, Permission, unrouted};

/// A method and a path, with their handler, permission and types.
pub(crate) struct Route {
    pub(crate) method: Method,
    /// `{name}` matches any text without `/` and `:`, and `{name:REGEX}` what the expression matches.
    pub(crate) path: String,
    pub(crate) parts: Vec<Part>,
    needs: Needs,
    handler: actix_web::Route,
}

macro_rules! constructors {
    ($($name:ident: $method:ident),+) => {$(
        pub(crate) fn $name<A: FromRequest + 'static>(
            path: &str,
            handler: impl Handler<A, Output: actix_web::Responder + 'static>,
            permission: Permission,
        ) -> Self {
            let (method, handler) = (Method::$method, web::method(Method::$method).to(handler));
            let needs = Needs { permission, puts_events: false };
            Self { method, path: path.to_owned(), parts: Vec::new(), needs, handler }
        }
    )+};
}

impl Route {
    constructors!(get: GET, head: HEAD, post: POST, put: PUT, delete: DELETE);

    /// Exempts the route from the user's rate limit. The broker limits the rate of events.
    pub(crate) fn puts_events(mut self) -> Self {
        self.needs.puts_events = true;
        self
    }

    pub(crate) fn query<T: Schema>(self) -> Self {
        self.with(Part::Query(T::TYPE))
    }

    pub(crate) fn body<T: Schema>(self) -> Self {
        self.with(Part::Body { of: T::TYPE, is_required: true })
    }

    pub(crate) fn optional_body<T: Schema>(self) -> Self {
        self.with(Part::Body { of: T::TYPE, is_required: false })
    }

    /// Says that a POST checks the header `If-Match`. For PUT and DELETE the document always has it.
    pub(crate) fn if_match(self) -> Self {
        self.with(Part::IfMatch)
    }

    /// JSON with status 200.
    pub(crate) fn answer<T: Schema>(self) -> Self {
        self.answer_as::<T>(schema::JSON)
    }

    /// Any media type with status 200.
    pub(crate) fn answer_as<T: Schema>(self, media_type: &'static str) -> Self {
        self.with(Part::Answer { of: T::TYPE, status: 200, media_type })
    }

    /// JSON with status 201.
    pub(crate) fn created<T: Schema>(self) -> Self {
        self.with(Part::Answer { of: T::TYPE, status: 201, media_type: schema::JSON })
    }

    /// The answer of a dry run, if it has another type than that of the change.
    pub(crate) fn plan<T: Schema>(self) -> Self {
        self.with(Part::Plan(T::TYPE))
    }

    fn with(mut self, part: Part) -> Self {
        self.parts.push(part);
        self
    }

    #[cfg(test)]
    pub(crate) fn is_public(&self) -> bool {
        self.needs.permission == Permission::Public
    }
}

/// Adds routes to the router, and their [`Permissions`] to its data. Paths are tried in the order of their first route.
pub(crate) fn register(config: &mut web::ServiceConfig, routes: Vec<Route>) {
    let mut permissions = Permissions::default();
    let mut resources: Vec<(String, Vec<actix_web::Route>)> = Vec::new();
    for Route { method, path, needs, handler, .. } in routes {
        let pattern = pattern(&path);
        permissions.0.entry(pattern.clone()).or_default().push((method, needs));
        match resources.iter_mut().find(|(known, _)| *known == pattern) {
            Some((_, handlers)) => handlers.push(handler),
            None => resources.push((pattern, vec![handler])),
        }
    }
    for (pattern, handlers) in resources {
        config.service(handlers.into_iter().fold(resource(&pattern), Resource::route));
    }
    config.app_data(permissions);
}

/// The router's form of a path. Without an expression, a name would also match the `:verb` behind it.
fn pattern(path: &str) -> String {
    let piece = |piece: &str| match piece.rsplit_once('{') {
        Some((_, name)) if !name.contains(':') => piece.replace('}', ":[^/:]+}"),
        _ => piece.to_owned(),
    };
    path.split_inclusive('}').map(piece).collect()
}

/// Requirements of the declared routes, by their patterns in the router.
#[derive(Default)]
pub(crate) struct Permissions(HashMap<String, Vec<(Method, Needs)>>);

impl Permissions {
    /// True if all routes of the path are public, and the request spells it as declared.
    pub(crate) fn is_public(&self, request: &ServiceRequest) -> bool {
        let is_public = |(_, needs): &(Method, Needs)| needs.permission == Permission::Public;
        self.0.get(request.path()).is_some_and(|routes| routes.iter().all(is_public))
    }

    /// Asks the router which route will get the request, so that both cannot read a path differently.
    pub(crate) fn needs(&self, request: &ServiceRequest) -> Needs {
        // Uses the text that routes are matched with. The raw path may contain percent-encoded letters.
        let path = request.match_info().as_str();
        let routes = request.resource_map().match_pattern(path).and_then(|pattern| self.0.get(&pattern));
        let route = routes.and_then(|routes| routes.iter().find(|(method, _)| method == request.method()));
        route.map_or_else(|| unrouted::needs(request.method(), path), |(_, needs)| *needs)
    }
}

/// Resource that rejects other methods with [`Error::NoSuchMethod`]. Only pages use it directly.
pub(crate) fn resource(path: &str) -> Resource {
    web::resource(path).default_service(web::to(no_such_method))
}

async fn no_such_method(request: HttpRequest) -> Answer {
    Err(Error::NoSuchMethod(format!("{} {}", request.method(), request.path())))
}
