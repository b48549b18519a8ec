//! A JSON text of which only the values that are asked for are parsed.
//!
//! The whole text is checked, so results and errors are those of [`Json::parse`]. The check also finds the members of
//! the outermost value. An inner array or object is split when a path first leads into it, and never again.

use std::borrow::Cow;
use std::cell::OnceCell;
use std::ops::Range;

use super::{Error, Json, Step, parser, scan};

/// Initial capacity for the members of an object.
const LIKELY_MEMBERS: usize = 8;

#[derive(Debug)]
pub(crate) struct Document<'t> {
    text: Cow<'t, str>,
    root: Part,
}

/// A value in the text.
#[derive(Debug)]
struct Part {
    range: Range<usize>,
    /// `None` if it has to be parsed instead: it is no array or object, or one of its names has an escape.
    children: OnceCell<Option<Children>>,
    value: OnceCell<Result<Json, Error>>,
}

#[derive(Debug)]
enum Children {
    /// Sorted by [`sort_key`]. Members with one name keep their order, and the last one counts.
    Members(Vec<(Range<usize>, Part)>),
    Elements(Vec<Part>),
}

impl<'t> Document<'t> {
    /// # Errors
    /// Those of [`Json::parse`].
    pub(crate) fn new(text: Cow<'t, str>) -> Result<Self, Error> {
        let range = 0..text.len();
        let children = split(&text, &text);
        let value = match children {
            Some(_) => OnceCell::new(),
            None => Ok(Json::parse(&text)?).into(),
        };
        Ok(Self { text, root: Part { range, children: children.into(), value } })
    }

    /// Same as [`Json::at`].
    ///
    /// # Errors
    /// None that [`Self::new`] would not have returned.
    pub(crate) fn at(&self, mut path: &[Step]) -> Result<Option<&Json>, Error> {
        let (text, mut part) = (&*self.text, &self.root);
        while let Some((step, rest)) = path.split_first() {
            let Some(children) = part.children.get_or_init(|| split(text, slice(text, &part.range))) else { break };
            let Some(child) = children.get(text, step) else { return Ok(None) };
            (part, path) = (child, rest);
        }
        let value = part.value.get_or_init(|| parser::parse(slice(text, &part.range)));
        value.as_ref().map(|value| value.at(path)).map_err(Clone::clone)
    }
}

impl Children {
    fn get(&self, text: &str, step: &Step) -> Option<&Part> {
        match (self, step) {
            (Self::Members(members), Step::Member(wanted)) => {
                let wanted = sort_key(wanted, &(0..wanted.len()));
                let end = members.partition_point(|(name, _)| sort_key(text, name) <= wanted);
                let (name, part) = members.get(end.checked_sub(1)?)?;
                (sort_key(text, name) == wanted).then_some(part)
            }
            (Self::Elements(elements), Step::Element(index)) => elements.get(*index),
            (Self::Elements(elements), Step::ElementFromEnd(distance)) => {
                elements.get(elements.len().checked_sub(*distance)?)
            }
            _ => None,
        }
    }
}

/// Checks and splits `value`, which is a slice of `text`.
fn split(text: &str, value: &str) -> Option<Children> {
    let range = |inner: &[u8]| {
        let start = inner.as_ptr().addr().saturating_sub(text.as_ptr().addr());
        start..start.saturating_add(inner.len())
    };
    let part = |inner: &[u8]| Part { range: range(inner), children: OnceCell::new(), value: OnceCell::new() };
    if !value.trim_ascii_start().starts_with('{') {
        let mut elements = Vec::new();
        scan::split(value, |_, element| elements.push(part(element)))?;
        return Some(Children::Elements(elements));
    }
    let (mut members, mut has_escape) = (Vec::with_capacity(LIKELY_MEMBERS), false);
    scan::split(value, |name, member| {
        has_escape |= name.contains(&b'\\');
        members.push((range(name), part(member)));
    })?;
    members.sort_by_key(|(name, _)| sort_key(text, name));
    (!has_escape).then_some(Children::Members(members))
}

