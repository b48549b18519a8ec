//! Sample values of any stored type, made by a deserializer that invents its input.
//!
//! A value depends on the name of its field, and variants are chosen in the order of their names. So two declarations
//! give the same bytes only if their fields and variants have the same names, types and order. The golden files hold
//! the samples that the released code made: a change to the values here invalidates them.

use std::any::type_name;
use std::collections::{BTreeMap, BTreeSet};

use serde::de::value::{Error, SeqDeserializer, StrDeserializer};
use serde::de::{self, DeserializeOwned, DeserializeSeed, Visitor};

/// Elements of each list and map.
const LENGTH: usize = 2;

/// Returns values that together contain every variant of every enum, and the names of all types in them.
pub(super) fn samples<T: DeserializeOwned>() -> (Vec<T>, BTreeSet<&'static str>) {
    let (values, types) = samples_within(0, None);
    (values.into_iter().map(|(value, _)| value).collect(), types)
}

/// Names in the form `Enum::Variant`.
pub(super) type Variants = BTreeSet<String>;

/// Samples with the tags up to a version, and only some variants. Each comes with the variants in it.
pub(super) fn samples_within<T: DeserializeOwned>(
    version: u16,
    allowed: Option<Variants>,
) -> (Vec<(T, Variants)>, BTreeSet<&'static str>) {
    let (mut progress, mut values) = (Progress { version, allowed, ..Progress::default() }, Vec::new());
    loop {
        progress.is_incomplete = false;
        let value = T::deserialize(Inventor { progress: &mut progress, field: "value", of: type_name::<T>() }).unwrap();
        values.push((value, std::mem::take(&mut progress.used)));
        if !progress.is_incomplete {
            return (values, progress.types);
        }
    }
}

#[derive(Default)]
struct Progress {
    version: u16,
    allowed: Option<Variants>,
    used: Variants,
    /// Values made so far, by field or enum.
    counts: BTreeMap<&'static str, usize>,
    /// Number of variants of each enum whose contents are covered.
    covered: BTreeMap<&'static str, usize>,
    /// Enums that enclose the current value.
    enclosing: Vec<&'static str>,
    is_incomplete: bool,
    types: BTreeSet<&'static str>,
}

struct Inventor<'a> {
    progress: &'a mut Progress,
    field: &'static str,
    /// Type of the field.
    of: &'static str,
}

impl Inventor<'_> {
    fn count(&mut self, key: &'static str) -> usize {
        let count = self.progress.counts.entry(key).or_default();
        *count += 1;
        *count
    }

    fn number(&mut self) -> u8 {
        let count = self.count(self.field);
        let hash = self.field.bytes().fold(count, |hash, byte| (hash * 31 + usize::from(byte)) % 251);
        u8::try_from(hash).unwrap()
    }

    fn inner<'de, S: DeserializeSeed<'de>>(&mut self, field: &'static str, seed: S) -> Result<S::Value, Error> {
        let of = type_name::<S::Value>();
        self.progress.types.insert(of);
        seed.deserialize(Inventor { progress: self.progress, field, of })
    }
}

/// Each number is too large for the next smaller type.
macro_rules! numbers {
    ($($method:ident $visit:ident $base:literal,)*) => {$(
        fn $method<V: Visitor<'de>>(mut self, visitor: V) -> Result<V::Value, Error> {
            visitor.$visit($base.saturating_add(self.number().into()))
        }
    )*};
}

