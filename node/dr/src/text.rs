//! Counts and lists of names in messages.

use std::fmt::Display;

/// Maximum number of names quoted from a longer list.
const MOST_NAMES: usize = 3;

/// Formats names as `orders, payments and 3 more`.
pub fn named<T: ToString>(names: impl IntoIterator<Item = T>) -> String {
    let mut names: Vec<String> = names.into_iter().map(|name| name.to_string()).collect();
    let more = names.len().saturating_sub(MOST_NAMES);
    names.truncate(MOST_NAMES);
    let more = if more > 0 { format!(" and {more} more") } else { String::new() };
    names.join(", ") + &more
}

pub fn joined<'a>(names: impl IntoIterator<Item = &'a String>) -> String {
    names.into_iter().map(String::as_str).collect::<Vec<_>>().join(", ")
}

/// Formats a count as `1 topic` or `2 topics`.
pub fn counted<N: Display + From<u8> + PartialEq>(count: N, thing: &str) -> String {
    if count == N::from(1) { format!("1 {thing}") } else { format!("{count} {thing}s") }
}

/// Formats a count as `1 topic is` or `2 topics are`.
pub(crate) fn is_or_are<N: Display + From<u8> + PartialEq>(count: N, thing: &str) -> String {
    let verb = if count == N::from(1) { "is" } else { "are" };
    format!("{} {verb}", counted(count, thing))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_lists_are_cut() {
        assert_eq!(named(["a", "b"]), "a, b");
        assert_eq!(named(["a", "b", "c", "d", "e"]), "a, b, c and 2 more");
    }
}
