//! Reads a tree as the types that its fields ask for.

use std::rc::Rc;
use std::slice::Iter;

use causeway_admin::yaml::Error;
use causeway_admin::yaml::tree::{Content, Entry, Node};
use serde::de::value::{MapAccessDeserializer, StrDeserializer};
use serde::de::{DeserializeSeed, Deserializer, Error as _, IgnoredAny, MapAccess, SeqAccess, Unexpected, Visitor};
use serde_json::Value;

pub(super) struct Reader<'a> {
    pub(super) node: &'a Node,
    /// Key of the nearest entry around the node.
    pub(super) key: &'a str,
}

fn mismatch<'de, V: Visitor<'de>>(visitor: &V) -> Error {
    Error::invalid_type(Unexpected::Other("value"), visitor)
}

fn truth(text: &str) -> Option<bool> {
    match text.to_ascii_lowercase().as_str() {
        "true" | "yes" | "y" | "on" => Some(true),
        "false" | "no" | "n" | "off" => Some(false),
        _ => None,
    }
}

fn integer(text: &str) -> Option<i128> {
    let digits = text.trim().replace('_', "").to_ascii_lowercase();
    let prefixed = |(prefix, radix)| Some((digits.strip_prefix(prefix)?, radix));
    let (digits, radix) = [("0x", 16), ("0o", 8), ("0b", 2)].into_iter().find_map(prefixed).unwrap_or((&digits, 10));
    i128::from_str_radix(digits, radix).ok()
}

/// Writes a node as JSON. `exists` is the only truth value of a pattern.
fn json(node: &Node, is_pattern: bool) -> String {
    let string = |text: &str| Value::from(text).to_string();
    let member = |Entry { key, value, .. }: &Entry| {
        let exists = match &value.content {
            Content::Plain(text) if is_pattern && &**key == "exists" => truth(text),
            _ => None,
        };
        format!("{}:{}", string(key), exists.map_or_else(|| json(value, is_pattern), |exists| exists.to_string()))
    };
    match &node.content {
        Content::Plain(text) if text.is_empty() => "null".to_owned(),
        Content::Plain(text) if serde_json::from_str::<IgnoredAny>(text).is_ok() => text.clone(),
        Content::Plain(text) | Content::Text(text) => string(text),
        Content::List(items) => {
            format!("[{}]", items.iter().map(|item| json(item, is_pattern)).collect::<Vec<_>>().join(","))
        }
        Content::Map(entries) => format!("{{{}}}", entries.iter().map(member).collect::<Vec<_>>().join(",")),
    }
}

macro_rules! forward {
    ($to:ident: $($method:ident)*) => {$(
        fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
            self.$to(visitor)
        }
    )*};
}

