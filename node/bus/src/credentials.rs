//! Finds credentials in parameters that are not secret as a whole: in addresses, headers and queries.
//!
//! An address with a token is sealed whole. In headers and queries each credential is a [`Part`]: the stored text has
//! the mask in its place, and a further parameter, named by [`Part::key`], holds the sealed value or names the
//! registered secret. Views mask by the same rules, which also hides the values that version 6 stored in clear.

use std::ops::Range;

use causeway_api::bus_rule::ParameterSettings;
use causeway_core::bus::Setting;
use causeway_targets::kinds::{KINDS, Kind};

/// Begins the key of a parameter that holds a part. No type has such a parameter.
pub(crate) const PART_PREFIX: char = '#';

/// A name that contains one of these, without its separators, is that of a credential.
const STEMS: &str = "authorization,authentication,cookie,token,secret,password,passwd,credential,signature,apikey,\
                     accesskey,appkey,appcode,authkey,keystorekey,privatekey,sessionid";
/// So is a name that ends with one of these words.
const LAST_WORDS: &str = "auth,jwt,key,pass,pwd,session,sig,sign";
/// Keys that only tell messages apart.
const PLAIN_KEYS: &str = "cache,idempotency,message,partition,routing,sharding";
/// Addresses of robots that have their token in the path.
const ROBOT_PATHS: &str = "/bot/v2/hook/,hooks.slack.com/,/api/webhooks/,webhook.office.com/,api.telegram.org/bot";
/// Least number of mixed letters and digits in a row that count as a token in an address.
const TOKEN_CHARACTERS: usize = 20;

/// True if a header, or a member of a query, with this name holds a credential.
#[must_use]
pub fn is_credential(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    let words: Vec<&str> = name.split(|letter: char| !letter.is_ascii_alphanumeric()).collect();
    let (joined, has) = (words.concat(), |list: &str, word: &str| list.split(',').any(|each| each == word));
    STEMS.split(',').any(|stem| joined.contains(stem))
        || (words.last().is_some_and(|last| has(LAST_WORDS, last)) && !words.iter().any(|word| has(PLAIN_KEYS, word)))
}

/// True if an address has a password or a token.
#[must_use]
pub fn is_secret_url(url: &str) -> bool {
    let Some((_, rest)) = url.split_once("://") else { return false };
    let (authority, path) = rest.split_at(rest.find(['/', '?']).unwrap_or(rest.len()));
    let mut pairs = form_urlencoded::parse(path.split_once('?').unwrap_or_default().1.as_bytes());
    let is_token = |run: &str| {
        run.len() >= TOKEN_CHARACTERS && run.contains(char::is_numeric) && run.contains(char::is_alphabetic)
    };
    authority.contains('@')
        || pairs.any(|(name, value)| is_credential(&name) && !value.is_empty())
        || ROBOT_PATHS.split(',').any(|known| rest.contains(known))
        || path.split(|letter: char| !letter.is_ascii_alphanumeric()).any(is_token)
}

/// True for the parameters that are HTTP addresses.
pub(crate) fn is_url(name: &str) -> bool {
    matches!(name, "url" | "token_url")
}

/// True for the parameters that are JSON objects of names and values.
pub(crate) fn has_parts(name: &str) -> bool {
    matches!(name, "headers" | "query")
}

/// The two texts of a parameter.
#[derive(Clone, Copy, Default)]
pub(crate) struct Texts<'t> {
    /// The constant, or the variables of the template.
    pub(crate) value: Option<&'t str>,
    pub(crate) template: Option<&'t str>,
}

/// A credential in headers or in a query.
pub(crate) struct Part<'t> {
    /// Key of the parameter that holds it.
    pub(crate) key: String,
    /// The JSON value as it is written, or the whole text if that is no JSON object.
    pub(crate) written: &'t str,
    is_whole: bool,
    is_in_template: bool,
    range: Range<usize>,
}

