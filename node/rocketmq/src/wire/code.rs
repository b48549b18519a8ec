//! Request and response codes in use, named as in Apache `RequestCode`, `ResponseCode` and `RemotingSysResponseCode`.
//! The numbers come from rocketmq-rust; the test below checks them against Apache's.

pub mod request {
    use rocketmq_protocol::code::request_code::RequestCode;

    /// Pulls messages of a queue from an offset.
    pub const PULL_MESSAGE: i32 = RequestCode::PullMessage.to_i32();
    /// Finds messages of a topic by a key.
    pub const QUERY_MESSAGE: i32 = RequestCode::QueryMessage.to_i32();
    /// Committed offset of a group.
    pub const QUERY_CONSUMER_OFFSET: i32 = RequestCode::QueryConsumerOffset.to_i32();
    /// Sets the committed offset of a group.
    pub const UPDATE_CONSUMER_OFFSET: i32 = RequestCode::UpdateConsumerOffset.to_i32();
    /// Creates or changes a topic on one broker.
    pub const UPDATE_AND_CREATE_TOPIC: i32 = RequestCode::UpdateAndCreateTopic.to_i32();
    /// Creates or changes several topics on one broker.
    pub const UPDATE_AND_CREATE_TOPIC_LIST: i32 = RequestCode::UpdateAndCreateTopicList.to_i32();
    /// Creates or changes several groups on one broker.
    pub const UPDATE_AND_CREATE_SUBSCRIPTIONGROUP_LIST: i32 =
        RequestCode::UpdateAndCreateSubscriptionGroupList.to_i32();
    /// Settings of all topics of a broker.
    pub const GET_ALL_TOPIC_CONFIG: i32 = RequestCode::GetAllTopicConfig.to_i32();
    /// Configuration of a broker.
    pub const GET_BROKER_CONFIG: i32 = RequestCode::GetBrokerConfig.to_i32();
    /// Runtime counters and gauges of a broker.
    pub const GET_BROKER_RUNTIME_INFO: i32 = RequestCode::GetBrokerRuntimeInfo.to_i32();
    /// First offset stored at or after a time.
    pub const SEARCH_OFFSET_BY_TIMESTAMP: i32 = RequestCode::SearchOffsetByTimestamp.to_i32();
    /// End of a queue.
    pub const GET_MAX_OFFSET: i32 = RequestCode::GetMaxOffset.to_i32();
    /// Start of a queue.
    pub const GET_MIN_OFFSET: i32 = RequestCode::GetMinOffset.to_i32();
    /// Store time of the oldest message of a queue.
    pub const GET_EARLIEST_MSG_STORETIME: i32 = RequestCode::GetEarliestMsgStoreTime.to_i32();
    /// The message at a position of the commit log.
    pub const VIEW_MESSAGE_BY_ID: i32 = RequestCode::ViewMessageById.to_i32();
    /// Offset up to which messages of each delay level were delivered.
    pub const GET_ALL_DELAY_OFFSET: i32 = RequestCode::GetAllDelayOffset.to_i32();
    /// Number of messages with a timer, by topic.
    pub const GET_TIMER_METRICS: i32 = RequestCode::GetTimerMetrics.to_i32();
    /// All group offsets of a broker.
    pub const GET_ALL_CONSUMER_OFFSET: i32 = RequestCode::GetAllConsumerOffset.to_i32();
    /// Brokers and queues of a topic.
    pub const GET_ROUTEINFO_BY_TOPIC: i32 = RequestCode::GetRouteinfoByTopic.to_i32();
    /// Makes a client rebalance its consumers.
    pub const NOTIFY_CONSUMER_IDS_CHANGED: i32 = RequestCode::NotifyConsumerIdsChanged.to_i32();
    /// Clusters and brokers known to a name server.
    pub const GET_BROKER_CLUSTER_INFO: i32 = RequestCode::GetBrokerClusterInfo.to_i32();
    /// Creates or changes a consumer group on one broker.
    pub const UPDATE_AND_CREATE_SUBSCRIPTIONGROUP: i32 = RequestCode::UpdateAndCreateSubscriptionGroup.to_i32();
    /// All consumer groups of a broker.
    pub const GET_ALL_SUBSCRIPTIONGROUP_CONFIG: i32 = RequestCode::GetAllSubscriptionGroupConfig.to_i32();
    /// Minimum, maximum and last update of all queues of a topic on a broker.
    pub const GET_TOPIC_STATS_INFO: i32 = RequestCode::GetTopicStatsInfo.to_i32();
    /// Connected consumers of a group.
    pub const GET_CONSUMER_CONNECTION_LIST: i32 = RequestCode::GetConsumerConnectionList.to_i32();
    /// Names of the consumers of a group.
    pub const GET_CONSUMER_LIST_BY_GROUP: i32 = RequestCode::GetConsumerListByGroup.to_i32();
    /// Connected producers of all groups.
    pub const GET_ALL_PRODUCER_INFO: i32 = RequestCode::GetAllProducerInfo.to_i32();
    /// Producers of one group.
    pub const GET_PRODUCER_CONNECTION_LIST: i32 = RequestCode::GetProducerConnectionList.to_i32();
    /// One counter of a broker.
    pub const VIEW_BROKER_STATS_DATA: i32 = RequestCode::ViewBrokerStatsData.to_i32();
    /// Groups that a broker tells to pop.
    pub const GET_ALL_MESSAGE_REQUEST_MODE: i32 = RequestCode::GetAllMessageRequestMode.to_i32();
    /// Deletes a consumer group from one broker.
    pub const DELETE_SUBSCRIPTIONGROUP: i32 = RequestCode::DeleteSubscriptionGroup.to_i32();
    /// Offsets of a group in each queue of a broker, and the ends of these queues.
    pub const GET_CONSUME_STATS: i32 = RequestCode::GetConsumeStats.to_i32();
    /// Deletes a topic from one broker.
    pub const DELETE_TOPIC_IN_BROKER: i32 = RequestCode::DeleteTopicInBroker.to_i32();
    /// Deletes a topic from a name server.
    pub const DELETE_TOPIC_IN_NAMESRV: i32 = RequestCode::DeleteTopicInNamesrv.to_i32();
    /// Topics known to a name server.
    pub const GET_ALL_TOPIC_LIST_FROM_NAMESERVER: i32 = RequestCode::GetAllTopicListFromNameserver.to_i32();
    /// Topics of one cluster.
    pub const GET_TOPICS_BY_CLUSTER: i32 = RequestCode::GetTopicsByCluster.to_i32();
    /// Sends one message; the header has one-letter fields.
    pub const SEND_MESSAGE_V2: i32 = RequestCode::SendMessageV2.to_i32();
    /// Sends a batch to one queue.
    pub const SEND_BATCH_MESSAGE: i32 = RequestCode::SendBatchMessage.to_i32();
    /// Settings of one topic.
    pub const GET_TOPIC_CONFIG: i32 = RequestCode::GetTopicConfig.to_i32();
    /// Settings of one consumer group.
    pub const GET_SUBSCRIPTIONGROUP_CONFIG: i32 = RequestCode::GetSubscriptionGroupConfig.to_i32();
    /// Epochs of a broker in controller mode.
    pub const GET_BROKER_EPOCH_CACHE: i32 = RequestCode::GetBrokerEpochCache.to_i32();
    /// Limits and counters of groups for cold reads at a broker.
    pub const GET_COLD_DATA_FLOW_CTR_INFO: i32 = RequestCode::GetColdDataFlowCtrInfo.to_i32();
    /// Creates a user on one broker.
    pub const AUTH_CREATE_USER: i32 = RequestCode::AuthCreateUser.to_i32();
    /// Changes a user on one broker.
    pub const AUTH_UPDATE_USER: i32 = RequestCode::AuthUpdateUser.to_i32();
    /// All users of a broker, with their passwords.
    pub const AUTH_LIST_USER: i32 = RequestCode::AuthListUsers.to_i32();
    /// Adds permissions of a user on one broker; replaces those for the same resources.
    pub const AUTH_UPDATE_ACL: i32 = RequestCode::AuthUpdateAcl.to_i32();
    /// Deletes a permission of a user on one broker.
    pub const AUTH_DELETE_ACL: i32 = RequestCode::AuthDeleteAcl.to_i32();
    /// Permissions of all users of a broker.
    pub const AUTH_LIST_ACL: i32 = RequestCode::AuthListAcl.to_i32();