impl<'de> Deserializer<'de> for Reader<'_> {
    type Error = Error;

    forward!(deserialize_i64: deserialize_i8 deserialize_i16 deserialize_i32);
    forward!(deserialize_i64: deserialize_u8 deserialize_u16 deserialize_u32 deserialize_u64);
    forward!(deserialize_f64: deserialize_f32);
    forward!(deserialize_str: deserialize_string deserialize_char deserialize_identifier);
    forward!(deserialize_any: deserialize_unit deserialize_ignored_any deserialize_bytes deserialize_byte_buf);

    /// A scalar is a number only if the number is written in the same way.
    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match &self.node.content {
            _ if self.node.is_null() => visitor.visit_unit(),
            Content::Plain(text) if text.parse::<i64>().is_ok_and(|number| number.to_string() == *text) => {
                self.deserialize_i64(visitor)
            }
            Content::Plain(text) | Content::Text(text) => visitor.visit_str(text),
            Content::List(_) => self.deserialize_seq(visitor),
            Content::Map(_) => self.deserialize_map(visitor),
        }
    }

    fn deserialize_bool<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        let truth = self.node.text().and_then(truth).ok_or_else(|| mismatch(&visitor))?;
        visitor.visit_bool(truth)
    }

    fn deserialize_i64<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match self.node.text().and_then(integer).map(|number| (u64::try_from(number), i64::try_from(number))) {
            Some((Ok(number), _)) => visitor.visit_u64(number),
            Some((_, Ok(number))) => visitor.visit_i64(number),
            _ => Err(mismatch(&visitor)),
        }
    }

    fn deserialize_f64<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match self.node.text().and_then(|text| text.parse::<f64>().ok()).filter(|number| number.is_finite()) {
            Some(number) => visitor.visit_f64(number),
            None => self.deserialize_i64(visitor),
        }
    }

    fn deserialize_str<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match &self.node.content {
            Content::Plain(text) if text.is_empty() => Err(Error::custom("a value is missing")),
            Content::Plain(text) | Content::Text(text) => visitor.visit_str(text),
            _ => Err(Error::custom("expected a text; write it in quotes")),
        }
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        if self.node.is_null() { visitor.visit_none() } else { visitor.visit_some(self) }
    }

    fn deserialize_unit_struct<V: Visitor<'de>>(self, _: &'static str, visitor: V) -> Result<V::Value, Error> {
        self.deserialize_any(visitor)
    }

    /// A field for any JSON asks for a `RawValue`, which only `serde_json` can make.
    fn deserialize_newtype_struct<V: Visitor<'de>>(self, name: &'static str, visitor: V) -> Result<V::Value, Error> {
        if !name.starts_with("$serde_json") {
            return visitor.visit_newtype_struct(self);
        }
        let text = json(self.node, self.key == "pattern");
        let mut reader = serde_json::Deserializer::from_reader(text.as_bytes());
        reader.deserialize_newtype_struct(name, visitor).map_err(Error::custom)
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        let items = match &self.node.content {
            Content::List(items) => items.as_slice(),
            _ if self.node.is_null() => &[],
            _ => return Err(mismatch(&visitor)),
        };
        visitor.visit_seq(Items { rest: items.iter(), key: self.key })
    }

    fn deserialize_tuple<V: Visitor<'de>>(self, length: usize, visitor: V) -> Result<V::Value, Error> {
        match &self.node.content {
            Content::List(items) if items.len() == length => self.deserialize_seq(visitor),
            _ => Err(mismatch(&visitor)),
        }
    }

    fn deserialize_tuple_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        length: usize,
        visitor: V,
    ) -> Result<V::Value, Error> {
        self.deserialize_tuple(length, visitor)
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        let entries = match &self.node.content {
            Content::Map(entries) => entries.as_slice(),
            _ if self.node.is_null() => &[],
            _ => return Err(mismatch(&visitor)),
        };
        let mut entries = Entries { rest: entries.iter(), current: None };
        let read = visitor.visit_map(&mut entries)?;
        match entries.rest.next() {
            Some(Entry { key, line, .. }) => Err(Error::custom("only one entry is allowed here").at(*line, key)),
            None => Ok(read),
        }
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        _: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        self.deserialize_map(visitor)
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _: &'static str,
        variants: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        match &self.node.content {
            Content::Plain(text) | Content::Text(text) => visitor.visit_enum(StrDeserializer::new(text)),
            Content::Map(entries) if entries.len() == 1 => {
                visitor.visit_enum(MapAccessDeserializer::new(Entries { rest: entries.iter(), current: None }))
            }
            _ => Err(Error::custom(format_args!("expected one of {}", variants.join(", ")))),
        }
    }
}

struct Items<'a> {
    rest: Iter<'a, Rc<Node>>,
    key: &'a str,
}

impl<'de> SeqAccess<'de> for Items<'_> {
    type Error = Error;

    fn next_element_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, Error> {
        let Some(node) = self.rest.next() else { return Ok(None) };
        seed.deserialize(Reader { node, key: self.key }).map(Some).map_err(|error| error.at(node.line, self.key))
    }
}

struct Entries<'a> {
    rest: Iter<'a, Entry>,
    current: Option<&'a Entry>,
}

impl<'de> MapAccess<'de> for Entries<'_> {
    type Error = Error;

    fn next_key_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, Error> {
        self.current = self.rest.next();
        let Some(Entry { key, line, .. }) = self.current else { return Ok(None) };
        seed.deserialize(StrDeserializer::<Error>::new(key)).map(Some).map_err(|error| error.at(*line, ""))
    }

    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, Error> {
        let Entry { key, line, value } = self.current.take().ok_or_else(|| Error::custom("a value is missing"))?;
        seed.deserialize(Reader { node: value, key }).map_err(|error| error.at(*line, key))
    }
}
