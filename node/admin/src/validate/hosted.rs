//! Checks the settings of a hosted instance, and the links that use one.

use std::collections::BTreeSet;

use causeway_alibaba::{Endpoint, usual_endpoint};
use causeway_api::hosted::{AlibabaSettings, GROUP_AND_TOPIC};
use causeway_api::instance::{CreateInstance, RocketmqSettings};
use causeway_core::error_code::ErrorCode;
use causeway_core::instance::{Alibaba, AlibabaVersion, Hosted, Protocol};
use causeway_core::link::LinkSpec;
use causeway_core::state::State;
use causeway_dr::text::named;
use causeway_replication::topic_name::{Access, check, check_group};
use causeway_runtime::group_names::is_reserved;

use crate::validate::Faults;

const OWN_GROUP: &str = "rocketmq.hosted.own_group";
const TOPICS: &str = "rocketmq.hosted.topics";
const GROUPS: &str = "rocketmq.hosted.groups";

/// Created at an instance of Alibaba Cloud unless another is named.
const USUAL_OWN_GROUP: &str = "GID_causeway";

/// Most topics, and most pairs of a group and a topic. Each pair takes a request for each queue.
const MAXIMUM_NAMED: usize = 5_000;

/// Names in texts that may hold several, as people paste them from a list.
fn names(typed: &[String]) -> impl Iterator<Item = &str> {
    let is_between = |letter: char| letter.is_whitespace() || ",;，；、\u{feff}\u{200b}".contains(letter);
    typed.iter().flat_map(move |text| text.split(is_between)).filter(|name| !name.is_empty())
}

fn group_fault(group: &str) -> Option<String> {
    let reserved =
        || is_reserved(group).then(|| format!("{group} is reserved for brokers or drills; name another group"));
    check_group(group).err().map(|why| format!("{group:?}: {why}")).or_else(reserved)
}

pub(super) fn instance(faults: &mut Faults, settings: &RocketmqSettings) -> Option<Hosted> {
    let mut asked = settings.hosted.clone().unwrap_or_default();
    if settings.alibaba.is_some() && asked.own_group.is_empty() {
        USUAL_OWN_GROUP.clone_into(&mut asked.own_group);
    } else if asked == Default::default() {
        return None;
    }
    let mut refuse = |field, why: String| faults.add(ErrorCode::InvalidRequest, field, why);
    if settings.protocol == Protocol::Grpc || !settings.administration.is_empty() {
        let why = "a hosted instance is reached by remoting, and has no admin name servers";
        refuse(OWN_GROUP, why.to_owned());
    }
    let mut hosted = Hosted { own_group: asked.own_group.trim().to_owned(), ..Hosted::default() };
    if hosted.own_group.is_empty() {
        refuse(OWN_GROUP, "create a consumer group for Causeway at the instance, and name it".to_owned());
    } else if let Some(why) = group_fault(&hosted.own_group) {
        refuse(OWN_GROUP, why);
    }
    for topic in names(&asked.topics) {
        match check(topic, Access::Write) {
            Ok(()) => _ = hosted.topics.insert(topic.to_owned()),
            Err(why) => refuse(TOPICS, format!("{topic:?}: {why}")),
        }
    }
    let mut everywhere = BTreeSet::new();
    for entry in names(&asked.groups) {
        let (group, topic) =
            entry.split_once(GROUP_AND_TOPIC).map_or((entry, None), |(group, topic)| (group, Some(topic)));
        if let Some(why) = group_fault(group) {
            refuse(GROUPS, why);
        } else if group == hosted.own_group {
            refuse(GROUPS, format!("{group} is Causeway's own group, which no application may use"));
        } else if let Some(topic) = topic.filter(|topic| settings.alibaba.is_none() && !hosted.topics.contains(*topic))
        {
            refuse(GROUPS, format!("group {group} consumes {topic:?}, which is not among the topics"));
        }
        hosted.groups.entry(group.to_owned()).or_default().extend(topic.map(str::to_owned));
        everywhere.extend(topic.is_none().then_some(group));
    }
    hosted.groups.iter_mut().filter(|(group, _)| everywhere.contains(group.as_str())).for_each(|(_, own)| own.clear());
    let pairs: usize = hosted.groups.keys().filter_map(|group| hosted.topics_of(group)).map(BTreeSet::len).sum();
    if hosted.topics.len() > MAXIMUM_NAMED {
        refuse(TOPICS, format!("at most {MAXIMUM_NAMED} topics; {} were given", hosted.topics.len()));
    } else if pairs > MAXIMUM_NAMED {
        let why = format!("these are {pairs} pairs of a group and a topic, and the limit is {MAXIMUM_NAMED}");
        refuse(GROUPS, format!("{why}: name the topics of each group, as GROUP:TOPIC"));
    }
    Some(hosted)
}

