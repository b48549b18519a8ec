//! Properties of a source message that a replicator must not forward.
//!
//! Based on how brokers and proxies of 4.9 to 5.5 treat the names of Apache `MessageConst` on a send. A stored message
//! still carries properties of its past: a delivered delayed message its delay, a committed one its transaction. Every
//! property on which the target would act must be removed.

/// Treatment of a source property on its way to the target.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Disposition {
    /// Copied unchanged.
    Keep,
    /// Removed: the target sets its own, or it has a meaning only at the source.
    Strip,
    /// Removed because the target would act on it, but recorded so that it can be restored and audited.
    StripAndRemember,
}

/// Treatment of a property, based on how brokers and proxies use the names of Apache `MessageConst`.
#[must_use]
pub fn reserved(name: &[u8], value: &[u8]) -> Disposition {
    match name {
        // Would delay the copy again or cancel another delayed message; also the source's own records of the delay.
        b"DELAY" | b"TIMER_DELAY_LEVEL" | b"TIMER_DELAY_MS" | b"TIMER_DELAY_SEC" | b"TIMER_DELIVER_MS"
        | b"TIMER_DEL_UNIQKEY" | b"TIMER_DEQUEUE_MS" | b"TIMER_ENQUEUE_MS" | b"TIMER_OUT_MS" | b"TIMER_ROLL_TIMES" => {
            Disposition::StripAndRemember
        }
        // Would make the copy a half message that nobody ever commits; also the source's own records of the half
        // message.
        b"TRAN_MSG"
        | b"PGROUP"
        | b"CHECK_IMMUNITY_TIME_IN_SECONDS"
        | b"TRANSACTION_CHECK_TIMES"
        | b"TRAN_PREPARED_QUEUE_OFFSET" => Disposition::StripAndRemember,
        // Original topic and queue of a delayed or half message: overwritten if the target redirects the copy.
        b"REAL_QID" | b"REAL_TOPIC" => Disposition::StripAndRemember,
        // Would dispatch the copy to more queues of the target. A caller that wants this adds it again.
        b"INNER_MULTI_DISPATCH" => Disposition::StripAndRemember,
        // Would break the consume queue: both together are read as base and size of an inner batch.
        b"INNER_BASE" | b"INNER_NUM" | b"INNER_MULTI_QUEUE_OFFSET" => Disposition::Strip,
        // Lets a producer at the source lower the durability of the copy. All producers set true by default.
        b"WAIT" if value == b"true" => Disposition::Strip,
        b"WAIT" => Disposition::StripAndRemember,
        // Replaced by those of the target, set by the consumer that pulls, or refers to a position at the source.
        b"CLUSTER" | b"MSG_REGION" | b"TRACE_ON" | b"__CRC32#" | b"MAX_OFFSET" | b"MIN_OFFSET" | b"POP_CK"
        | b"POP_CK_OFFSET" => Disposition::Strip,
        _ if name.starts_with(b"__RMQ.TRANSIENT.") => Disposition::Strip,
        _ => Disposition::Keep,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn user_properties_are_kept() {
        for name in
            ["KEYS", "TAGS", "UNIQ_KEY", "__SHARDINGKEY", "MSG_TYPE", "__transactionId__", "DELAYED", "delay", "x"]
        {
            assert_eq!(reserved(name.as_bytes(), b"v"), Disposition::Keep, "{name}");
        }
        assert_eq!(reserved(b"__RMQ.TRANSIENT.TOPIC_SYS_FLAG", b"1"), Disposition::Strip);
    }

    #[test]
    fn only_a_lowered_wait_is_remembered() {
        assert_eq!(reserved(b"WAIT", b"true"), Disposition::Strip);
        assert_eq!(reserved(b"WAIT", b"false"), Disposition::StripAndRemember);
    }
}
