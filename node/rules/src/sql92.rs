//! SQL92 expression of a stream: a condition over the properties of a message.
//!
//! The semantics are exactly those of Apache RocketMQ 5 (`org.apache.rocketmq.filter`, the same in releases 5.2 to
//! 5.5): which texts compile, and which messages a broker then delivers. Releases 4 are the same without CONTAINS,
//! STARTSWITH and ENDSWITH. Some rules are surprising:
//!
//! - A property is text. In a comparison with a number it is parsed as the type of that number: `a > 5` needs a whole
//!   number of 32 bits in `a`, `a > 3000000000` one of 64 bits, `a > 5.0` anything that `Double.valueOf` accepts. If
//!   parsing fails, the whole expression fails, whatever its other conditions are, and the message is filtered out.
//! - Two texts are compared as text with `=` and `<>`, and as numbers with `<`, `<=`, `>` and `>=`. A quoted text has
//!   no order at all, and a negated property (`-a`) is NULL.
//! - Compared with TRUE or FALSE on the right, a property is true if it is `true` in any case. TRUE or FALSE on the
//!   left of a property fails.
//! - A property alone is false if it exists, whatever its value, and unknown if it is missing.
//! - NOT binds tighter than a comparison.
//! - A missing property is unknown. `a = b` is unknown without `a`, false without `b`, and true without both.
//!   `CONTAINS`, `STARTSWITH`, `ENDSWITH` and their negations are false instead, also for an empty search text.
//! - `0.0` is refused, and so is a whole number with a leading zero.
//!
//! Apache compiles the following and this module refuses it, so that results never differ:
//!
//! - Text after a complete expression, which Apache ignores: there `a LIKE 'x'` is the condition `a`, and `a = 1 b = 2`
//!   is `a = 1`. A line comment without an end of line is allowed.
//! - More than [`MAXIMUM_EXPRESSION_BYTES`], [`MAXIMUM_LIST_LENGTH`] or [`MAXIMUM_NESTING`]. Apache is limited only by
//!   the stack of its thread.
//!
//! Digits outside ASCII are those of Java 17; other versions know fewer or more.

mod condition;
mod error;
mod lexer;
mod number;
mod parser;
#[cfg(test)]
mod reference;
#[cfg(test)]
mod table;
mod value;

use std::collections::BTreeSet;

pub use error::Error;

/// Maximum length of an expression, in bytes.
pub const MAXIMUM_EXPRESSION_BYTES: usize = causeway_core::rules::MAXIMUM_SQL_BYTES;

/// Maximum number of texts in a list after IN.
pub const MAXIMUM_LIST_LENGTH: usize = causeway_core::rules::MAXIMUM_SQL_LIST;

/// Maximum nesting of operators, and of parentheses, NOT and signs.
pub const MAXIMUM_NESTING: usize = 64;

#[derive(Debug, Clone, PartialEq)]
pub struct Expression {
    condition: condition::Condition,
    properties: BTreeSet<Box<str>>,
}

/// Result of an expression for a message. Only [`Verdict::True`] keeps the message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verdict {
    /// The message is kept.
    True,
    /// The message is filtered out.
    False,
    /// A required property is missing.
    Unknown,
    /// A property has the wrong type for a comparison; an exception in a broker.
    Failed(Fault),
}

/// A comparison that failed for a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("at byte {position}: {reason}")]
pub struct Fault {
    /// Position of the comparison operator, in bytes from the start of the expression.
    pub position: usize,
    pub reason: Reason,
}

/// Reason why a comparison failed for a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Reason {
    /// A text compared with a 32-bit whole number is not one.
    #[error("the text is not a 32-bit whole number: compare it with a decimal number such as 5.0 to allow others")]
    NotAnInteger,
    /// A text compared with a 64-bit whole number is not one.
    #[error("the text is not a 64-bit whole number: compare it with a decimal number such as 5.0 to allow others")]
    NotALong,
    /// A text in an order comparison, or compared with a decimal number, is not a number.
    #[error("the text is not a number")]
    NotADouble,
    /// TRUE, FALSE or a condition is on the left of a text.
    #[error("a boolean cannot be compared with a text on its right: write the property on the left")]
    BooleanBeforeText,
}

impl Expression {
    /// Compiles an expression.
    ///
    /// # Errors
    /// [`Error`], with a position if there is one.
    pub fn parse(expression: &str) -> Result<Self, Error> {
        if expression.len() > MAXIMUM_EXPRESSION_BYTES {
            return Err(Error::TooLong(expression.len()));
        }
        let (condition, properties) = parser::parse(expression)?;
        Ok(Self { condition, properties })
    }

    /// Returns true if a message is kept. `property` returns the bytes of a property if the message has it; invalid
    /// UTF-8 is decoded as in Java.
    pub fn matches<'p>(&self, property: impl Fn(&str) -> Option<&'p [u8]>) -> bool {
        self.explain(property) == Verdict::True
    }

    /// Returns the result for a message, with the reason for a failure. See [`Expression::matches`].
    pub fn explain<'p>(&self, property: impl Fn(&str) -> Option<&'p [u8]>) -> Verdict {
        match self.condition.evaluate(&|name| property(name)) {
            Ok(Some(true)) => Verdict::True,
            Ok(Some(false)) => Verdict::False,
            Ok(None) => Verdict::Unknown,
            Err(fault) => Verdict::Failed(fault),
        }
    }

    /// Names of the properties that the expression reads, in order.
    pub fn properties(&self) -> impl Iterator<Item = &str> {
        self.properties.iter().map(AsRef::as_ref)
    }
}

impl std::str::FromStr for Expression {
    type Err = Error;

    fn from_str(expression: &str) -> Result<Self, Self::Err> {
        Self::parse(expression)
    }
}