impl<'de> de::Deserializer<'de> for Inventor<'_> {
    type Error = Error;

    numbers! {
        deserialize_u8 visit_u8 3_u8,
        deserialize_u16 visit_u16 300_u16,
        deserialize_u32 visit_u32 70_000_u32,
        deserialize_u64 visit_u64 5_000_000_000_u64,
        deserialize_u128 visit_u128 20_000_000_000_000_000_000_u128,
        deserialize_i64 visit_i64 -5_000_000_000_i64,
    }

    serde::forward_to_deserialize_any! { i8 i16 i32 f32 f64 char str bytes byte_buf unit_struct tuple_struct }
    serde::forward_to_deserialize_any! { identifier ignored_any }

    fn is_human_readable(&self) -> bool {
        false
    }

    fn deserialize_any<V: Visitor<'de>>(self, _: V) -> Result<V::Value, Error> {
        Err(de::Error::custom(format!("no samples of {}", self.of)))
    }

    fn deserialize_unit<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_unit()
    }

    fn deserialize_bool<V: Visitor<'de>>(mut self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_bool(self.number().is_multiple_of(2))
    }

    fn deserialize_string<V: Visitor<'de>>(mut self, visitor: V) -> Result<V::Value, Error> {
        let number = self.number();
        visitor.visit_string(match self.of.rsplit("::").next() {
            Some("ErrorCode" | "ErrorCode>") => "CWY-0401".to_owned(),
            Some("TimeOfDay") => format!("08:{:02}", number % 60),
            Some("UtcOffset") => format!("+08:{:02}", number % 60),
            _ => format!("{}{number}", self.field),
        })
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_some(self)
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(self, _: &str, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.deserialize_tuple(LENGTH, visitor)
    }

    fn deserialize_tuple<V: Visitor<'de>>(self, length: usize, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_seq(Elements(vec![self.field; length].into_iter(), self))
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        if type_name::<V>().contains("::extension::Filling<") {
            let expected: &dyn de::Expected = &visitor;
            let expected = expected.to_string();
            let tags = expected.split(['[', ',', ' ', ']']).filter_map(|tag| tag.parse::<u16>().ok());
            let tags = Vec::from_iter(tags.filter(|tag| tag / 100 <= self.progress.version));
            return visitor.visit_map(Tagged(tags.into_iter(), self));
        }
        visitor.visit_map(Elements(vec![self.field; LENGTH].into_iter(), self))
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        visitor.visit_seq(Elements(Vec::from(fields).into_iter(), self))
    }

    fn deserialize_enum<V: Visitor<'de>>(
        mut self,
        short_name: &str,
        variants: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        let (name, field, of) = (type_name::<V::Value>(), self.field, self.of);
        let (full, allowed) = (|variant: &str| format!("{short_name}::{variant}"), self.progress.allowed.as_ref());
        let variants = variants.iter().filter(|variant| allowed.is_none_or(|all| all.contains(&full(variant))));
        let variants: BTreeMap<_, _> = variants.map(|variant| (plain(variant), *variant)).collect();
        let covered = self.progress.covered.get(name).copied().unwrap_or(0);
        let is_open = covered < variants.len() && !self.progress.enclosing.contains(&name);
        let place = if is_open { covered } else { self.count(name) % variants.len() };
        let variant = *variants.values().nth(place).unwrap();
        self.progress.used.insert(full(variant));
        let was_incomplete = std::mem::take(&mut self.progress.is_incomplete);
        self.progress.enclosing.push(name);
        let value = visitor.visit_enum(Variant(variant, Inventor { progress: self.progress, field, of }));
        self.progress.enclosing.pop();
        if is_open && !self.progress.is_incomplete {
            self.progress.covered.insert(name, covered + 1);
            self.progress.is_incomplete = covered + 1 < variants.len();
        }
        self.progress.is_incomplete |= was_incomplete;
        value
    }
}

/// Name of a variant without the spelling that it has in JSON.
fn plain(variant: &str) -> String {
    match variant {
        "retention_won" => "sourceexpired".to_owned(),
        "giving" => "delivering".to_owned(),
        other => other.replace(['_', '-'], "").to_lowercase(),
    }
}

/// Elements of a struct, list or map, by the names of their fields.
struct Elements<'a>(std::vec::IntoIter<&'static str>, Inventor<'a>);

impl<'de> de::SeqAccess<'de> for Elements<'_> {
    type Error = Error;

    fn next_element_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, Error> {
        self.0.next().map(|field| self.1.inner(field, seed)).transpose()
    }
}

impl<'de> de::MapAccess<'de> for Elements<'_> {
    type Error = Error;

    fn next_key_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, Error> {
        de::SeqAccess::next_element_seed(self, seed)
    }

    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, Error> {
        self.1.inner(self.1.field, seed)
    }
}

/// Extensions, by their tags.
struct Tagged<'a>(std::vec::IntoIter<u16>, Inventor<'a>);

impl<'de> de::MapAccess<'de> for Tagged<'_> {
    type Error = Error;

    fn next_key_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, Error> {
        self.0.next().map(|tag| seed.deserialize(SeqDeserializer::new([tag].into_iter()))).transpose()
    }

    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, Error> {
        // False would not be stored.
        if type_name::<S::Value>() == "bool" {
            return seed.deserialize(de::value::BoolDeserializer::new(true));
        }
        self.1.inner(self.1.field, seed)
    }
}

struct Variant<'a>(&'static str, Inventor<'a>);

impl<'de> de::EnumAccess<'de> for Variant<'_> {
    type Error = Error;
    type Variant = Self;

    fn variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<(S::Value, Self), Error> {
        Ok((seed.deserialize(StrDeserializer::<Error>::new(self.0))?, self))
    }
}

impl<'de> de::VariantAccess<'de> for Variant<'_> {
    type Error = Error;

    fn unit_variant(self) -> Result<(), Error> {
        Ok(())
    }

    fn newtype_variant_seed<S: DeserializeSeed<'de>>(mut self, seed: S) -> Result<S::Value, Error> {
        self.1.inner(self.1.field, seed)
    }

    fn tuple_variant<V: Visitor<'de>>(self, length: usize, visitor: V) -> Result<V::Value, Error> {
        de::Deserializer::deserialize_tuple(self.1, length, visitor)
    }

    fn struct_variant<V: Visitor<'de>>(self, fields: &'static [&'static str], visitor: V) -> Result<V::Value, Error> {
        de::Deserializer::deserialize_struct(self.1, "", fields, visitor)
    }
}
