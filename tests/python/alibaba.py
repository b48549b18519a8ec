"""Makes each request that Causeway makes to a management API, with Alibaba Cloud's SDK. Prints what it reads.

python alibaba.py HOST:PORT ACCESS_KEY_ID SECRET SECURITY_TOKEN INSTANCE_ID
"""

import json
import sys

from alibabacloud_ons20190214 import models as ons
from alibabacloud_ons20190214.client import Client as Ons
from alibabacloud_rocketmq20220801 import models as rocketmq
from alibabacloud_rocketmq20220801.client import Client as Rocketmq
from alibabacloud_tea_openapi.utils_models import Config

ENDPOINT, KEY, SECRET, TOKEN, ID = sys.argv[1:6]
CONFIG = Config(access_key_id=KEY, access_key_secret=SECRET, security_token=TOKEN, endpoint=ENDPOINT, protocol="http")
TOPIC, GROUP = "by_sdk", "GID_by_sdk"


def tell(step: str, value: object) -> None:
    print(json.dumps({"step": step, "value": value}), flush=True)


def version_4(client: Ons) -> None:
    info = client.ons_instance_base_info(ons.OnsInstanceBaseInfoRequest(instance_id=ID)).body.instance_base_info
    tell("endpoint", info.endpoints.tcp_internet_endpoint.removeprefix("http://"))
    client.ons_topic_create(ons.OnsTopicCreateRequest(instance_id=ID, topic=TOPIC, message_type=0))
    client.ons_group_create(ons.OnsGroupCreateRequest(instance_id=ID, group_id=GROUP))
    for permission in (4, 6):
        client.ons_topic_update(ons.OnsTopicUpdateRequest(instance_id=ID, topic=TOPIC, perm=permission))
    topics = client.ons_topic_list(ons.OnsTopicListRequest(instance_id=ID)).body.data.publish_info_do
    tell("topic", topics[0].topic)
    groups = client.ons_group_list(ons.OnsGroupListRequest(instance_id=ID)).body.data.subscribe_info_do
    tell("group", groups[1].group_id)
    detail = client.ons_group_sub_detail(ons.OnsGroupSubDetailRequest(instance_id=ID, group_id=GROUP)).body.data
    tell("subscriptions", detail.subscription_data_list.subscription_data_list)
    request = ons.OnsConsumerGetConnectionRequest(instance_id=ID, group_id=GROUP)
    tell("consumers", client.ons_consumer_get_connection(request).body.data.connection_list.connection_do)


def version_5(client: Rocketmq) -> None:
    tell("endpoint", client.get_instance(ID).body.data.network_info.endpoints[0].endpoint_url)
    client.get_instance_account(ID, rocketmq.GetInstanceAccountRequest())
    client.create_topic(ID, TOPIC, rocketmq.CreateTopicRequest(message_type="NORMAL"))
    retries = rocketmq.CreateConsumerGroupRequestConsumeRetryPolicy(
        retry_policy="DefaultRetryPolicy", max_retry_times=16
    )
    request = rocketmq.CreateConsumerGroupRequest(delivery_order_type="Concurrently", consume_retry_policy=retries)
    client.create_consumer_group(ID, GROUP, request)
    for page in (2, 1):
        topics = client.list_topics(ID, rocketmq.ListTopicsRequest(page_number=page, page_size=100)).body.data.list
    tell("topic", topics[0].topic_name)
    groups = client.list_consumer_groups(ID, rocketmq.ListConsumerGroupsRequest(page_number=1, page_size=100))
    tell("group", groups.body.data.list[1].consumer_group_id)
    request = rocketmq.ListConsumerGroupSubscriptionsRequest()
    tell("subscriptions", client.list_consumer_group_subscriptions(ID, GROUP, request).body.data)
    request = rocketmq.ListConsumerConnectionsRequest()
    tell("consumers", client.list_consumer_connections(ID, GROUP, request).body.data.connections)


if ID.startswith("MQ_INST_"):
    version_4(Ons(CONFIG))
else:
    version_5(Rocketmq(CONFIG))