    macro_rules! names {
        ($($code:ident),* $(,)?) => { &[$(($code, stringify!($code))),*] };
    }

    const NAMES: &[(i32, &str)] = names![
        PULL_MESSAGE,
        QUERY_MESSAGE,
        QUERY_CONSUMER_OFFSET,
        UPDATE_CONSUMER_OFFSET,
        UPDATE_AND_CREATE_TOPIC,
        GET_ALL_TOPIC_CONFIG,
        GET_BROKER_CONFIG,
        GET_BROKER_RUNTIME_INFO,
        SEARCH_OFFSET_BY_TIMESTAMP,
        GET_MAX_OFFSET,
        GET_MIN_OFFSET,
        GET_EARLIEST_MSG_STORETIME,
        VIEW_MESSAGE_BY_ID,
        GET_ALL_DELAY_OFFSET,
        GET_TIMER_METRICS,
        GET_ALL_CONSUMER_OFFSET,
        GET_ROUTEINFO_BY_TOPIC,
        NOTIFY_CONSUMER_IDS_CHANGED,
        GET_BROKER_CLUSTER_INFO,
        UPDATE_AND_CREATE_SUBSCRIPTIONGROUP,
        GET_ALL_SUBSCRIPTIONGROUP_CONFIG,
        GET_TOPIC_STATS_INFO,
        GET_CONSUMER_CONNECTION_LIST,
        GET_CONSUMER_LIST_BY_GROUP,
        GET_ALL_PRODUCER_INFO,
        GET_PRODUCER_CONNECTION_LIST,
        VIEW_BROKER_STATS_DATA,
        GET_ALL_MESSAGE_REQUEST_MODE,
        DELETE_SUBSCRIPTIONGROUP,
        GET_CONSUME_STATS,
        DELETE_TOPIC_IN_BROKER,
        DELETE_TOPIC_IN_NAMESRV,
        GET_ALL_TOPIC_LIST_FROM_NAMESERVER,
        GET_TOPICS_BY_CLUSTER,
        UPDATE_AND_CREATE_TOPIC_LIST,
        UPDATE_AND_CREATE_SUBSCRIPTIONGROUP_LIST,
        SEND_MESSAGE_V2,
        SEND_BATCH_MESSAGE,
        GET_TOPIC_CONFIG,
        GET_SUBSCRIPTIONGROUP_CONFIG,
        GET_BROKER_EPOCH_CACHE,
        GET_COLD_DATA_FLOW_CTR_INFO,
        AUTH_CREATE_USER,
        AUTH_UPDATE_USER,
        AUTH_LIST_USER,
        AUTH_UPDATE_ACL,
        AUTH_DELETE_ACL,
        AUTH_LIST_ACL,
    ];

