//! Frozen forms: the bytes of logs and snapshots in versions 1 to 6 of the command set.
//!
//! A cluster writes the form of its own version until an administrator finishes an upgrade, so that older builds can
//! read it. bincode is not self-describing, so each form is a type of its own. It contains only primitives, other
//! frozen forms and the types in `identifiers`. A new field or variant in a live type is a compile error here until it
//! is listed under `later`, and never changes these bytes.
//!
//! This module has the parts. Whole commands are in `command::frozen`, and whole states in `state::frozen`.
//!
//! From version 7 on the live types are the stored form, and grow by `extension`.

pub(crate) mod frozen;
pub(crate) mod identifiers;
#[cfg(test)]
mod tests;
pub(crate) mod v4;
pub(crate) mod v5;
pub(crate) mod v6;

pub(crate) use self::frozen::Frozen;
use self::frozen::shared;
pub use self::v4::{InstanceSpecV1, StreamSpecV1};
pub use self::v5::{InstanceSpecV5, LinkSpecV5, UserSpecV5};
use crate::bus::Object;
use crate::codec;
use crate::instance::InstanceSpec;
use crate::link::LinkSpec;
use crate::name::Name;
use crate::stream::StreamSpec;
use crate::user::UserSpec;

/// Declares the forms that commands of older versions carry.
macro_rules! carried {
    ($($form:ident => $live:ident),*) => {$(
        shared!($form);

        impl $form {
            #[must_use]
            pub fn name(&self) -> &Name {
                &self.name
            }
        }

        impl From<$form> for $live {
            fn from(form: $form) -> Self {
                form.thaw()
            }
        }
    )*};
}
carried!(InstanceSpecV1 => InstanceSpec, InstanceSpecV5 => InstanceSpec, StreamSpecV1 => StreamSpec);
carried!(LinkSpecV5 => LinkSpec, UserSpecV5 => UserSpec);

/// Encodes an object of a bus in the form of version 6 if that can express it, and else in the live form.
pub(crate) fn encode_oldest(object: &Object) -> Result<Vec<u8>, codec::Error> {
    v6::Object::freeze(object).map_or_else(|| codec::encode(object), |frozen| codec::encode(&frozen))
}
