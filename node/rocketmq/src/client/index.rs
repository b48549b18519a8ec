//! Looks up messages by their keys in the index of a broker (QUERY_MESSAGE).
//!
//! Clients give each message such a key (`UNIQ_KEY`). It survives when the broker moves a delayed message to its topic,
//! and when the message is copied. The index lags slightly behind the newest messages.

use super::Client;
use super::broker::if_supported;
use crate::error::{Class, Error};
use crate::wire::code::request;
use crate::wire::frame::Fields;
use crate::wire::properties::UNIQUE_KEY;
use crate::wire::record::{Record, decode_all};

/// Field that says whether the key is a unique one.
pub(super) const UNIQUE_KEY_QUERY: &str = "_UNIQUE_KEY_QUERY";

/// Maximum number of index entries that the broker reads. Keys share an entry only if their hashes collide.
const MAX_MESSAGES: u32 = 32;

impl Client {
    /// Messages of a topic with this unique key on a broker; `None` if the broker refuses the request.
    ///
    /// # Errors
    /// [`Error`] if the broker does not respond. A broker without an index responds as if it had no such message.
    pub async fn messages_of_key(
        &self,
        broker: &str,
        topic: &str,
        unique_key: &str,
    ) -> Result<Option<Vec<Record>>, Error> {
        let mut found = self.query_index(broker, topic, unique_key, true).await?;
        found
            .iter_mut()
            .for_each(|all| all.retain(|record| record.property(UNIQUE_KEY) == Some(unique_key.as_bytes())));
        Ok(found)
    }

    /// Like [`Self::messages_of_key`], for one of the keys that a producer has set. Returns the latest messages.
    ///
    /// # Errors
    /// [`Error`] if the broker does not respond.
    pub async fn messages_with_key(&self, broker: &str, topic: &str, key: &str) -> Result<Option<Vec<Record>>, Error> {
        let mut found = self.query_index(broker, topic, key, false).await?;
        let has_key = |keys: &[u8]| keys.split(|byte| *byte == b' ').any(|each| each == key.as_bytes());
        if let Some(records) = &mut found {
            records.retain(|record| record.property("KEYS").is_some_and(has_key));
            records.sort_by_key(|record| record.physical_offset);
            records.dedup_by_key(|record| record.physical_offset);
        }
        Ok(found)
    }

    async fn query_index(
        &self,
        broker: &str,
        topic: &str,
        key: &str,
        unique: bool,
    ) -> Result<Option<Vec<Record>>, Error> {
        let mut fields = Fields::new();
        fields.push("topic", topic);
        fields.push("key", key);
        fields.push("maxNum", MAX_MESSAGES);
        fields.push("beginTimestamp", 0);
        fields.push("endTimestamp", i64::MAX);
        fields.push(UNIQUE_KEY_QUERY, if unique { "true" } else { "false" });
        let (master, answer) = match if_supported(self.ask_master_named(broker, request::QUERY_MESSAGE, fields).await) {
            Ok(Some(answered)) => answered,
            Ok(None) => return Ok(None),
            Err(error) if error.class() == Some(Class::NotFound) => return Ok(Some(Vec::new())),
            Err(error) => return Err(error),
        };
        decode_all(&answer.body).map(Some).map_err(|error| Error::malformed(&master, error.to_string()))
    }
}
