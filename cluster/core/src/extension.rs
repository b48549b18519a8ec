//! Tagged extensions: the last field of each spec and stored record, which holds all fields added after version 6.
//!
//! They are stored as a map from tag to value. Fields with their default value are left out, so a new field changes no
//! bytes until it is used. A tag divided by 100 is the version of the command set that introduced it.
//!
//! - [`Command::since`](crate::command::Command::since) includes the tags in a command, so none is proposed before
//!   all nodes know it.
//! - An unknown tag fails decoding, and that stops the node. Ignoring it would make the replicas diverge.
//!
//! To add a field, add a line such as `801 => buses: Selection,` to the `extensions!` beside the type. ADR 28 has the
//! rules.

mod scan;
#[cfg(test)]
mod tests;

use serde::{Deserialize, Serialize};

pub(crate) use self::scan::since;
use crate::version::LAST_FROZEN_VERSION;

/// Identifies a field among the extensions of one type.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
#[serde(rename = "ExtensionTag")]
pub(crate) struct Tag(pub(crate) u16);

impl Tag {
    /// Name by which a serializer recognises a tag.
    const NAME: &str = "ExtensionTag";

    const fn version(self) -> u16 {
        self.0 / 100
    }

    /// Returns true if the tags ascend, and belong to versions that have extensions and that this build knows.
    pub(crate) const fn are_valid(tags: &[u16], latest: u16) -> bool {
        match tags {
            [] => true,
            [first, second, ..] if *first >= *second => false,
            [first, rest @ ..] => {
                let version = Self(*first).version();
                version > LAST_FROZEN_VERSION && version <= latest && Self::are_valid(rest, latest)
            }
        }
    }
}

pub(crate) fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// Declares structs of extensions with their encoding. Each field is `tag => name: Type,`.
macro_rules! extensions {
    (
        up to $latest:expr;
        $($(#[$doc:meta])* $name:ident { $($(#[$field_doc:meta])* $tag:literal => $field:ident: $type:ty,)* })*
    ) => {$(
        $(#[$doc])*
        #[derive(Debug, Clone, PartialEq, Eq, Default)]
        pub struct $name {
            $($(#[$field_doc])* pub $field: $type,)*
        }

        const _: () = assert!(
            $crate::extension::Tag::are_valid(&[$($tag),*], $latest),
            "tags must ascend and name a known version"
        );

        #[allow(unused_mut, reason = "a struct may have no fields yet")]
        impl serde::Serialize for $name {
            fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                let used: &[bool] = &[$(!$crate::extension::is_default(&self.$field)),*];
                let mut map = serializer.serialize_map(Some(used.iter().filter(|used| **used).count()))?;
                $(if !$crate::extension::is_default(&self.$field) {
                    let tag = $crate::extension::Tag($tag);
                    serde::ser::SerializeMap::serialize_entry(&mut map, &tag, &self.$field)?;
                })*
                serde::ser::SerializeMap::end(map)
            }
        }

        impl<'de> serde::Deserialize<'de> for $name {
            fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                deserializer.deserialize_map($crate::extension::Filling(Self::default()))
            }
        }

        #[allow(unused_variables, reason = "a struct may have no fields yet")]
        impl $crate::extension::Fields for $name {
            const NAME: &str = stringify!($name);
            const TAGS: &[u16] = &[$($tag),*];

            fn read<'de, A: serde::de::MapAccess<'de>>(&mut self, tag: u16, map: &mut A) -> Result<bool, A::Error> {
                $(if tag == $tag {
                    self.$field = map.next_value()?;
                    return Ok(true);
                })*
                Ok(false)
            }
        }
    )*};
    ($($structs:tt)*) => {
        extensions! { up to $crate::version::CURRENT_VERSION; $($structs)* }
    };
}
pub(crate) use extensions;

pub(crate) trait Fields {
    const NAME: &str;
    const TAGS: &[u16];

    /// Reads the value of a tag into its field. Returns false if the tag is unknown.
    fn read<'de, A: serde::de::MapAccess<'de>>(&mut self, tag: u16, map: &mut A) -> Result<bool, A::Error>;
}

/// Deserializes extensions, starting from their defaults.
pub(crate) struct Filling<T>(pub(crate) T);

impl<'de, T: Fields> serde::de::Visitor<'de> for Filling<T> {
    type Value = T;

    fn expecting(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(formatter, "{}{:?}", T::NAME, T::TAGS)
    }

    fn visit_map<A: serde::de::MapAccess<'de>>(mut self, mut map: A) -> Result<T, A::Error> {
        while let Some(Tag(tag)) = map.next_key::<Tag>()? {
            if !self.0.read(tag, &mut map)? {
                let name = T::NAME;
                return Err(serde::de::Error::custom(format!("field {tag} of {name} needs a newer Causeway")));
            }
        }
        Ok(self.0)
    }
}
