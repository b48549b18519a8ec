//! Formats paths for people.

use std::fmt;

use super::{Step, write_quoted};

/// Text of a path, such as `data.userProperties["trace.id"][0]`.
pub struct PathText<'p>(pub &'p [Step]);

impl fmt::Display for PathText<'_> {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let is_plain = |letter: char| letter.is_alphanumeric() || letter == '_' || letter == '-';
        for (index, step) in self.0.iter().enumerate() {
            match step {
                Step::Element(element) => write!(out, "[{element}]")?,
                Step::ElementFromEnd(distance) => write!(out, "[-{distance}]")?,
                Step::Member(name) if !name.is_empty() && name.chars().all(is_plain) => {
                    write!(out, "{}{name}", if index == 0 { "" } else { "." })?;
                }
                Step::Member(name) => {
                    out.write_str("[")?;
                    write_quoted(name, out)?;
                    out.write_str("]")?;
                }
            }
        }
        Ok(())
    }
}