    /// Name of a request, for errors. A gRPC method is its own name.
    #[must_use]
    pub fn name(request: &str) -> &str {
        let code = request.parse::<i32>().ok();
        let named = NAMES.iter().find(|(known, _)| code == Some(*known));
        named.map_or(request, |(_, name)| *name)
    }
}

pub mod response {
    use rocketmq_protocol::code::response_code::ResponseCode;

    /// Done.
    pub const SUCCESS: i32 = ResponseCode::Success.to_i32();
    /// Failed; the remark has the details.
    pub const SYSTEM_ERROR: i32 = ResponseCode::SystemError.to_i32();
    /// Refused because of load; the remark names the stage.
    pub const SYSTEM_BUSY: i32 = ResponseCode::SystemBusy.to_i32();
    /// The server does not support the request.
    pub const REQUEST_CODE_NOT_SUPPORTED: i32 = ResponseCode::RequestCodeNotSupported.to_i32();
    /// Stored, but not flushed in time.
    pub const FLUSH_DISK_TIMEOUT: i32 = ResponseCode::FlushDiskTimeout.to_i32();
    /// Stored, but no slave is available.
    pub const SLAVE_NOT_AVAILABLE: i32 = ResponseCode::SlaveNotAvailable.to_i32();
    /// Stored, but no slave acknowledged in time.
    pub const FLUSH_SLAVE_TIMEOUT: i32 = ResponseCode::FlushSlaveTimeout.to_i32();
    /// The message violates a rule or limit.
    pub const MESSAGE_ILLEGAL: i32 = ResponseCode::MessageIllegal.to_i32();
    /// The broker cannot serve now: slave, shutting down, disk full.
    pub const SERVICE_NOT_AVAILABLE: i32 = ResponseCode::ServiceNotAvailable.to_i32();
    /// The proxy needs the broker name.
    pub const VERSION_NOT_SUPPORTED: i32 = ResponseCode::VersionNotSupported.to_i32();
    pub const NO_PERMISSION: i32 = ResponseCode::NoPermission.to_i32();
    /// The topic does not exist.
    pub const TOPIC_NOT_EXIST: i32 = ResponseCode::TopicNotExist.to_i32();
    /// No message at that offset yet.
    pub const PULL_NOT_FOUND: i32 = ResponseCode::PullNotFound.to_i32();
    /// Pull again from the offset in the response.
    pub const PULL_RETRY_IMMEDIATELY: i32 = ResponseCode::PullRetryImmediately.to_i32();
    /// The offset is outside the queue.
    pub const PULL_OFFSET_MOVED: i32 = ResponseCode::PullOffsetMoved.to_i32();
    /// The group has no offset.
    pub const QUERY_NOT_FOUND: i32 = ResponseCode::QueryNotFound.to_i32();
    /// The subscription does not exist.
    pub const SUBSCRIPTION_NOT_EXIST: i32 = ResponseCode::SubscriptionNotExist.to_i32();
    /// The group does not exist.
    pub const SUBSCRIPTION_GROUP_NOT_EXIST: i32 = ResponseCode::SubscriptionGroupNotExist.to_i32();
    /// A field of the request has an invalid value.
    pub const INVALID_PARAMETER: i32 = ResponseCode::InvalidParameter.to_i32();
    /// The group has no connected consumer.
    pub const CONSUMER_NOT_ONLINE: i32 = ResponseCode::ConsumerNotOnline.to_i32();
    /// The static topic's queue has another leader.
    pub const NOT_LEADER_FOR_QUEUE: i32 = ResponseCode::NotLeaderForQueue.to_i32();
    /// The server is shutting down: use another connection.
    pub const GO_AWAY: i32 = ResponseCode::GoAway.to_i32();
}

