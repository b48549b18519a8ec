//! Translates the sentences in an answer of the API. Everything that users wrote stays as it is.

use serde_json::Value;

use crate::Language;

/// Fields that hold a sentence, or a list of them.
const SENTENCES: &[&str] = &[
    "advice",
    "effect",
    "effects",
    "held_back",
    "message",
    "missing",
    "note",
    "reason",
    "removed",
    "result",
    "slowed_by",
    "uncovered",
    "waits_for",
    "warnings",
    "why",
];

/// Fields that map names to sentences.
const REASONS: &[&str] = &["left_out", "unknown", "unsearched"];

/// Fields below which users choose the names of fields.
const OF_USERS: &[&str] = &["about", "address_map", "fences", "mapping", "properties", "settings", "transform"];

pub fn translate(language: Language, value: &mut Value) {
    match value {
        Value::Array(items) => items.iter_mut().for_each(|item| translate(language, item)),
        Value::Object(fields) => {
            for (name, field) in fields.iter_mut().filter(|(name, _)| !OF_USERS.contains(&name.as_str())) {
                match field {
                    Value::Object(reasons) if REASONS.contains(&name.as_str()) => {
                        reasons.values_mut().for_each(|reason| sentences(language, reason));
                    }
                    _ if SENTENCES.contains(&name.as_str()) => sentences(language, field),
                    _ => translate(language, field),
                }
            }
        }
        _ => {}
    }
}

fn sentences(language: Language, value: &mut Value) {
    match value {
        Value::String(text) if text.contains(' ') => *text = language.translate(text).into_owned(),
        Value::Array(items) => items.iter_mut().for_each(|item| sentences(language, item)),
        other => translate(language, other),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use crate::Language;

    #[test]
    fn sentences_change_and_messages_of_users_do_not() {
        let english = "no topic was found yet";
        let of_user = json!({ "body": english, "properties": { "why": english } });
        let mut answer = json!({ "items": [{ "why": english, "message": of_user }], "left_out": { "why": english } });
        super::translate(Language::Chinese, &mut answer);
        let chinese = Language::Chinese.translate(english);
        assert_ne!(chinese, english);
        assert_eq!(
            answer,
            json!({ "items": [{ "why": chinese, "message": of_user }], "left_out": { "why": chinese } })
        );
    }
}
