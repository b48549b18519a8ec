//! Rules of CloudEvents that a bus does not enforce, because senders rely on that. Receivers may.

use causeway_core::clock::parse_time;
use causeway_targets::event::{is_json_type, string};

use super::{Members, text_of};

/// The rules that an event breaks.
#[must_use]
pub fn warnings(members: &Members<'_>) -> Vec<String> {
    let is_json = text_of(members, "datacontenttype").is_none_or(|kind| is_json_type(&kind));
    let faults = members.iter().filter_map(|(name, value)| {
        Some((
            name,
            match &**name {
                "data" if !is_json && !value.starts_with(['"', 'n']) => {
                    "it is no string, although datacontenttype is not JSON"
                }
                "data" | "data_base64" => return None,
                _ => fault(name, value)?,
            },
        ))
    });
    faults.map(|(name, why)| format!("receivers may refuse {name}: {why}")).collect()
}

fn fault(name: &str, value: &str) -> Option<&'static str> {
    let is_uri = |text: &str| text.bytes().all(|byte| byte.is_ascii_graphic() && !br#""<>\^`{|}"#.contains(&byte));
    let is_forbidden = |letter: char| {
        letter.is_control()
            || matches!(letter, '\u{fdd0}'..='\u{fdef}' | '\u{fffd}')
            || u32::from(letter) & 0xfffe == 0xfffe
    };
    Some(match (name, string(value).as_deref()) {
        _ if name.bytes().any(|byte| byte.is_ascii_uppercase()) => "its name has a capital",
        (_, None) if value.parse::<i32>().is_err() && value.parse::<bool>().is_err() => "it is no integer of 32 bits",
        ("time", Some(text)) if !is_rfc3339(text) => "it is no time of RFC 3339",
        ("source" | "dataschema", Some(text)) if !is_uri(text) || (name == "dataschema" && !text.contains(':')) => {
            "it is no URI"
        }
        ("datacontenttype", Some(text)) if !text.contains('/') => "it is no media type",
        ("subject", Some("")) => "it is empty",
        (_, Some(text)) if text.contains(is_forbidden) => "it has a control character, or is not valid Unicode",
        _ => return None,
    })
}

/// False also for the dialects that [`parse_time`] reads.
fn is_rfc3339(text: &str) -> bool {
    let has_zone = matches!(text.as_bytes(), [.., b'Z' | b'z'] | [.., b'+' | b'-', _, _, b':', _, _]);
    has_zone && !text.contains([' ', ',']) && parse_time(text).is_some()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_broken_rule_is_named_and_nothing_else() {
        let found = |text: &str| warnings(&crate::cloud_event::members(&format!("{{{text}}}")).unwrap());
        let valid = r#""source":"/a?b=%20","time":"2026-01-01t00:00:00.5+08:00","n":-7,"b":true,"data":[1.5]"#;
        assert_eq!(found(valid), [""; 0]);
        assert_eq!(found(r#""time":"9999-12-31T23:59:60.1234567891Z""#), [""; 0]);
        for wrong in [
            r#""time":"yesterday""#,
            r#""time":"2026-02-30T00:00:00Z""#,
            r#""time":"2026-1-1T00:00:00Z""#,
            r#""time":"2026-01-01 00:00:00Z""#,
            r#""time":"2026-01-01T00:00:00,5Z""#,
            r#""time":"2026-01-01T00:00:00+0800""#,
            r#""traceId":"1""#,
            r#""n":1.5"#,
            r#""n":2147483648"#,
            r#""source":"my shop""#,
            r#""dataschema":"v1""#,
            r#""subject":"""#,
            r#""datacontenttype":"json""#,
            r#""data":{},"datacontenttype":"text/xml""#,
            r#""n":"\ud83d""#,
        ] {
            let name = wrong.split('"').nth(1).unwrap();
            assert!(matches!(&*found(wrong), [only] if only.contains(&format!(" {name}:"))), "{wrong}");
        }
    }
}
