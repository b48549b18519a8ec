//! Keeps idle connections from taking the room of new ones, such as those of health checks.

use std::sync::Arc;

use actix_web::body::MessageBody;
use actix_web::dev::{ServiceRequest, ServiceResponse};
use actix_web::http::ConnectionType;
use actix_web::middleware::Next;
use rustix::process::{Resource, getrlimit};

const MAXIMUM: usize = 4_096;

/// The maximum number of connections over all workers. Each connection holds a clone, which counts them.
#[derive(Clone)]
pub(super) struct Limit(pub(super) Arc<usize>);

impl Limit {
    /// Leaves half of the process's files to brokers and targets.
    pub(super) fn new() -> Self {
        let share = getrlimit(Resource::Nofile).current.and_then(|files| usize::try_from(files / 2).ok());
        Self(share.unwrap_or(MAXIMUM).min(MAXIMUM).into())
    }
}

/// Middleware: closes a connection after its response while more than half of the room is taken.
pub(super) async fn shed<B: MessageBody>(
    request: ServiceRequest,
    next: Next<B>,
) -> Result<ServiceResponse<B>, actix_web::Error> {
    let is_crowded = request.conn_data::<Limit>().is_some_and(|Limit(limit)| Arc::strong_count(limit) > **limit / 2);
    let mut response = next.call(request).await?;
    if is_crowded {
        response.response_mut().head_mut().set_connection_type(ConnectionType::Close);
    }
    Ok(response)
}
