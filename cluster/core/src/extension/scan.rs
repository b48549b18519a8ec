//! Finds the extensions that a value uses, at any depth, by a serializer that writes nothing.

use std::fmt;

use serde::ser::{self, Serialize};

use super::Tag;

/// Latest version among the tags in a value; 0 if it has none.
pub(crate) fn since(value: &impl Serialize) -> u16 {
    let mut scan = Scan { latest: 0, is_in_tag: false };
    // A value that cannot be serialized fits no version.
    value.serialize(&mut scan).map_or(u16::MAX, |()| scan.latest)
}

struct Scan {
    latest: u16,
    is_in_tag: bool,
}

type Done = Result<(), fmt::Error>;

/// Implements the methods for values that contain no others.
macro_rules! leaves {
    ($($method:ident($($argument:ty),*))*) => {$(
        fn $method(self, $(_: $argument),*) -> Done {
            Ok(())
        }
    )*};
}

/// Implements the methods that begin a compound value.
macro_rules! openings {
    ($($method:ident($($argument:ty),*))*) => {$(
        fn $method(self, $(_: $argument),*) -> Result<Self, fmt::Error> {
            Ok(self)
        }
    )*};
}

impl ser::Serializer for &mut Scan {
    type Ok = ();
    type Error = fmt::Error;
    type SerializeSeq = Self;
    type SerializeTuple = Self;
    type SerializeTupleStruct = Self;
    type SerializeTupleVariant = Self;
    type SerializeMap = Self;
    type SerializeStruct = Self;
    type SerializeStructVariant = Self;

    leaves! {
        serialize_bool(bool) serialize_char(char) serialize_f32(f32) serialize_f64(f64) serialize_i8(i8)
        serialize_i16(i16) serialize_i32(i32) serialize_i64(i64) serialize_i128(i128) serialize_u8(u8)
        serialize_u32(u32) serialize_u64(u64) serialize_u128(u128) serialize_str(&str) serialize_bytes(&[u8])
        serialize_none() serialize_unit() serialize_unit_struct(&str) serialize_unit_variant(&str, u32, &str)
    }

    openings! {
        serialize_seq(Option<usize>) serialize_map(Option<usize>) serialize_tuple(usize)
        serialize_struct(&str, usize) serialize_tuple_struct(&str, usize)
        serialize_struct_variant(&str, u32, &str, usize) serialize_tuple_variant(&str, u32, &str, usize)
    }

    fn is_human_readable(&self) -> bool {
        false
    }

    fn serialize_u16(self, number: u16) -> Done {
        if self.is_in_tag {
            self.latest = self.latest.max(Tag(number).version());
            self.is_in_tag = false;
        }
        Ok(())
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, name: &str, value: &T) -> Done {
        self.is_in_tag = name == Tag::NAME;
        value.serialize(self)
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(self, _: &str, _: u32, _: &str, value: &T) -> Done {
        value.serialize(self)
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Done {
        value.serialize(self)
    }
}

/// Implements the traits that receive the elements of compound values.
macro_rules! compounds {
    ($($compound:ident { $($method:ident($($name:ty)?))* })*) => {$(
        impl ser::$compound for &mut Scan {
            type Ok = ();
            type Error = fmt::Error;

            $(fn $method<T: Serialize + ?Sized>(&mut self, $(_: $name,)? value: &T) -> Done {
                value.serialize(&mut **self)
            })*

            fn end(self) -> Done {
                Ok(())
            }
        }
    )*};
}

compounds! {
    SerializeSeq { serialize_element() }
    SerializeTuple { serialize_element() }
    SerializeTupleStruct { serialize_field() }
    SerializeTupleVariant { serialize_field() }
    SerializeMap { serialize_key() serialize_value() }
    SerializeStruct { serialize_field(&str) }
    SerializeStructVariant { serialize_field(&str) }
}
