//! Messages of the sandbox. The body of an order follows from its lane and number, so a copy is compared byte by byte
//! without a record of what was sent.

use std::fmt;

use crate::place::Place;

/// A queue of the region that acknowledged an order. Orders of one lane keep their order, also after a failover.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Lane {
    pub(crate) origin: Place,
    pub(crate) queue: u32,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Order {
    pub(crate) lane: Lane,
    /// Number within the lane, from 0 without gaps.
    pub(crate) sequence: u64,
}

/// The id of the order, such as `qingdao-3-1042`.
impl fmt::Display for Order {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}-{}-{}", self.lane.origin, self.lane.queue, self.sequence)
    }
}

/// Start of every body.
const PREFIX: &str = "{\"order\":\"";

impl Order {
    /// JSON of about 300 bytes.
    #[must_use]
    pub(crate) fn body(self) -> Vec<u8> {
        let Self { lane: Lane { origin, queue }, sequence } = self;
        let seed = mix(u64::from(origin == Place::Hohhot) << 63 | u64::from(queue) << 48 | sequence);
        let mut body = format!(
            "{PREFIX}{self}\",\"customer\":{},\"amount_cents\":{},\"note\":\"",
            seed % 100_000,
            (seed >> 20) % 1_000_000,
        );
        let mut filler = seed;
        while body.len() < 280 {
            filler = mix(filler);
            body.push_str(&format!("{filler:016x}"));
        }
        body.push_str("\"}");
        body.into_bytes()
    }

    /// Three of four orders are paid.
    #[must_use]
    pub(crate) fn tag(self) -> &'static str {
        if self.sequence % 4 == 3 { "shipped" } else { "paid" }
    }

    /// Reads an order from its body.
    ///
    /// # Errors
    /// A description of the difference, when the bytes are not exactly the body of the order that they name.
    pub(crate) fn parse(body: &[u8]) -> Result<Self, String> {
        let text = std::str::from_utf8(body).map_err(|_| "the body is not text".to_owned())?;
        let rest = text.strip_prefix(PREFIX).ok_or("the body is not an order")?;
        let (id, _) = rest.split_once('"').ok_or("the body is cut short")?;
        let (origin, numbers) = id.split_once('-').ok_or("the order has no queue")?;
        let (queue, sequence) = numbers.split_once('-').ok_or("the order has no number")?;
        let order = Self {
            lane: Lane {
                origin: Place::named(origin).ok_or("the order's region is unknown")?,
                queue: queue.parse().map_err(|_| "the order's queue is not a number".to_owned())?,
            },
            sequence: sequence.parse().map_err(|_| "the order's sequence is not a number".to_owned())?,
        };
        if order.body() == body { Ok(order) } else { Err(format!("the body of order {id} was altered")) }
    }
}

/// A fixed mixing function (the finaliser of SplitMix64), so that bodies differ in every byte.
fn mix(value: u64) -> u64 {
    let value = (value.wrapping_add(0x9e37_79b9_7f4a_7c15) ^ (value >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    (value ^ (value >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb) ^ (value >> 31)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_body_is_parsed_and_an_altered_byte_is_found() {
        let order = Order { lane: Lane { origin: Place::Hohhot, queue: 3 }, sequence: 1042 };
        let body = order.body();
        assert_eq!(Order::parse(&body), Ok(order));
        for position in 0..body.len() {
            let mut altered = body.clone();
            altered[position] ^= 1;
            assert!(Order::parse(&altered) != Ok(order), "byte {position}");
        }
    }
}
