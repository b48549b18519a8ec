//! Lists, page by page. The token of a page names the last item before it, so changes in between skip nothing.

use serde_json::{Value, json};

use super::fault::Fault;
use super::parameters::Parameters;

const USUAL_PAGE: u64 = 10;
const LARGEST_PAGE: u64 = 100;
const TOKEN_PREFIX: &str = "after:";

/// `Limit`, which lists of connections call `MaxResults`.
pub(super) fn limit(parameters: &Parameters) -> Result<usize, Fault> {
    let limit = parameters.number("Limit")?.or(parameters.number("MaxResults")?).unwrap_or(USUAL_PAGE);
    let limit = usize::try_from(limit).ok().filter(|_| (1..=LARGEST_PAGE).contains(&limit));
    limit.ok_or_else(|| Fault::invalid("Limit", format_args!("a page has 1 to {LARGEST_PAGE} items")))
}

/// A page of named items, as the member `member`. The parameter `prefix` limits their names.
pub(super) fn page(
    parameters: &Parameters,
    prefix: &str,
    member: &str,
    items: Vec<(String, Value)>,
) -> Result<Value, Fault> {
    page_of(parameters, prefix, member, items, |item| item)
}

/// Like [`page`], for items that are converted only if they are on the page.
pub(super) fn page_of<T>(
    parameters: &Parameters,
    prefix: &str,
    member: &str,
    mut items: Vec<(String, T)>,
    shown: impl Fn(T) -> Value,
) -> Result<Value, Fault> {
    let (limit, prefix) = (limit(parameters)?, parameters.text(prefix).unwrap_or_default());
    items.retain(|(name, _)| name.starts_with(prefix));
    items.sort_by(|(one, _), (other, _)| one.cmp(other));
    let after = match parameters.text("NextToken").map(|token| (token, token.strip_prefix(TOKEN_PREFIX))) {
        Some((_, Some(after))) => after,
        // The cloud's lists of connections begin with 0.
        None | Some(("0", None)) => "",
        Some(_) => {
            return Err(Fault::of(
                "NextTokenInvalid",
                "NextToken is not from an earlier page: leave it out to begin.".to_owned(),
            ));
        }
    };
    let total = items.len();
    items.retain(|(name, _)| name.as_str() > after);
    let last = items.get(limit).and(items.get(limit - 1)).map(|(name, _)| format!("{TOKEN_PREFIX}{name}"));
    let page: Vec<Value> = items.into_iter().take(limit).map(|(_, item)| shown(item)).collect();
    Ok(json!({ member: page, "NextToken": last.unwrap_or_default(), "Total": total, "MaxResults": limit }))
}