#[cfg(test)]
mod tests {
    use super::{request, response};

    #[test]
    fn codes_are_those_of_apache() {
        let requests = [
            (request::PULL_MESSAGE, 11),
            (request::QUERY_MESSAGE, 12),
            (request::QUERY_CONSUMER_OFFSET, 14),
            (request::UPDATE_CONSUMER_OFFSET, 15),
            (request::UPDATE_AND_CREATE_TOPIC, 17),
            (request::GET_ALL_TOPIC_CONFIG, 21),
            (request::GET_BROKER_CONFIG, 26),
            (request::GET_BROKER_RUNTIME_INFO, 28),
            (request::SEARCH_OFFSET_BY_TIMESTAMP, 29),
            (request::GET_ALL_DELAY_OFFSET, 45),
            (request::GET_TIMER_METRICS, 61),
            (request::GET_MAX_OFFSET, 30),
            (request::GET_MIN_OFFSET, 31),
            (request::GET_EARLIEST_MSG_STORETIME, 32),
            (request::VIEW_MESSAGE_BY_ID, 33),
            (request::GET_ALL_CONSUMER_OFFSET, 43),
            (request::GET_ROUTEINFO_BY_TOPIC, 105),
            (request::NOTIFY_CONSUMER_IDS_CHANGED, 40),
            (request::GET_BROKER_CLUSTER_INFO, 106),
            (request::UPDATE_AND_CREATE_SUBSCRIPTIONGROUP, 200),
            (request::GET_ALL_SUBSCRIPTIONGROUP_CONFIG, 201),
            (request::GET_TOPIC_STATS_INFO, 202),
            (request::GET_CONSUMER_CONNECTION_LIST, 203),
            (request::GET_ALL_TOPIC_LIST_FROM_NAMESERVER, 206),
            (request::DELETE_SUBSCRIPTIONGROUP, 207),
            (request::GET_CONSUME_STATS, 208),
            (request::DELETE_TOPIC_IN_BROKER, 215),
            (request::DELETE_TOPIC_IN_NAMESRV, 216),
            (request::GET_TOPICS_BY_CLUSTER, 224),
            (request::UPDATE_AND_CREATE_TOPIC_LIST, 18),
            (request::UPDATE_AND_CREATE_SUBSCRIPTIONGROUP_LIST, 225),
            (request::SEND_MESSAGE_V2, 310),
            (request::SEND_BATCH_MESSAGE, 320),
            (request::GET_TOPIC_CONFIG, 351),
            (request::GET_SUBSCRIPTIONGROUP_CONFIG, 352),
            (request::GET_BROKER_EPOCH_CACHE, 1007),
            (request::GET_COLD_DATA_FLOW_CTR_INFO, 2003),
            (request::AUTH_CREATE_USER, 3001),
            (request::AUTH_UPDATE_USER, 3002),
            (request::AUTH_LIST_USER, 3005),
            (request::AUTH_UPDATE_ACL, 3007),
            (request::AUTH_DELETE_ACL, 3008),
            (request::AUTH_LIST_ACL, 3010),
        ];
        let responses = [
            (response::SUCCESS, 0),
            (response::SYSTEM_ERROR, 1),
            (response::SYSTEM_BUSY, 2),
            (response::REQUEST_CODE_NOT_SUPPORTED, 3),
            (response::FLUSH_DISK_TIMEOUT, 10),
            (response::SLAVE_NOT_AVAILABLE, 11),
            (response::FLUSH_SLAVE_TIMEOUT, 12),
            (response::MESSAGE_ILLEGAL, 13),
            (response::SERVICE_NOT_AVAILABLE, 14),
            (response::VERSION_NOT_SUPPORTED, 15),
            (response::NO_PERMISSION, 16),
            (response::TOPIC_NOT_EXIST, 17),
            (response::PULL_NOT_FOUND, 19),
            (response::PULL_RETRY_IMMEDIATELY, 20),
            (response::PULL_OFFSET_MOVED, 21),
            (response::QUERY_NOT_FOUND, 22),
            (response::SUBSCRIPTION_NOT_EXIST, 24),
            (response::SUBSCRIPTION_GROUP_NOT_EXIST, 26),
            (response::INVALID_PARAMETER, 29),
            (response::CONSUMER_NOT_ONLINE, 206),
            (response::NOT_LEADER_FOR_QUEUE, 501),
            (response::GO_AWAY, 1500),
        ];
        for (code, _) in requests {
            let code = code.to_string();
            assert_ne!(request::name(&code), code, "it has no name");
        }
        assert_eq!(["30", "ReceiveMessage"].map(request::name), ["GET_MAX_OFFSET", "ReceiveMessage"]);
        for (ours, apache) in requests.into_iter().chain(responses) {
            assert_eq!(ours, apache);
        }
    }
}
