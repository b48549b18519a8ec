//! Types of a route, for the OpenAPI document. A test writes that document, so only tests have their schemas.

#[cfg(test)]
use schemars::{JsonSchema, SchemaGenerator};

pub(crate) const JSON: &str = "application/json";

/// A part of a request or of its answer.
#[cfg_attr(not(test), expect(dead_code, reason = "only the test that writes the document reads the fields"))]
pub(crate) enum Part {
    Query(Type),
    Body { of: Type, is_required: bool },
    IfMatch,
    Answer { of: Type, status: u16, media_type: &'static str },
    Plan(Type),
}

/// Makes the schema of a type. It is empty outside of tests.
#[derive(Clone, Copy)]
pub(crate) struct Type {
    #[cfg(test)]
    pub(crate) reference: fn(&mut SchemaGenerator) -> schemars::Schema,
    #[cfg(test)]
    pub(crate) definition: fn(&mut SchemaGenerator) -> schemars::Schema,
}

/// A type that a route can name.
pub(crate) trait Schema {
    const TYPE: Type;
}

#[cfg(test)]
impl<T: JsonSchema> Schema for T {
    const TYPE: Type = Type { reference: SchemaGenerator::subschema_for::<T>, definition: T::json_schema };
}

#[cfg(not(test))]
impl<T> Schema for T {
    const TYPE: Type = Type {};
}

/// Stands for one CloudEvent or a batch of them.
pub(crate) enum CloudEvents {}

/// Stands for a server-sent event of `/v1/watch`.
pub(crate) enum WatchEvent {}

/// Stands for a server-sent event of `/v1/overview`.
pub(crate) enum OverviewEvent {}
