//! Parses a document into a tree whose scalars are texts. Resolves aliases and merge keys.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use granit_parser::{Event, Parser, ScalarStyle, StrInput, Tag};

use super::Error;

const MAXIMUM_DEPTH: usize = 100;

/// Size that a node counts beside its text, in bytes.
const NODE_BYTES: usize = 16;

pub struct Node {
    pub line: usize,
    pub content: Content,
    depth: usize,
    bytes: usize,
}

pub enum Content {
    /// Without quotes. Empty if the value is left out.
    Plain(String),
    /// In quotes, as a block, or with the tag `!!str`.
    Text(String),
    List(Vec<Rc<Node>>),
    Map(Vec<Entry>),
}

#[derive(Clone)]
pub struct Entry {
    pub key: Rc<str>,
    pub line: usize,
    pub value: Rc<Node>,
}

impl Node {
    fn new(line: usize, content: Content) -> Rc<Self> {
        let (depth, bytes) = match &content {
            Content::Plain(text) | Content::Text(text) => (None, text.len()),
            Content::List(items) => {
                (items.iter().map(|item| item.depth).max(), items.iter().map(|item| item.bytes).sum())
            }
            Content::Map(entries) => (
                entries.iter().map(|entry| entry.value.depth).max(),
                entries.iter().map(|entry| entry.key.len() + entry.value.bytes).sum(),
            ),
        };
        Rc::new(Self { line, content, depth: depth.unwrap_or(0) + 1, bytes: bytes + NODE_BYTES })
    }

    /// The text of a scalar.
    #[must_use]
    pub fn text(&self) -> Option<&str> {
        if let Content::Plain(text) | Content::Text(text) = &self.content { Some(text) } else { None }
    }

    /// True for YAML's spellings of no value.
    #[must_use]
    pub fn is_null(&self) -> bool {
        matches!(&self.content, Content::Plain(text) if ["", "~", "null", "Null", "NULL"].contains(&text.as_str()))
    }
}

/// Parses one document. `alias_bytes` limits the expanded size of its aliases, and is reduced by that size.
///
/// # Errors
/// The first fault.
pub fn parse(text: &str, alias_bytes: &mut usize) -> Result<Rc<Node>, Error> {
    let mut builder = Builder { parser: Parser::new_from_str(text), anchors: BTreeMap::new(), alias_bytes };
    let mut root = None;
    while let Some(node) = builder.next(0)? {
        // A separator at the beginning or the end of a file makes an empty document.
        if !node.is_null() && root.replace(Rc::clone(&node)).is_some() {
            return Err(Error::new(
                node.line,
                "a second document begins here; join them, or make it a file of its own",
            ));
        }
    }
    Ok(root.unwrap_or_else(|| Node::new(1, Content::Plain(String::new()))))
}

struct Builder<'a> {
    parser: Parser<'a, StrInput<'a>>,
    anchors: BTreeMap<usize, Rc<Node>>,
    /// Size that further aliases may expand to.
    alias_bytes: &'a mut usize,
}

impl Builder<'_> {
    /// The next node; none at the end of a list, a map or the file.
    fn next(&mut self, depth: usize) -> Result<Option<Rc<Node>>, Error> {
        while let Some(parsed) = self.parser.next() {
            let (event, span) = parsed.map_err(|error| Error::new(error.marker().line(), error.info()))?;
            let line = span.start.line();
            let too_large = || Error::new(line, "the document is nested too deeply, or its aliases repeat too much");
            let content = match &event {
                Event::SequenceEnd { .. } | Event::MappingEnd { .. } => return Ok(None),
                Event::Alias { anchor_id, .. } => {
                    let node = self.anchors.get(anchor_id).ok_or_else(too_large)?;
                    *self.alias_bytes = self.alias_bytes.checked_sub(node.bytes).ok_or_else(too_large)?;
                    let fits = depth + node.depth <= MAXIMUM_DEPTH;
                    return if fits { Ok(Some(Rc::clone(node))) } else { Err(too_large()) };
                }
                _ if depth >= MAXIMUM_DEPTH => return Err(too_large()),
                Event::Scalar { style: ScalarStyle::Plain { implicit: true, .. }, .. } => Content::Plain(String::new()),
                Event::Scalar { value, style, .. } if style.is_plain() => Content::Plain(value.to_string()),
                Event::Scalar { value, .. } => Content::Text(value.to_string()),
                Event::SequenceStart { .. } => {
                    Content::List(std::iter::from_fn(|| self.next(depth + 1).transpose()).collect::<Result<_, _>>()?)
                }
                Event::MappingStart { .. } => Content::Map(self.entries(depth + 1)?),
                _ => continue,
            };
            let node = Node::new(line, tagged(content, event.tag(), line)?);
            self.anchors.extend(event.anchor_id().map(|anchor| (anchor, Rc::clone(&node))));
            return Ok(Some(node));
        }
        Ok(None)
    }

    fn entries(&mut self, depth: usize) -> Result<Vec<Entry>, Error> {
        let (mut entries, mut merged, mut keys) = (Vec::new(), Vec::new(), BTreeSet::new());
        while let Some(name) = self.next(depth)? {
            let (line, Some(value)) = (name.line, self.next(depth)?) else { break };
            let no_text =
                || Error::new(line, "a key is a list or an object; write a text that begins with { or [ in quotes");
            let key: Rc<str> = name.text().ok_or_else(no_text)?.into();
            if matches!(&name.content, Content::Plain(text) if text == "<<") {
                let sources =
                    if let Content::List(items) = &value.content { items } else { std::slice::from_ref(&value) };
                for source in sources.iter().filter(|source| !source.is_null()) {
                    let Content::Map(inherited) = &source.content else {
                        return Err(Error::new(line, "<< takes an object, or a list of objects"));
                    };
                    merged.extend_from_slice(inherited);
                }
            } else if keys.insert(Rc::clone(&key)) {
                entries.push(Entry { key, line, value });
            } else {
                return Err(Error::new(line, format_args!("the key {key:?} is there twice; keep one")));
            }
        }
        entries.extend(merged.into_iter().filter(|entry| keys.insert(Rc::clone(&entry.key))));
        Ok(entries)
    }
}

/// Applies a tag. `!env NAME` is another spelling of `{env: NAME}`.
fn tagged(content: Content, tag: Option<&Tag>, line: usize) -> Result<Content, Error> {
    let Some(tag) = tag else { return Ok(content) };
    Ok(match (tag.core_suffix(), content) {
        (Some("str"), Content::Plain(text)) => Content::Text(text),
        (Some("int" | "float" | "bool" | "null"), Content::Text(text)) => Content::Plain(text),
        (Some(_), content) => content,
        (None, content) if tag.handle() == "!" && !tag.suffix().is_empty() => {
            Content::Map(vec![Entry { key: tag.suffix().into(), line, value: Node::new(line, content) }])
        }
        _ => return Err(Error::new(line, "a text that begins with ! needs quotes")),
    })
}
