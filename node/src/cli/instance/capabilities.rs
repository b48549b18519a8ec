//! Shows what Causeway can do at an instance.

use causeway_api::hosted::Capability;
use causeway_api::instance::{TriedCapability, Verdict};

use super::{Cell, Column, Table, Tone, own};

pub(super) fn table(tried: &[TriedCapability]) -> Table {
    let mut table =
        Table::new(vec![Column::left("CAPABILITY"), Column::left("RESULT"), Column::left("CONSEQUENCE").wrapped()]);
    for TriedCapability { capability, verdict, consequence } in tried {
        let result = match verdict {
            Verdict::Ok => Cell::toned("yes", Tone::Good),
            Verdict::Failed | Verdict::Warning => Cell::toned("no", Tone::Busy),
            Verdict::Unknown => Cell::toned("unknown", Tone::Quiet),
        };
        table.row(vec![own(words(*capability)).into(), result, own(consequence.as_str()).into()]);
    }
    table
}

fn words(capability: Capability) -> &'static str {
    match capability {
        Capability::List => "list topics and groups",
        Capability::Create => "create topics and groups",
        Capability::Close => "close topics",
        Capability::Pull => "read messages",
        Capability::Send => "send messages",
        Capability::BatchSend => "send batches",
        Capability::ReadOffsets => "read offsets",
        Capability::WriteOffsets => "write offsets",
        Capability::SeeConsumers => "see consumers",
        Capability::SeeProducers => "see producers",
        Capability::Timers => "see delayed messages",
        Capability::Transactions => "see open transactions",
    }
}
