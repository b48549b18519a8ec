//! Reads the offsets of a consumer group, without joining it.

use kafka_protocol::messages::offset_fetch_request::OffsetFetchRequestTopic;
use kafka_protocol::messages::{FindCoordinatorRequest, GroupId, OffsetFetchRequest};

use super::connection::Connection;
use super::{KafkaCluster, KafkaTopic, judge, malformed};
use crate::Outcome;
use crate::guard::Address;

impl KafkaCluster {
    /// The partitions in which a group has committed an offset, each with that offset.
    ///
    /// # Errors
    /// A request failed. The first one for any group of a cluster does: it makes the brokers create their table.
    pub async fn group_offsets(&self, topic: &KafkaTopic, group: &str) -> Result<Vec<(i32, i64)>, Outcome> {
        let found = self.ask_any(&FindCoordinatorRequest::default().with_key(group.to_owned().into()), 3).await?;
        judge(found.error_code)?;
        let port = found.port.try_into().map_err(|_| malformed())?;
        let mut coordinator = Connection::open(self, &Address { host: found.host.to_ascii_lowercase(), port }).await?;
        let wanted = OffsetFetchRequestTopic::default()
            .with_name(topic.name.clone())
            .with_partition_indexes(topic.partitions().collect());
        let request = OffsetFetchRequest::default()
            .with_group_id(GroupId(group.to_owned().into()))
            .with_topics(Some(vec![wanted]));
        let answer = coordinator.call(&request, 7).await?;
        judge(answer.error_code)?;
        let partitions = answer.topics.iter().flat_map(|topic| &topic.partitions);
        partitions.clone().try_for_each(|each| judge(each.error_code))?;
        let offsets = partitions.map(|each| (each.partition_index, each.committed_offset));
        Ok(offsets.filter(|(_, offset)| *offset >= 0).collect())
    }
}