impl Part<'_> {
    pub(crate) fn mask(&self) -> String {
        if self.is_whole { Setting::MASK.to_owned() } else { format!("\"{}\"", Setting::MASK) }
    }

    pub(crate) fn is_masked(&self) -> bool {
        self.written == self.mask()
    }

    /// The name in `secret:NAME` or `Bearer secret:NAME`.
    pub(crate) fn reference(&self) -> Option<&str> {
        reference(self.written).map(|(_, name)| name)
    }

    pub(crate) fn is_clear(&self) -> bool {
        !self.is_masked() && self.reference().is_none()
    }

    /// The JSON value with a registered secret in place of its name.
    pub(crate) fn with_secret(&self, secret: &str) -> String {
        let scheme = reference(self.written).unwrap_or_default().0;
        let value = serde_json::Value::from([scheme, secret].concat()).to_string();
        if self.is_in_template { value.replace("${", "$${") } else { value }
    }
}

/// The scheme with its blank, and the name of the secret.
fn reference(written: &str) -> Option<(&str, &str)> {
    let (scheme, name) = written.strip_prefix('"')?.strip_suffix('"')?.split_once(Setting::SECRET_PREFIX)?;
    let is_scheme = |word: &str| word.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-');
    (scheme.is_empty() || scheme.strip_suffix(' ').is_some_and(is_scheme)).then_some((scheme, name))
}

impl<'t> Texts<'t> {
    /// The credentials, masks and names of secrets in a parameter with this name.
    pub(crate) fn parts(self, parameter: &str) -> Vec<Part<'t>> {
        let (mut parts, is_in_template) = (Vec::<Part<'t>>::new(), self.template.is_some());
        let mut add = |name: Option<&str>, is_in_template: bool, text: &'t str, range: Range<usize>| {
            let place = if is_in_template { "template" } else { "value" };
            let mut key = format!("{PART_PREFIX}{parameter}.{place}.{}", name.unwrap_or_default());
            while parts.iter().any(|part| part.key == key) {
                key.push(PART_PREFIX);
            }
            let written = text.get(range.clone()).unwrap_or_default();
            parts.push(Part { key, written, is_whole: name.is_none(), is_in_template, range });
        };
        let Some(text) = self.template.or(self.value).filter(|_| has_parts(parameter)) else { return Vec::new() };
        let defined = self.value.filter(|_| is_in_template).unwrap_or_default();
        let mut variables = members(defined, false);
        variables.retain(|variable| !variable.value.starts_with("\"$"));
        let (all, mut needed) = (members(text, is_in_template), String::new());
        let constant = |text: &str| if is_in_template { without_placeholders(text) } else { text.to_owned() };
        if all.is_empty() && (text == Setting::MASK || mentions_credential(&constant(text))) {
            add(None, is_in_template, text, 0..text.len());
            needed.push_str(text);
        }
        for Member { name, value, range } in all {
            // A name can come from a variable too.
            let used = variables.iter().filter(|variable| uses(&name, &variable.name));
            let is_named =
                is_credential(&name) || used.into_iter().any(|variable| is_credential(unquoted(variable.value)));
            if is_named || is_bearer(value) {
                needed.push_str(value);
            }
            if is_part(is_named, value, &constant(value)) {
                add(Some(&name), is_in_template, text, range);
            }
        }
        for Member { name, value, range } in variables {
            if is_part(is_credential(&name) || uses(&needed, &name), value, value) {
                add(Some(&name), false, defined, range);
            }
        }
        parts
    }

    /// Value and template, with the parts for which `replace` has a text replaced by it.
    pub(crate) fn replaced(
        self,
        parameter: &str,
        mut replace: impl FnMut(&Part<'t>) -> Option<String>,
    ) -> (Option<String>, Option<String>) {
        let (mut value, mut template) = (self.value.map(str::to_owned), self.template.map(str::to_owned));
        for part in self.parts(parameter).into_iter().rev() {
            let text = if part.is_in_template { &mut template } else { &mut value };
            if let Some((text, new)) = text.as_mut().zip(replace(&part)) {
                text.replace_range(part.range, &new);
            }
        }
        (value, template)
    }
}

/// Decides about one value. `constant` is that value without what comes from events.
fn is_part(is_named: bool, written: &str, constant: &str) -> bool {
    if unquoted(written) == Setting::MASK || reference(written).is_some() {
        return true;
    }
    let content = unquoted(constant).trim();
    let is_scheme = ["bearer", "basic", "token", "null"].iter().any(|word| content.eq_ignore_ascii_case(word));
    // An audit record may end within a mask.
    let is_empty = is_scheme || content.trim_matches(['*', ' ', ':']).is_empty();
    let is_nested = content.starts_with(['{', '[']) && mentions_credential(content);
    let has_secret_url = content.starts_with("http") && is_secret_url(content);
    !is_empty && (is_named || is_bearer(written) || is_nested || has_secret_url)
}