/// Orders names by their length first, so that most comparisons need not read them.
fn sort_key<'t>(text: &'t str, name: &Range<usize>) -> (usize, &'t [u8]) {
    (name.len(), text.as_bytes().get(name.clone()).unwrap_or_default())
}

fn slice<'t>(text: &'t str, range: &Range<usize>) -> &'t str {
    text.get(range.clone()).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::sample::select;
    use proptest::test_runner::RngSeed;

    use super::*;
    use crate::json::MAXIMUM_DEPTH;

    /// Compares the document with the parsed text, at all paths of up to three of these steps.
    fn assert_like_parsed(text: &str) {
        let (document, parsed) = (Document::new(text.into()), Json::parse(text));
        assert_eq!(document.as_ref().err(), parsed.as_ref().err(), "{text}");
        let (Ok(document), Ok(parsed)) = (document, parsed) else { return };
        let steps = ["a".into(), "b".into(), "".into(), Step::Element(0), Step::Element(1), Step::ElementFromEnd(1)];
        let mut paths: Vec<Vec<Step>> = vec![Vec::new()];
        for _ in 0..3 {
            let longer = |path: &Vec<Step>| steps.clone().map(|step| [path.as_slice(), &[step]].concat());
            paths = paths.iter().flat_map(longer).chain([Vec::new()]).collect();
        }
        for path in paths {
            assert_eq!(document.at(&path), Ok(parsed.at(&path)), "{text} at {path:?}");
        }
    }

    fn texts() -> impl Strategy<Value = String> {
        let words =
            ["null", "true", "-1.50", "1e999", r#""""#, r#""é}[""#, r#""\"\\""#, r#""\ud83d\ude00""#, r#""\ud83d""#];
        select(words.to_vec()).prop_map(str::to_owned).prop_recursive(4, 24, 4, |inner| {
            let name = select(vec!["a", "a", "b", "b", "", "\\u0061"]);
            let member = (name, inner.clone()).prop_map(|(name, value)| format!("\"{name}\" :\t{value}"));
            prop_oneof![
                prop::collection::vec(inner, 0..4).prop_map(|elements| format!("[ {} ]", elements.join(","))),
                prop::collection::vec(member, 0..4).prop_map(|members| format!("\n{{{}}} ", members.join(" , "))),
            ]
        })
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(30), cases: 1_000, ..ProptestConfig::default() })]

        #[test]
        fn values_and_errors_are_those_of_the_parsed_text(text in texts(), left_out in 0_usize..100) {
            assert_like_parsed(&text);
            let damaged = text.chars().enumerate().filter(|(position, _)| *position != left_out);
            assert_like_parsed(&damaged.map(|(_, character)| character).collect::<String>());
        }
    }

    #[test]
    fn the_depth_is_limited_also_where_no_path_leads() {
        for depth in MAXIMUM_DEPTH - 2..=MAXIMUM_DEPTH {
            let (open, close) = (r#"["]\"]","#.repeat(depth), "]".repeat(depth));
            let text = format!(r#"{{"a":[[1]],"deep":{open}0{close}}}"#);
            assert_eq!(Document::new(text.as_str().into()).is_ok(), depth < MAXIMUM_DEPTH);
            assert_like_parsed(&text);
        }
    }

    #[test]
    fn other_members_are_not_parsed() {
        let document = Document::new(r#"{"a":{"b":1},"b":[2]}"#.into()).unwrap();
        assert_eq!(document.at(&["a".into(), "b".into()]), Ok(Some(&Json::Number(1.into()))));
        let Some(Some(Children::Members(members))) = document.root.children.get() else { panic!("{document:?}") };
        assert!(document.root.value.get().is_none() && members.iter().all(|(_, part)| part.value.get().is_none()));
    }
}
