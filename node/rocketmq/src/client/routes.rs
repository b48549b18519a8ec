//! Routes of topics, from the cache or from the name servers.

use std::sync::Arc;

use super::Client;
use crate::directory::MAX_AGE;
use crate::error::{Class, Error};
use crate::route::Route;

impl Client {
    /// Route of a topic, cached for 30 s. An older route is still returned while a new one is fetched in the
    /// background.
    pub async fn route(&self, topic: &str) -> Result<Arc<Route>, Error> {
        // Boxed, because every request contains this future.
        let Some(cached) = self.inner.directory.cached(topic) else { return Box::pin(self.refresh_route(topic)).await };
        if cached.refresh {
            let (client, topic) = (self.clone(), topic.to_owned());
            // Bounded: at most one per topic every five seconds, each limited by its request timeouts.
            tokio::spawn(async move {
                if client.confirmed_route(&topic, MAX_AGE / 3).await.is_none()
                    && let Err(error) = Box::pin(client.fetch_route(&topic)).await
                {
                    tracing::debug!(%topic, %error, "failed to refresh the route, still using the old one");
                }
            });
        }
        Ok(cached.route)
    }

    /// Fetches the route now, from all name servers.
    pub async fn refresh_route(&self, topic: &str) -> Result<Arc<Route>, Error> {
        let fetched = self.fetch_route(topic).await;
        if let Err(Error::TopicMissing { .. }) = &fetched {
            self.inner.directory.forget(topic);
        }
        fetched
    }

    async fn fetch_route(&self, topic: &str) -> Result<Arc<Route>, Error> {
        let fetched = self.read_route(topic).await;
        self.note_route(topic, &fetched);
        fetched
    }

    async fn read_route(&self, topic: &str) -> Result<Arc<Route>, Error> {
        let mut route = match self.combined_route(topic).await {
            Err(error) if error.class() == Some(Class::TopicMissing) => {
                return Err(Error::TopicMissing { topic: topic.to_owned() });
            }
            answered => answered?,
        };
        if route.has_ambiguous_masters()
            && let Ok(brokers) = self.brokers_of_name_servers().await
        {
            route.resolve_masters(&brokers);
        }
        if let Some(cluster) = self.cluster()
            && route.keep_cluster(&cluster)
        {
            return Err(Error::TopicMissing { topic: topic.to_owned() });
        }
        let (route, changed) = self.inner.directory.keep(route);
        for address in changed {
            tracing::info!(%topic, %address, "the master of a broker changed");
            self.inner.sessions.retire(&address);
        }
        Ok(route)
    }
}
