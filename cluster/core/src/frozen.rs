//! Frozen forms of specs and records in versions 5 and 6, and their conversion to the live types.
//!
//! [`crate::compat`] reads old data with them, and five commands of version 8 still carry one. bincode is not
//! self-describing, so each form is a type of its own. It contains only primitives, other frozen forms and the types in
//! `identifiers`. A new field in a live type is a compile error here until it is listed under `later`.

pub(crate) mod identifiers;
pub(crate) mod v5;
pub(crate) mod v6;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Range;
use std::sync::Arc;

pub use self::v5::{InstanceSpecV1, InstanceSpecV5, LinkSpecV5, StreamSpecV1, UserSpecV5};
use crate::instance::InstanceSpec;
use crate::link::LinkSpec;
use crate::shared_map::SharedMap;
use crate::stream::StreamSpec;
use crate::user::UserSpec;

/// A stored form of the live type `Live` whose bytes never change.
///
/// No live struct or enum implements this, so a frozen form that contains one does not compile.
pub(crate) trait Frozen<Live> {
    fn thaw(self) -> Live;
}

/// A map as a list, which has the same bytes and keeps the order of the live keys.
pub(crate) type Map<K, V> = Vec<(K, V)>;

/// Declares frozen structs and enums: `struct Frozen = module::Live { fields } later { names };`.
///
/// Fields and variants are matched by name. `later` lists the fields that the form lacks, which get their defaults.
macro_rules! frozen {
    ($($(#[$doc:meta])* $kind:ident $name:ident = $module:ident::$live:ident $body:tt $(later $later:tt)?;)*) => {
        $(frozen! { @$kind $(#[$doc])* $name, crate::$module::$live, $body $($later)? })*
    };
    (
        @struct $(#[$doc:meta])* $name:ident, $live:ty,
        { $($(#[$attribute:meta])* $field:ident: $form:ty),* $(,)? } $({ $($later:ident),* $(,)? })?
    ) => {
        $(#[$doc])*
        #[derive(Debug, Clone, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
        #[allow(unreachable_pub, reason = "commands contain some of the forms")]
        pub struct $name {
            $($(#[$attribute])* pub(crate) $field: $form,)*
        }

        impl Frozen<$live> for $name {
            fn thaw(self) -> $live {
                type Live = $live;
                Live { $($field: Frozen::thaw(self.$field),)* $($($later: Default::default(),)*)? }
            }
        }
    };
    (
        @enum $(#[$doc:meta])* $name:ident, $live:ty,
        { $($variant:ident $(($inner:ty))? $({ $($field:ident: $form:ty),* $(,)? })?),* $(,)? }
    ) => {
        $(#[$doc])*
        #[derive(Debug, Clone, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
        #[allow(unreachable_pub, reason = "commands contain some of the forms")]
        #[allow(clippy::enum_variant_names, clippy::large_enum_variant, reason = "mirrors the live type")]
        pub enum $name {
            $($variant $(($inner))? $({ $($field: $form,)* })?,)*
        }

        impl Frozen<$live> for $name {
            fn thaw(self) -> $live {
                type Live = $live;
                match self {
                    $(Self::$variant $((frozen!(@bind value, $inner)))? $({ $($field,)* })? => Live::$variant
                        $((<$inner as Frozen<_>>::thaw(value)))? $({ $($field: Frozen::thaw($field),)* })?,)*
                }
            }
        }
    };
    (@bind $name:ident, $form:ty) => {
        $name
    };
}
pub(crate) use frozen;

/// Declares types that are their own frozen form.
macro_rules! shared {
    ($($form:ty),* $(,)?) => {$(
        impl Frozen<$form> for $form {
            fn thaw(self) -> $form {
                self
            }
        }
    )*};
}
pub(crate) use shared;

shared!(bool, u8, u16, u32, u64, usize, i64, String, [u8; 32], Range<i64>, std::net::IpAddr);

impl<F: Frozen<L>, L> Frozen<Option<L>> for Option<F> {
    fn thaw(self) -> Option<L> {
        self.map(F::thaw)
    }
}

impl<F: Frozen<L> + Clone, L> Frozen<Arc<L>> for Arc<F> {
    fn thaw(self) -> Arc<L> {
        Arc::new(F::thaw(Self::unwrap_or_clone(self)))
    }
}

impl<F: Frozen<L>, L> Frozen<Box<L>> for Box<F> {
    fn thaw(self) -> Box<L> {
        Box::new(F::thaw(*self))
    }
}

/// Implements the conversion for collections that have the bytes of a list.
macro_rules! lists {
    ($($list:ident),*) => {$(
        impl<F: Frozen<L>, L> Frozen<$list<L>> for Vec<F>
        where
            $list<L>: FromIterator<L>,
        {
            fn thaw(self) -> $list<L> {
                self.into_iter().map(F::thaw).collect()
            }
        }
    )*};
}
lists!(Vec, VecDeque, BTreeSet);

impl<FK: Frozen<K>, FV: Frozen<V>, K: Ord, V> Frozen<BTreeMap<K, V>> for Map<FK, FV> {
    fn thaw(self) -> BTreeMap<K, V> {
        self.into_iter().map(|(key, value)| (key.thaw(), value.thaw())).collect()
    }
}

impl<FK: Frozen<K>, FV: Frozen<V>, K: Ord + Clone, V: Clone> Frozen<SharedMap<K, V>> for Map<FK, FV> {
    fn thaw(self) -> SharedMap<K, V> {
        self.into_iter().map(|(key, value)| (key.thaw(), value.thaw())).collect()
    }
}

/// Declares the forms that old commands carry. Nodes of version 8 still propose them.
macro_rules! carried {
    ($($form:ident => $live:ident),*) => {$(
        shared!($form);

        impl From<$form> for $live {
            fn from(form: $form) -> Self {
                form.thaw()
            }
        }
    )*};
}
carried!(InstanceSpecV1 => InstanceSpec, InstanceSpecV5 => InstanceSpec, StreamSpecV1 => StreamSpec);
carried!(LinkSpecV5 => LinkSpec, UserSpecV5 => UserSpec);