fn is_bearer(written: &str) -> bool {
    unquoted(written).split_once(' ').is_some_and(|(scheme, _)| scheme.eq_ignore_ascii_case("bearer"))
}

fn unquoted(written: &str) -> &str {
    written.trim_matches('"')
}

fn mentions_credential(text: &str) -> bool {
    text.split(|letter: char| !letter.is_ascii_alphanumeric() && !"-_".contains(letter)).any(is_credential)
}

/// True if a placeholder in the text names the variable, also inside a function.
fn uses(text: &str, variable: &str) -> bool {
    let mut placeholders = text.split("${").skip(1).filter_map(|rest| rest.split_once('}'));
    placeholders.any(|(inside, _)| inside.split([':', '(', ')']).any(|name| name.trim() == variable))
}

/// A template with the default of each placeholder in its place.
fn without_placeholders(template: &str) -> String {
    let mut pieces = template.split("${");
    let first = pieces.next().unwrap_or_default().to_owned();
    pieces.fold(first, |text, piece| {
        let (inside, rest) = piece.split_once('}').unwrap_or_default();
        text + inside.split_once(":-").unwrap_or_default().1 + rest
    })
}

struct Member<'t> {
    name: String,
    /// As it is written.
    value: &'t str,
    range: Range<usize>,
}

/// The members of a JSON object, which may have placeholders and may be cut off. None for any other text.
fn members(text: &str, is_template: bool) -> Vec<Member<'_>> {
    let Some(inside) = text.trim_start().strip_prefix('{') else { return Vec::new() };
    let (mut found, mut start, mut colon) = (Vec::new(), text.len() - inside.len(), None);
    let (mut at, mut depth, mut is_quoted) = (start, 0_usize, false);
    loop {
        let rest = text.as_bytes().get(at..).unwrap_or_default();
        match rest {
            [b'$', b'$', b'{', ..] if is_template => at += 2,
            [b'$', b'{', ..] if is_template => at += rest.iter().position(|byte| *byte == b'}').unwrap_or(1),
            [b'\\', ..] => at += 1,
            [b'"', ..] => is_quoted = !is_quoted,
            [_, ..] if is_quoted => {}
            [b'{' | b'[', ..] => depth += 1,
            [b'}' | b']', ..] if depth > 0 => depth -= 1,
            [_, ..] if depth > 0 => {}
            [b':', ..] => colon = colon.or(Some(at)),
            [b',' | b'}', ..] | [] => {
                found.extend(colon.take().and_then(|colon| member(text, start..colon, at.min(text.len()))));
                if rest.is_empty() {
                    return found;
                }
                start = at + 1;
            }
            [_, ..] => {}
        }
        at += 1;
    }
}

fn member(text: &str, name: Range<usize>, end: usize) -> Option<Member<'_>> {
    let value = text.get(name.end + 1..end)?.trim_start();
    let (start, value, name) = (end - value.len(), value.trim_end(), text.get(name)?.trim());
    let name = serde_json::from_str(name).unwrap_or_else(|_| unquoted(name).to_owned());
    Some(Member { name, value, range: start..start + value.len() })
}

/// A parameter of a type of targets with the mask in place of each credential.
#[must_use]
pub fn masked(kind: &str, key: &str, settings: ParameterSettings) -> ParameterSettings {
    let name = Kind::named(kind).and_then(|kind| kind.key(key)).map(|known| known.name).unwrap_or_default();
    let mask = |value: Option<&str>, template: Option<&str>| {
        Texts { value, template }.replaced(&name, |part| part.is_clear().then(|| part.mask()))
    };
    match settings {
        ParameterSettings::Constant(text) if is_url(&name) => ParameterSettings::Constant(masked_url(text)),
        ParameterSettings::Constant(text) if text.starts_with(Setting::SECRET_PREFIX) => {
            ParameterSettings::Constant(text)
        }
        ParameterSettings::Constant(text) => ParameterSettings::Constant(mask(Some(&text), None).0.unwrap_or_default()),
        ParameterSettings::Made { template: None, .. } => settings,
        ParameterSettings::Made { form, value, template } => {
            let (value, template) = mask(value.as_deref(), template.as_deref());
            ParameterSettings::Made { form, value, template }
        }
        ParameterSettings::Secret { .. } => ParameterSettings::Constant(Setting::MASK.to_owned()),
    }
}

