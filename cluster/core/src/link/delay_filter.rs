//! Selects the delayed messages and retries that belong to a link's own topics.
//!
//! A broker keeps those of all topics in the same queues. Copying them all would bring messages to the standby that the
//! link excludes, filters or masks. The selection is an SQL92 filter, so it changes at an agreed offset like any rule.

use super::{LinkSpec, Pattern, Selection, TopicPolicy};
use crate::delayed::{OF_APPLICATIONS, rules};
use crate::name::Name;
use crate::rules::{MAXIMUM_SQL_BYTES, MAXIMUM_SQL_LIST, Rules};
use crate::stream::tags;

/// Filter for the delay topics of one of a link's instances. `namespace` is the prefix of all its topics. None if SQL92
/// cannot express the link's patterns exactly, or not within its limits.
#[must_use]
pub fn rules_of(link: &LinkSpec, from: &Name, namespace: &str) -> Option<Rules> {
    let is_back = *from == link.target;
    let prefix = if is_back { format!("{namespace}{}", link.mapping.prefix) } else { namespace.to_owned() };
    // The way back has no filters.
    let policies = if is_back { &[][..] } else { &link.policies[..] };
    if prefix.is_empty() && link.topics.selects_all_with_prefix("") && policies.iter().all(takes_all) {
        return Some(rules());
    }
    // The prefix alone tells the link's topics from others.
    let with_prefix = Selection { include: vec![Pattern::everything()], exclude: Vec::new() };
    let topics = if is_back && !link.mapping.prefix.is_empty() { &with_prefix } else { &link.topics };
    let of = |property| {
        let names = Names { property, prefix: &prefix };
        let mut conditions = vec![names.selected(topics)?];
        for (place, policy) in policies.iter().enumerate().filter(|(_, policy)| !takes_all(policy)) {
            let earlier = policies.iter().take(place).map(|earlier| names.any(&earlier.topics));
            let passes = [Some(format!("NOT {}", names.any(&policy.topics)?))].into_iter().chain(earlier);
            let passes = passes.chain(has_tag(policy).map(Some)).collect::<Option<Vec<_>>>()?;
            conditions.push(joined(passes, "OR"));
        }
        let renamed = link.mapping.renamed.iter().filter(|(topic, _)| is_back && link.topics.selects(topic));
        let renamed = is_in(property, renamed.map(|(_, name)| format!("{namespace}{name}")));
        Some(joined([joined(conditions, "AND")].into_iter().chain(renamed), "OR"))
    };
    let (delayed, retried, is_retry) = (of("REAL_TOPIC")?, of("RETRY_TOPIC")?, "(REAL_TOPIC STARTSWITH '%RETRY%')");
    let sql = format!("{OF_APPLICATIONS} AND ((NOT {is_retry} AND {delayed}) OR ({is_retry} AND {retried}))");
    (sql.len() <= MAXIMUM_SQL_BYTES).then(|| Rules { sql: Some(sql), ..Rules::default() })
}

/// Patterns of the topics whose delayed messages that filter leaves out, because their policy has more than tags.
pub fn left_out(link: &LinkSpec) -> impl Iterator<Item = &Pattern> {
    link.policies
        .iter()
        .filter(|policy| !takes_all(policy) && has_tag(policy).is_none())
        .flat_map(|policy| &policy.topics)
}

fn takes_all(policy: &TopicPolicy) -> bool {
    policy.options.rules.keep_everything()
}

/// The condition of a policy that has only tags. The recall of a timed message has none of them.
fn has_tag(policy: &TopicPolicy) -> Option<String> {
    let rules = &policy.options.rules;
    let tags = tags(&rules.tag_expression).filter(|tags| rules.are_only_tags() && tags.len() <= MAXIMUM_SQL_LIST)?;
    let listed = is_in("TAGS", tags.into_iter().map(|tag| tag.replace('\'', "''")))?;
    Some(format!("({listed} OR TIMER_DEL_UNIQKEY IS NOT NULL)"))
}

/// A property that holds the name of a topic.
struct Names<'a> {
    property: &'a str,
    prefix: &'a str,
}

impl Names<'_> {
    fn selected(&self, Selection { include, exclude }: &Selection) -> Option<String> {
        let included = self.any(include)?;
        Some(if exclude.is_empty() { included } else { format!("({included} AND NOT {})", self.any(exclude)?) })
    }

    fn any(&self, patterns: &[Pattern]) -> Option<String> {
        let texts = patterns.iter().map(|pattern| format!("{}{pattern}", self.prefix));
        let (open, exact): (Vec<_>, Vec<_>) = texts.partition(|text| text.contains('*'));
        let open = open.iter().map(|text| self.matches(text)).collect::<Option<Vec<_>>>()?;
        let all = Vec::from_iter(open.into_iter().chain(is_in(self.property, exact.into_iter())));
        (!all.is_empty()).then(|| joined(all, "OR"))
    }

    /// SQL92 can test the start, the end and a part of a text, but not the order of those.
    fn matches(&self, pattern: &str) -> Option<String> {
        let (start, rest) = pattern.split_once('*')?;
        let (middle, end) = rest.rsplit_once('*').unwrap_or(("", rest));
        let middle = middle.trim_matches('*');
        let may_overlap = |first: &str, second: &str| {
            (0..first.len()).filter_map(|at| first.get(at..)).any(|tail| second.starts_with(tail))
        };
        let is_exact = match middle {
            "" => !may_overlap(start, end),
            _ => {
                !(middle.contains('*') || start.contains(middle) || end.contains(middle))
                    && !(may_overlap(start, middle) || may_overlap(middle, end) || may_overlap(start, end))
            }
        };
        let parts = [("STARTSWITH", start), ("CONTAINS", middle), ("ENDSWITH", end)].into_iter();
        let parts = parts.filter(|(_, text)| !text.is_empty());
        let parts = Vec::from_iter(parts.map(|(test, text)| format!("{} {test} '{text}'", self.property)));
        is_exact
            .then(|| if parts.is_empty() { format!("({} IS NOT NULL)", self.property) } else { joined(parts, "AND") })
    }
}

/// None for an empty list.
fn is_in(property: &str, texts: impl Iterator<Item = String>) -> Option<String> {
    let texts = Vec::from_iter(texts);
    (!texts.is_empty()).then(|| format!("({property} IN ('{}'))", texts.join("','")))
}

fn joined(conditions: impl IntoIterator<Item = String>, operator: &str) -> String {
    format!("({})", Vec::from_iter(conditions).join(&format!(" {operator} ")))
}
