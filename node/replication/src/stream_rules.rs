//! Compiles the rules of a stream for use outside of a run.

use causeway_core::error_code::ErrorCode;
use causeway_core::provenance::StreamKey;
use causeway_core::rules::RulesUntil;
use causeway_core::state::State;
use causeway_core::stream::Stream;
use causeway_core::topic::Endpoint;
use causeway_rules::event::Names;

use crate::namespace;
use crate::request_error::RequestError;
use crate::transform::given::GivenTo;
use crate::transform::passed::LoopTarget;
use crate::transform::rulebook::{LARGEST_MESSAGE_BYTES, RuleContext, Rulebook};

/// Compiles the current and earlier rules of a stream. `already_delivered` contains the messages that failovers
/// delivered to the target, if relevant.
///
/// # Errors
/// [`RequestError`] if an instance does not exist, or this build does not understand the rules.
pub fn rulebook(
    view: &State,
    stream: &Stream,
    earlier: &[RulesUntil],
    already_delivered: Option<&GivenTo>,
) -> Result<Rulebook, RequestError> {
    let find = |name| {
        let missing = || RequestError::new(ErrorCode::NoSuchInstance, format!("there is no instance {name}"));
        view.instances.get(name).ok_or_else(missing)
    };
    let Endpoint { instance, topic } = &stream.spec.source;
    let source = find(instance)?;
    let target = LoopTarget::new(find(&stream.spec.target.instance)?.identity, &stream.spec.target.topic);
    let (region, topic) = (source.spec.region.as_str(), namespace::bare(&source.spec, topic));
    let names = Names { region, account: "", instance: instance.as_str(), topic: &topic };
    // The target itself rejects messages that are too large for it.
    let context = RuleContext { source: names, target, message_bytes: LARGEST_MESSAGE_BYTES, already_delivered };
    Ok(Rulebook::new(&stream.spec.rules, earlier, context)?.of(key(view, stream)))
}

/// Identifies the stream in provenance.
pub fn key(view: &State, stream: &Stream) -> StreamKey {
    StreamKey { cluster: view.cluster.unwrap_or_default(), stream: stream.id, generation: stream.generation }
}