pub(super) fn alibaba(
    faults: &mut Faults,
    CreateInstance { region, rocketmq, .. }: &CreateInstance,
) -> Option<Alibaba> {
    let AlibabaSettings { instance_id, endpoint } = rocketmq.alibaba.as_ref()?;
    let mut refuse = |field, why: &str| faults.add(ErrorCode::InvalidRequest, field, why);
    if rocketmq.access_key.is_none() && rocketmq.credentials.is_none() {
        refuse("rocketmq.access_key", "the management API needs the AccessKey of the cloud's account");
    }
    let id = instance_id.trim().to_owned();
    let version = AlibabaVersion::of(&id);
    if version.is_none() {
        refuse("rocketmq.alibaba.instance_id", "write it as MQ_INST_1234_AbCd (4.0) or rmq-cn-abc123 (5.0)");
    }
    let endpoint = endpoint.as_deref().map(str::trim).map(str::to_owned);
    let endpoint = endpoint.or_else(|| Some(usual_endpoint(version?, region)))?;
    if let Err(why) = endpoint.parse::<Endpoint>() {
        refuse("rocketmq.alibaba.endpoint", why);
    }
    Some(Alibaba { id, endpoint, account: None })
}

/// Refuses what a link can never do at a hosted instance.
pub(super) fn link(faults: &mut Faults, view: &State, link: &LinkSpec) {
    let Some(at) = [&link.source, &link.target].into_iter().find(|at| view.hosted(at).is_some()) else { return };
    let options = [
        ("delayed", link.delayed, "shows no delayed message before its time"),
        ("dead_letters", !link.dead_letters.include.is_empty(), "neither lists nor creates topics of dead letters"),
        ("sync_settings", link.sync_settings != Default::default(), "lets nobody change its settings"),
        (
            "failover_rule",
            link.failover_rule.is_some(),
            "shows too little for a rule, so only an operator may fail over",
        ),
    ];
    for (field, _, why) in options.into_iter().filter(|(_, is_asked, _)| *is_asked) {
        faults.add(ErrorCode::Unsupported, field, format!("{at} is hosted and {why}: leave this option out"));
    }
    let (source, Some(hosted)) = (&link.source, view.named_only(&link.source)) else { return };
    let exact = link.topics.include.iter().map(ToString::to_string).filter(|pattern| !pattern.contains('*'));
    let unnamed = Vec::from_iter(exact.filter(|topic| !hosted.topics.contains(topic)));
    if !unnamed.is_empty() || !hosted.topics.iter().any(|topic| link.selects(topic)) {
        let wanted = if unnamed.is_empty() { "TOPIC".to_owned() } else { named(&unnamed).replace(' ', "") };
        let why = format!(
            "{source} is hosted and lists no topics; name them: causeway instance update {source} --topic {wanted}"
        );
        faults.add(ErrorCode::InvalidRequest, "topics.include", why);
    }
}

#[cfg(test)]
mod tests {
    use causeway_api::hosted::HostedSettings;
    use serde_json::{Value, json};

    use super::*;

    fn checked(hosted: Value) -> (Option<HostedSettings>, Vec<String>) {
        let settings = serde_json::from_value(json!({ "name_servers": "a:1", "hosted": hosted })).unwrap();
        let mut faults = Faults(Vec::new());
        let found = instance(&mut faults, &settings);
        (found.as_ref().map(HostedSettings::from), faults.0.into_iter().map(|fault| fault.message).collect())
    }

    #[test]
    fn pasted_lists_are_read_and_shown_in_one_form() {
        let typed =
            json!({ "own_group": " GID_own", "topics": "\u{feff}pay，orders\r\n", "groups": ["b:pay; a:pay", "a"] });
        let (found, faults) = checked(typed);
        assert_eq!(
            json!(found),
            json!({ "own_group": "GID_own", "topics": ["orders", "pay"], "groups": ["a", "b:pay"] })
        );
        assert_eq!(faults, [""; 0]);
        assert_eq!(checked(Value::Null), (None, Vec::new()));
    }

    #[test]
    fn an_id_and_a_region_give_the_address_of_the_api() {
        let check = |rocketmq: Value| {
            let request = serde_json::from_value(json!({ "name": "a", "region": "cn-qingdao", "rocketmq": rocketmq }));
            let mut faults = Faults(Vec::new());
            (alibaba(&mut faults, &request.unwrap()).map(|found| found.endpoint), faults.0.len())
        };
        for (id, product) in [(" rmq-cn-1 ", "rocketmq"), ("MQ_INST_1_a", "ons")] {
            let found = check(json!({ "alibaba": { "instance_id": id }, "credentials": "env:KEY" }));
            assert_eq!(found, (Some(format!("https://{product}.cn-qingdao.aliyuncs.com")), 0));
        }
        assert_eq!(check(json!({ "alibaba": { "instance_id": "rmq-1/..", "endpoint": "http://a" } })).1, 3);
    }

    #[test]
    fn all_faults_are_reported_at_once() {
        let (_, faults) = checked(json!({ "own_group": "own", "topics": "pay,a.b", "groups": "own,b:other,DRILL-c" }));
        let causes = ["\"a.b\"", "Causeway's own group", "not among the topics", "reserved"];
        assert!(
            faults.len() == 4 && faults.iter().zip(causes).all(|(fault, cause)| fault.contains(cause)),
            "{faults:?}"
        );
    }
}
