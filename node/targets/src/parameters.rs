//! Parameters of one target, with their secrets in clear. Collects every fault while a target reads them.
//!
//! A fault never repeats a value, because that may be a secret.

use std::time::Duration;

use causeway_core::error_code::ErrorCode;
use causeway_rules::json::Json;
use causeway_rules::transform::{Expression, FieldSpecification, Reason};
use http::Uri;
use zeroize::Zeroizing;

use crate::Event;
use crate::guard::{Address, Guard};

/// One parameter.
pub struct Value {
    /// Its name in [`crate::kinds`].
    pub name: String,
    pub form: Option<String>,
    pub value: Option<Zeroizing<String>>,
    pub template: Option<String>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Fault {
    pub code: ErrorCode,
    pub parameter: String,
    pub message: String,
    pub missing: Option<Missing>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Missing {
    /// The parameter itself.
    Value,
    /// Kind and name of the object that it names.
    Object(&'static str, String),
}

impl Fault {
    pub fn new(code: ErrorCode, parameter: &str, message: impl ToString) -> Self {
        Self { code, parameter: parameter.to_owned(), message: message.to_string(), missing: None }
    }

    #[must_use]
    pub fn no_value(parameter: &str) -> Self {
        Self { missing: Some(Missing::Value), ..Self::new(ErrorCode::InvalidRequest, parameter, "it is missing") }
    }

    pub fn no_object(parameter: &str, kind: &'static str, name: impl ToString, message: String) -> Self {
        let missing = Some(Missing::Object(kind, name.to_string()));
        Self { missing, ..Self::new(ErrorCode::NoSuchObject, parameter, message) }
    }
}

pub struct Parameters {
    values: Vec<Value>,
    pub guard: Guard,
    /// False if the target tells events apart by their ids alone.
    pub keyed_by_source: bool,
    /// Tells the target from all others, also from an earlier one with its name. Empty while it is only checked.
    pub owner: String,
    /// Time after which the caller gives an attempt up.
    pub timeout: Duration,
    pub faults: Vec<Fault>,
}

impl Parameters {
    #[must_use]
    pub fn new(values: Vec<Value>, guard: Guard) -> Self {
        Self {
            values,
            guard,
            keyed_by_source: false,
            owner: String::new(),
            timeout: Duration::from_secs(30),
            faults: Vec::new(),
        }
    }

    pub fn refuse(&mut self, parameter: &str, message: impl Into<String>) {
        let (code, parameter) = (ErrorCode::InvalidRequest, parameter.to_owned());
        self.faults.push(Fault { code, parameter, message: message.into(), missing: None });
    }

    /// Returns the value, or records the fault.
    pub fn checked<T>(&mut self, parameter: &str, value: Option<T>, message: &str) -> Option<T> {
        if value.is_none() {
            self.refuse(parameter, message);
        }
        value
    }

    /// Form, value and template of a parameter; none if it is missing or an empty constant.
    #[must_use]
    pub fn specification(&self, name: &str) -> Option<FieldSpecification<'_>> {
        let Value { form, value, template, .. } = self.values.iter().find(|value| value.name == name)?;
        let (form, value) = (form.as_deref().unwrap_or("CONSTANT"), value.as_deref().map(String::as_str));
        let is_empty = form.eq_ignore_ascii_case("CONSTANT") && value.is_none_or(str::is_empty);
        (!is_empty).then_some(FieldSpecification { form: Some(form), value, template: template.as_deref() })
    }

    /// A constant.
    #[must_use]
    pub fn optional(&self, name: &str) -> Option<String> {
        self.specification(name)?.value.map(str::to_owned)
    }

    /// A value that must be there.
    pub fn required<T>(&mut self, name: &str, value: Option<T>) -> Option<T> {
        if value.is_none() {
            self.faults.push(Fault::no_value(name));
        }
        value
    }

    /// A constant that must be there.
    pub fn text(&mut self, name: &str) -> Option<String> {
        self.required(name, self.optional(name))
    }

    /// One of some words, in any case; the first one if the parameter is missing.
    pub fn choice(&mut self, name: &str, words: &[&'static str]) -> Option<&'static str> {
        let found = match self.optional(name) {
            Some(text) => words.iter().find(|word| word.eq_ignore_ascii_case(text.trim())),
            None => words.first(),
        };
        self.checked(name, found.copied(), &format!("write one of {}", words.join(", ")))
    }

    /// All constants whose names begin with a prefix, without it.
    #[must_use]
    pub fn below(&self, prefix: &str) -> Vec<(String, String)> {
        let pair = |value: &Value| Some((value.name.strip_prefix(prefix)?.to_owned(), self.optional(&value.name)?));
        self.values.iter().filter_map(pair).collect()
    }

    /// A value that is made from each event; none if it is missing or has faults.
    pub fn expression(&mut self, name: &str) -> Option<Expression> {
        match Expression::compile(&self.specification(name)?) {
            Ok(expression) => Some(expression),
            Err(faults) => {
                for mut fault in faults {
                    if let Reason::UnknownVariable(variable) = fault.reason {
                        fault.reason = Reason::NotAPath(variable);
                    }
                    self.refuse(name, format!("{fault:#}"));
                }
                None
            }
        }
    }

    /// Like [`Self::expression`]; the whole event if it is missing.
    pub fn body(&mut self, name: &str) -> Expression {
        self.expression(name).unwrap_or_else(Expression::original)
    }

    /// Refuses an object or array whose constant parts would fail every event. `render` is the step that would fail.
    pub(crate) fn try_out<T>(
        &mut self,
        name: &str,
        expression: Option<&Expression>,
        render: impl FnOnce(&Event, &Expression) -> Result<T, String>,
    ) {
        let sample = expression.and_then(|expression| {
            let text = expression.texts()?.join("0");
            let is_whole =
                expression.constant().is_some() || (text.starts_with(['{', '[']) && Json::parse(&text).is_ok());
            let constant = FieldSpecification { form: Some("CONSTANT"), value: Some(&text), template: None };
            Expression::compile(&constant).ok().filter(|_| is_whole)
        });
        if let Some((event, sample)) = Event::read(br#"{"id":"0"}"#).ok().zip(sample)
            && let Err(why) = render(&event, &sample)
        {
            self.refuse(name, why);
        }
    }

    /// Hosts and ports, separated by commas, which the allow-list must not rule out.
    pub fn addresses(&mut self, name: &str, text: &str, default_port: u16) -> Option<Vec<Address>> {
        let parts = text.split([',', ';']).filter(|part| !part.trim().is_empty());
        let addresses: Option<Vec<Address>> = parts.map(|part| Address::parse(part, default_port)).collect();
        let addresses = self.checked(name, addresses.filter(|all| !all.is_empty()), "write HOST:PORT")?;
        addresses.iter().for_each(|address| self.expect_allowed(name, address));
        Some(addresses)
    }

    /// An HTTP address, which the allow-list must not rule out.
    pub fn url(&mut self, name: &str) -> Option<Url> {
        let url = Url::parse(&self.text(name)?);
        let url =
            self.checked(name, url, "write http://HOST/PATH or https://HOST/PATH, without a user and password")?;
        self.expect_allowed(name, &url.address);
        Some(url)
    }

    fn expect_allowed(&mut self, name: &str, address: &Address) {
        if let Err(error) = self.guard.check(address) {
            let (code, parameter) = (ErrorCode::DestinationNotAllowed, name.to_owned());
            self.faults.push(Fault { code, parameter, message: error.to_string(), missing: None });
        }
    }
}

/// An HTTP address.
#[derive(Clone)]
pub struct Url {
    pub uri: Uri,
    pub address: Address,
}

impl Url {
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        // People paste addresses with Chinese paths and with spaces, which browsers encode without telling.
        const UNSAFE: &percent_encoding::AsciiSet = &percent_encoding::CONTROLS.add(b' ').add(b'"').add(b'<').add(b'>');
        let uri: Uri = percent_encoding::utf8_percent_encode(text.trim(), UNSAFE).to_string().parse().ok()?;
        let default_port = match uri.scheme_str()? {
            "http" => 80,
            "https" => 443,
            _ => return None,
        };
        let address = Address::parse(uri.authority()?.as_str(), default_port)?;
        Some(Self { uri, address })
    }

    /// Scheme, host and port. Path and query may hold a secret.
    #[must_use]
    pub fn origin(&self) -> String {
        format!("{}://{}", self.uri.scheme_str().unwrap_or_default(), self.address)
    }

    /// The address with further parameters in its query.
    pub(crate) fn with_query(&self, pairs: &[(String, String)]) -> Result<Uri, String> {
        if pairs.is_empty() {
            return Ok(self.uri.clone());
        }
        let query = form_urlencoded::Serializer::new(String::new()).extend_pairs(pairs).finish();
        let separator = if self.uri.query().is_some() { '&' } else { '?' };
        format!("{}{separator}{query}", self.uri).parse().map_err(|error| format!("the query does not fit: {error}"))
    }
}
