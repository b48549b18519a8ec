//! Types of parameters, and the macros that declare settings.

use causeway_rules::transform::Expression;

use crate::parameters::{Parameters, Url};

/// How a parameter is given and stored.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Use {
    Constant,
    /// A constant that decides where secrets are sent. If it changes, they have to be given again.
    Address,
    /// An address that may be given as `secret:NAME`.
    Url,
    /// A constant that is sealed, or given as `secret:NAME`.
    Secret,
    /// Made from each event, in any of the four forms.
    PerEvent,
    Ignored,
}

#[derive(Debug)]
pub struct Key {
    /// With a dot at its end, it stands for all names that begin so.
    pub name: &'static str,
    pub aliases: &'static [&'static str],
    pub usage: Use,
    pub is_required: bool,
    /// Empty if it takes any value.
    pub choices: &'static [&'static str],
}

/// Type of a parameter.
pub trait FromParameter: Sized {
    const IS_REQUIRED: bool = true;
    /// True if it stands for all parameters that begin with its name and a dot.
    const IS_PREFIX: bool = false;
    const CHOICES: &[&str] = &[];

    /// None after a fault.
    fn read(parameters: &mut Parameters, name: &str) -> Option<Self>;
}

impl<T: FromParameter> FromParameter for Option<T> {
    const IS_REQUIRED: bool = false;
    const CHOICES: &[&str] = T::CHOICES;

    fn read(parameters: &mut Parameters, name: &str) -> Option<Self> {
        if parameters.specification(name).is_some() { T::read(parameters, name).map(Some) } else { Some(None) }
    }
}

impl FromParameter for String {
    fn read(parameters: &mut Parameters, name: &str) -> Option<Self> {
        parameters.text(name)
    }
}

impl FromParameter for Url {
    fn read(parameters: &mut Parameters, name: &str) -> Option<Self> {
        parameters.url(name)
    }
}

impl FromParameter for Expression {
    fn read(parameters: &mut Parameters, name: &str) -> Option<Self> {
        parameters.required(name, parameters.specification(name).map(drop))?;
        parameters.expression(name)
    }
}

impl FromParameter for bool {
    const IS_REQUIRED: bool = false;
    const CHOICES: &[&str] = &["false", "true"];

    fn read(parameters: &mut Parameters, name: &str) -> Option<Self> {
        Some(parameters.choice(name, Self::CHOICES)? == "true")
    }
}

/// The whole event when it is left out.
pub struct Body(pub Expression);

impl FromParameter for Body {
    const IS_REQUIRED: bool = false;

    fn read(parameters: &mut Parameters, name: &str) -> Option<Self> {
        Some(Self(parameters.body(name)))
    }
}

pub struct Number<const LEAST: u16, const MOST: u16>(pub u16);

impl<const LEAST: u16, const MOST: u16> FromParameter for Number<LEAST, MOST> {
    fn read(parameters: &mut Parameters, name: &str) -> Option<Self> {
        let number = parameters.text(name)?.trim().parse().ok().filter(|number| (LEAST..=MOST).contains(number));
        parameters.checked(name, number.map(Self), &format!("write {LEAST} to {MOST}"))
    }
}

pub struct Seconds(pub std::time::Duration);

impl FromParameter for Seconds {
    fn read(parameters: &mut Parameters, name: &str) -> Option<Self> {
        let number = parameters.text(name)?.trim().parse::<u32>().ok();
        let time = number.map(|seconds| Self(std::time::Duration::from_secs(seconds.into())));
        parameters.checked(name, time, "write a number of seconds")
    }
}

/// Names and values.
pub struct Pairs(pub Vec<(String, String)>);

impl FromParameter for Pairs {
    const IS_REQUIRED: bool = false;
    const IS_PREFIX: bool = true;

    fn read(parameters: &mut Parameters, name: &str) -> Option<Self> {
        Some(Self(parameters.below(&format!("{name}."))))
    }
}

/// HTTP statuses, such as `400, 410-422, 5xx`.
pub struct Statuses(Vec<std::ops::RangeInclusive<u16>>);

impl Statuses {
    pub(crate) fn contains(&self, status: u16) -> bool {
        self.0.iter().any(|range| range.contains(&status))
    }
}

impl FromParameter for Statuses {
    fn read(parameters: &mut Parameters, name: &str) -> Option<Self> {
        let status = |text: &str, digit| {
            text.replace(['x', 'X'], digit).parse().ok().filter(|status| (300..600).contains(status))
        };
        let range = |text: &str| {
            let (first, last) = text.split_once('-').unwrap_or((text, text));
            Some(status(first, "0")?..=status(last, "9")?).filter(|range| !range.is_empty())
        };
        let text = parameters.text(name)?;
        let ranges: Option<_> =
            text.split([',', ';', ' ', '，', '；', '、']).filter(|part| !part.is_empty()).map(range).collect();
        parameters.checked(name, ranges.map(Self), "write statuses from 300 to 599, such as 400,410-422")
    }
}

/// Declares types whose value is one of some words, in any case.
macro_rules! choices {
    ($($(#[$doc:meta])* $name:ident { $($variant:ident = $word:literal),* $(,)? })*) => {$(
        $(#[$doc])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub enum $name { $($variant),* }

        impl $name {
            #[must_use]
            pub fn word(self) -> &'static str {
                match self { $(Self::$variant => $word),* }
            }
        }

        impl FromParameter for $name {
            const CHOICES: &[&str] = &[$($word),*];

            fn read(parameters: &mut Parameters, name: &str) -> Option<Self> {
                let word = parameters.text(name).and_then(|_| parameters.choice(name, Self::CHOICES))?;
                [$(Self::$variant),*].into_iter().find(|each| each.word() == word)
            }
        }
    )*};
}

/// Declares structs of parameters. A field is `name: Type = Use ["Alias"]`.
macro_rules! settings {
    ($($(#[$doc:meta])* $name:ident {
        $($field:ident: $type:ty = $usage:ident $([$($alias:literal),*])?),* $(,)?
    })*) => {$(
        $(#[$doc])*
        pub struct $name { $(pub $field: $type),* }

        impl $name {
            pub const KEYS: &[Key] = &[$(Key {
                name: if <$type>::IS_PREFIX { concat!(stringify!($field), ".") } else { stringify!($field) },
                aliases: &[$($($alias),*)?],
                usage: Use::$usage,
                is_required: <$type>::IS_REQUIRED,
                choices: <$type>::CHOICES,
            }),*];

            /// Records the faults of all fields.
            pub fn read(parameters: &mut Parameters) -> Option<Self> {
                $(let $field = <$type>::read(parameters, stringify!($field));)*
                Some(Self { $($field: $field?),* })
            }
        }
    )*};
}

pub(super) use {choices, settings};
