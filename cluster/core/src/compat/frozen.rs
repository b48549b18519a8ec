//! Declaration of frozen forms, and their conversion to and from the live types.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Range;
use std::sync::Arc;

use crate::shared_map::SharedMap;

/// A stored form of the live type `Live` whose bytes never change.
///
/// No live struct or enum implements this, so a frozen form that contains one does not compile.
pub(crate) trait Frozen<Live>: Sized {
    /// Returns none if the form cannot express the whole value.
    fn freeze(live: &Live) -> Option<Self>;

    fn thaw(self) -> Live;
}

/// A map as a list, which has the same bytes and keeps the order of the live keys.
pub(crate) type Map<K, V> = Vec<(K, V)>;

/// Declares frozen structs and enums with both conversions: `struct Frozen = module::Live { fields } later { names };`.
///
/// Fields and variants are matched by name, and all those of the live type must be named. `later` lists those that the
/// form lacks. A later field thaws to its default. A later variant, or any other value in a later field, does not
/// freeze.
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
            fn freeze(live: &$live) -> Option<Self> {
                type Live = $live;
                let Live { $($field,)* $($($later,)*)? } = live;
                $($(if !crate::extension::is_default($later) {
                    return None;
                })*)?
                Some(Self { $($field: Frozen::freeze($field)?,)* })
            }

            fn thaw(self) -> $live {
                type Live = $live;
                Live { $($field: Frozen::thaw(self.$field),)* $($($later: Default::default(),)*)? }
            }
        }
    };
    (
        @enum $(#[$doc:meta])* $name:ident, $live:ty,
        { $($variant:ident $(($inner:ty))? $({ $($field:ident: $form:ty),* $(,)? })?),* $(,)? }
        $({ $($later:ident),* $(,)? })?
    ) => {
        $(#[$doc])*
        #[derive(Debug, Clone, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
        #[allow(unreachable_pub, reason = "commands contain some of the forms")]
        #[allow(clippy::enum_variant_names, clippy::large_enum_variant, reason = "mirrors the live type")]
        pub enum $name {
            $($variant $(($inner))? $({ $($field: $form,)* })?,)*
        }

        impl Frozen<$live> for $name {
            fn freeze(live: &$live) -> Option<Self> {
                type Live = $live;
                Some(match live {
                    $(Live::$variant $((frozen!(@bind value, $inner)))? $({ $($field,)* })? => Self::$variant
                        $((<$inner as Frozen<_>>::freeze(value)?))? $({ $($field: Frozen::freeze($field)?,)* })?,)*
                    $($(Live::$later { .. } => return None,)*)?
                })
            }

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
            fn freeze(live: &$form) -> Option<Self> {
                Some(Clone::clone(live))
            }

            fn thaw(self) -> $form {
                self
            }
        }
    )*};
}
pub(crate) use shared;

shared!(bool, u8, u16, u32, u64, usize, i64, String, [u8; 32], Range<i64>, std::net::IpAddr);

impl<F: Frozen<L>, L> Frozen<Option<L>> for Option<F> {
    fn freeze(live: &Option<L>) -> Option<Self> {
        live.as_ref().map_or(Some(None), |value| F::freeze(value).map(Some))
    }

    fn thaw(self) -> Option<L> {
        self.map(F::thaw)
    }
}

impl<F: Frozen<L> + Clone, L> Frozen<Arc<L>> for Arc<F> {
    fn freeze(live: &Arc<L>) -> Option<Self> {
        F::freeze(live).map(Self::new)
    }

    fn thaw(self) -> Arc<L> {
        Arc::new(F::thaw(Self::unwrap_or_clone(self)))
    }
}

impl<F: Frozen<L>, L> Frozen<Box<L>> for Box<F> {
    fn freeze(live: &Box<L>) -> Option<Self> {
        F::freeze(live).map(Self::new)
    }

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
            fn freeze(live: &$list<L>) -> Option<Self> {
                live.iter().map(F::freeze).collect()
            }

            fn thaw(self) -> $list<L> {
                self.into_iter().map(F::thaw).collect()
            }
        }
    )*};
}
lists!(Vec, VecDeque, BTreeSet);

impl<FK: Frozen<K>, FV: Frozen<V>, K: Ord, V> Frozen<BTreeMap<K, V>> for Map<FK, FV> {
    fn freeze(live: &BTreeMap<K, V>) -> Option<Self> {
        live.iter().map(|(key, value)| Some((FK::freeze(key)?, FV::freeze(value)?))).collect()
    }

    fn thaw(self) -> BTreeMap<K, V> {
        self.into_iter().map(|(key, value)| (key.thaw(), value.thaw())).collect()
    }
}

impl<FK: Frozen<K>, FV: Frozen<V>, K: Ord + Clone, V: Clone> Frozen<SharedMap<K, V>> for Map<FK, FV> {
    fn freeze(live: &SharedMap<K, V>) -> Option<Self> {
        live.iter().map(|(key, value)| Some((FK::freeze(key)?, FV::freeze(value)?))).collect()
    }

    fn thaw(self) -> SharedMap<K, V> {
        self.into_iter().map(|(key, value)| (key.thaw(), value.thaw())).collect()
    }
}
