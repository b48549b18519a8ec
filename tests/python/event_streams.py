"""Takes event streamings with other ends than RocketMQ through one part of their life, with Alibaba Cloud's SDK.

python event_streams.py HOST:PORT ACCESS_KEY_ID SECRET start|pause|update|delete URL KAFKA
"""

import sys
import time

from alibabacloud_eventbridge20200401 import models
from alibabacloud_eventbridge20200401.client import Client
from alibabacloud_tea_openapi.exceptions import ClientException
from alibabacloud_tea_openapi.utils_models import Config

ENDPOINT, KEY, SECRET, PART, URL, KAFKA = sys.argv[1:7]
CLIENT = Client(Config(access_key_id=KEY, access_key_secret=SECRET, endpoint=ENDPOINT, protocol="http"))


def constants(**values):
    return {name: {"Form": "CONSTANT", "Value": value} for name, value in values.items()}


BODY = {"Form": "JSONPATH", "Value": "$.data.body"}
VALUE = {"Form": "JSONPATH", "Value": "$.data.value"}
TOPIC = {"SourceRocketMQParameters": {"InstanceId": "qingdao", "Topic": "payments", "Tag": "*"}}
HTTP = {"SinkHttpsParameters": {**constants(URL=URL), "Method": "POST", "Body": BODY}}
STREAMS = {
    "to-kafka": (
        TOPIC,
        {"SinkKafkaParameters": {**constants(InstanceId="kafka", Topic="streamed", Acks="1"), "Value": BODY}},
    ),
    "to-http": (TOPIC, HTTP),
    "from-kafka": (
        {"SourceApacheKafkaParameters": {"Bootstraps": KAFKA, "Topic": "streamed", "OffsetReset": "earliest"}},
        {"SinkRocketMQParameters": {**constants(InstanceId="qingdao", Topic="from-kafka"), "Body": VALUE}},
    ),
}
# Created and deleted, never started.
OTHERS = {
    "from-bus": (
        {"SourceEventBusParameters": {"EventBusName": "shop"}},
        {"SinkApiDestinationParameters": {"Name": "partner"}},
    ),
    "to-rabbitmq": (
        {"SourceKafkaParameters": {"InstanceId": "kafka", "Topic": "streamed"}},
        {
            "SinkOpenSourceRabbitMQParameters": {
                "Endpoint": KAFKA,
                "Username": "user",
                "Password": "not-shown",
                "QueueName": "orders",
            }
        },
    ),
    "to-apache-kafka": (
        TOPIC,
        {"SinkApacheKafkaParameters": {"Bootstraps": KAFKA, "Topic": "streamed", "Value": BODY}},
    ),
}


def call(verb, name, code="Success", **members):
    request = getattr(models, f"{verb}EventStreamingRequest")().from_map({"EventStreamingName": name, **members})
    answer = getattr(CLIENT, f"{verb.lower()}_event_streaming")(request).body.to_map()
    assert answer["Code"] == code, answer
    return answer.get("Data")


def wait(name, status):
    deadline = time.monotonic() + 90
    while (shown := call("Get", name))["Status"] != status:
        assert time.monotonic() < deadline, shown
        time.sleep(0.2)
    return shown


def refusal(source, sink):
    try:
        call("Create", "refused", Source=source, Sink=sink)
    except ClientException as error:
        return error.message
    return "accepted"


def start():
    for name, (source, sink) in (STREAMS | OTHERS).items():
        call("Create", name, Source=source, Sink=sink, Tags=[{"Key": "team", "Value": "shop"}])
        assert "not-shown" not in str(wait(name, "READY"))
    call("Create", "to-http", code="EventStreamingAlreadyExist", Source=TOPIC, Sink=HTTP)
    assert "SinkSLSParameters is not supported" in refusal(TOPIC, {"SinkSLSParameters": constants(Project="a")})
    assert "SourceMNSParameters is not supported" in refusal({"SourceMNSParameters": {"QueueName": "a"}}, HTTP)
    for name, ends in STREAMS.items():
        call("Start", name)
        shown = wait(name, "RUNNING")
        assert (shown["Source"], shown["Sink"]) == ends, shown
    request = models.ListEventStreamingsRequest().from_map({"Tags": [{"Key": "team", "Value": "shop"}]})
    listed = CLIENT.list_event_streamings(request).body.data.event_streamings
    assert [each.event_streaming_name for each in listed] == sorted(STREAMS | OTHERS)


def pause():
    for name in ("to-kafka", "to-http"):
        call("Pause", name)
        wait(name, "PAUSED")


def update():
    for name in ("to-kafka", "to-http"):
        source, sink = STREAMS[name]
        call("Update", name, Source=source, Sink=sink, FilterPattern='{"data":{"systemProperties":{"TAGS":["paid"]}}}')
        call("Start", name)


def delete():
    for name in STREAMS | OTHERS:
        call("Delete", name)
        call("Get", name, code="EventStreamingNotExisted")


{"start": start, "pause": pause, "update": update, "delete": delete}[PART]()