/// The mask for an address with a password or a token, any other one as it is.
#[must_use]
pub fn masked_url(url: String) -> String {
    if is_secret_url(&url) { Setting::MASK.to_owned() } else { url }
}

/// True if a text has a credential in clear, for a parameter with this key in any type. With `template`, the text has
/// the variables of that template. Both may be cut off.
#[must_use]
pub fn is_in_clear(key: &str, text: &str, template: Option<&str>) -> bool {
    KINDS.iter().filter_map(|kind| kind.key(key)).any(|known| {
        let parts = Texts { value: Some(text), template }.parts(&known.name);
        let is_clear = |part: &Part<'_>| part.is_clear() && (text.is_empty() || !part.is_in_template);
        !text.starts_with(Setting::SECRET_PREFIX)
            && !text.starts_with('$')
            && ((is_url(&known.name) && is_secret_url(text)) || parts.iter().any(is_clear))
    })
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn shown(key: &str, settings: Value) -> Value {
        json!(masked("http", key, serde_json::from_value(settings).unwrap()))
    }

    #[test]
    fn credentials_are_known_by_their_names_in_any_case() {
        let secret = "Authorization PROXY-AUTHORIZATION cookie X-API-Key x_api_key ApiKey X-Auth-Token Private-Token \
                      X-Amz-Security-Token Ocp-Apim-Subscription-Key x-auth X-Hub-Signature-256 access_token key sig \
                      SslKeystoreKey";
        assert_eq!(secret.split(' ').find(|name| !is_credential(name)), None);
        let plain = "Content-Type x-city Idempotency-Key x-author x-design keyboard traceparent";
        assert_eq!(plain.split(' ').find(|name| is_credential(name)), None);
    }

    #[test]
    fn addresses_with_a_password_or_a_token_are_masked() {
        for url in [
            "https://ann:pw@h.test/",
            "https://h.test/robot/send?access_token=a",
            "https://h.test?a=1&%6Bey=b",
            "https://h.test/open-apis/bot/v2/hook/0a-1b",
            "https://h.test/in/Zk3vQ9xLm2Pw7Rt5Yb8Nc",
        ] {
            assert_eq!(shown("URL", json!(url)), Setting::MASK, "{url}");
        }
        for url in ["https://h.test/oauth/token?tenant=7", "https://h.test/a@b?key=", "secret:token-url"] {
            assert_eq!(shown("url", json!(url)), url);
        }
    }

    #[test]
    fn only_the_credentials_of_headers_are_masked() {
        for (written, expected) in [
            (r#"{ "a":"x,}\"${", "AUTHORIZATION" : "Basic ü" }"#, r#"{ "a":"x,}\"${", "AUTHORIZATION" : "******" }"#),
            (r#"{"\u0043ookie":["a=b","c"],"x-key":7}"#, r#"{"\u0043ookie":"******","x-key":"******"}"#),
            (r#"{"x-who":"Bearer a","x-key":"secret:k"}"#, r#"{"x-who":"******","x-key":"secret:k"}"#),
            (r#"{"all":[{"name":"Authorization","value":"a"}]}"#, r#"{"all":"******"}"#),
            ("Authorization: Bearer a", "******"),
            (r#"{"Authorization":"Bear"#, r#"{"Authorization":"******""#),
            ("secret:token-headers", "secret:token-headers"),
        ] {
            assert_eq!(shown("headers", json!(written)), expected);
        }
        assert_eq!(shown("body", json!(r#"{"token":"a"}"#)), r#"{"token":"a"}"#);
    }

    #[test]
    fn templates_and_their_variables_are_masked_but_no_value_of_an_event() {
        let template = r#"{"n":${$.n:-0},"x-token":"${$.t}","cookie":"${$.c:-a}","${h}":"Bearer ${v}","c":"${c}"}"#;
        let value = r#"{"h":"Authorization","v":"a","c":"city"}"#;
        let shown = shown("headers", json!({ "value": value, "template": template }));
        assert_eq!(shown["template"], template.replace("${$.c:-a}", Setting::MASK));
        assert_eq!(shown["value"], value.replace(r#""a""#, r#""******""#));
    }
}
