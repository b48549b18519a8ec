//! Name patterns, in which `*` matches any number of characters.

pub(crate) fn matches(pattern: &str, text: &str) -> bool {
    let Some((first, rest)) = pattern.split_once('*') else { return pattern == text };
    let Some(mut left) = text.strip_prefix(first) else { return false };
    let (middle, last) = rest.rsplit_once('*').unwrap_or(("", rest));
    // Matching each part as early as possible leaves the most text for the following ones.
    for part in middle.split('*').filter(|part| !part.is_empty()) {
        match left.split_once(part) {
            Some((_, behind)) => left = behind,
            None => return false,
        }
    }
    left.ends_with(last)
}

/// Returns true if a pattern matches every text with a prefix.
pub(crate) fn matches_all_with_prefix(pattern: &str, beginning: &str) -> bool {
    pattern.ends_with('*') && matches(pattern, beginning)
}

/// Returns true if a pattern matches any text with a prefix.
pub(crate) fn matches_some_with_prefix(pattern: &str, beginning: &str) -> bool {
    match pattern.split_once('*') {
        None => pattern.starts_with(beginning),
        Some((first, _)) => first.starts_with(beginning) || beginning.starts_with(first),
    }
}

/// Returns true if some text matches both patterns.
pub(crate) fn overlap(one: &str, other: &str) -> bool {
    fn ends(pattern: &str) -> Option<(&str, &str)> {
        Some((pattern.split_once('*')?.0, pattern.rsplit_once('*')?.1))
    }
    match ends(one).zip(ends(other)) {
        Some(((start, end), (first, last))) => {
            (start.starts_with(first) || first.starts_with(start)) && (end.ends_with(last) || last.ends_with(end))
        }
        None => matches(one, other) || matches(other, one),
    }
}

#[cfg(test)]
mod tests {
    use super::{matches, matches_all_with_prefix, matches_some_with_prefix};

    #[test]
    fn a_pattern_matches_all_some_or_no_texts_with_a_prefix() {
        for (pattern, beginning, all, some) in [
            ("*", "", true, true),
            ("orders*", "", false, true),
            ("orders*", "ord", false, true),
            ("orders*", "orders", true, true),
            ("orders*", "orders-eu", true, true),
            ("orders*", "stock", false, false),
            ("orders", "orders", false, true),
            ("orders", "orders-eu", false, false),
            ("*-test", "orders", false, true),
            ("*-test*", "orders-test-", true, true),
        ] {
            let found = (matches_all_with_prefix(pattern, beginning), matches_some_with_prefix(pattern, beginning));
            assert_eq!(found, (all, some), "{pattern} {beginning}");
        }
    }

    #[test]
    fn a_star_matches_any_text() {
        for (pattern, text, expected) in [
            ("*", "orders", true),
            ("*", "", true),
            ("orders", "orders", true),
            ("orders", "orders-eu", false),
            ("orders-*", "orders-eu", true),
            ("orders-*", "orders-", true),
            ("orders-*", "orders", false),
            ("*-eu", "orders-eu", true),
            ("*-eu", "orders-eu-2", false),
            ("a*b*c", "axxbyyc", true),
            ("a*b*c", "abc", true),
            ("a*b*c", "acb", false),
            ("a*bc*c", "abcbc", true),
            ("a*a", "a", false),
            ("a**b", "ab", true),
        ] {
            assert_eq!(matches(pattern, text), expected, "{pattern} {text}");
        }
    }
}
