//! Samples every partition once a second, for the rates and the last hour in tables and charts.

use std::sync::Arc;
use std::time::Duration;

use causeway_core::state::State;
use causeway_replication::clock;
use causeway_runtime::status::StatusBoard;
use causeway_runtime::tasks::sharing::repeat_gently;
use causeway_runtime::telemetry::RateHistory;

/// Interval between samples.
const INTERVAL: Duration = Duration::from_secs(1);

/// Samples until dropped.
pub(super) async fn sample(view: impl Fn() -> Arc<State>, board: Arc<StatusBoard>, rates: Arc<RateHistory>) {
    repeat_gently(INTERVAL, || rates.sample(&view(), &board, clock::now())).await;
}
