//! Rewords the errors of `serde`, which name types of Rust.

use std::fmt;

/// Describes a type such as `u32` or `struct PutRule`. Any other description stays.
#[must_use]
pub fn in_words(expected: &str) -> String {
    let (least, name) = expected.strip_prefix("a nonzero ").map_or((0, expected), |name| (1, name));
    let up_to = |most: u64| format!("a whole number from {least} to {most}");
    match name.split_once(' ').unwrap_or((name, "")) {
        ("u8", "") => up_to(u8::MAX.into()),
        ("u16", "") => up_to(u16::MAX.into()),
        ("u32", "") => up_to(u32::MAX.into()),
        ("u64" | "usize", "") => up_to(u64::MAX),
        ("i32", "") => format!("a whole number from {} to {}", i32::MIN, i32::MAX),
        ("i64", "") => format!("a whole number from {} to {}", i64::MIN, i64::MAX),
        ("f32" | "f64", "") => "a number".to_owned(),
        ("a", "boolean") => "true or false".to_owned(),
        ("a", "sequence") | ("tuple", _) => "a list".to_owned(),
        ("a", "map") | ("struct", _) => "an object".to_owned(),
        ("enum", _) | ("variant" | "field", "identifier") => "a name".to_owned(),
        ("newtype", _) => "an object".to_owned(),
        ("unit", _) => "null".to_owned(),
        _ => expected.to_owned(),
    }
}

/// The message of an error of `serde_json`, with the expected type in words.
#[must_use]
pub fn reworded(error: &impl fmt::Display) -> String {
    let message = error.to_string();
    let Some((found, rest)) = message.rsplit_once(", expected ") else { return message };
    let (expected, place) = rest.split_at(rest.rfind(" at line ").unwrap_or(rest.len()));
    format!("{found}, expected {}{place}", in_words(expected))
}
