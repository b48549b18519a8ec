"""Compares the table of fields with Alibaba Cloud's SDK, and sends every field to see that it reads back.

python sdk_fields.py HOST:PORT ACCESS_KEY_ID SECRET URL KAFKA AUTHORITY_FILE
"""

import base64
import inspect
import re
import sys
from pathlib import Path

from alibabacloud_eventbridge20200401 import models
from alibabacloud_eventbridge20200401.client import Client
from alibabacloud_tea_openapi.exceptions import ClientException
from alibabacloud_tea_openapi.utils_models import Config

ENDPOINT, KEY, SECRET, URL, KAFKA, AUTHORITY = sys.argv[1:7]
CLIENT = Client(Config(access_key_id=KEY, access_key_secret=SECRET, endpoint=ENDPOINT, protocol="http"))
TABLE = Path(__file__).parents[2] / "docs/specs/eventbridge-fields.md"
SECRETS = {"SaslPassword", "Password", "Token"}
# Valid values, as Terraform sends them: empty for what is not set.
VALUES = {
    **{key: {"Form": "JSONPATH", "Value": "$.data", "Template": ""} for key in ["Body", "Value", "BodyParameters"]},
    **{key: {"Form": "JSONPATH", "Value": "$.id"} for key in ["Key", "Keys", "Tags", "ShardingKey", "MessageId"]},
    **dict.fromkeys(["Properties", "Headers", "HeaderParameters", "QueryStringParameters"], '{"a":"b"}'),
    **dict.fromkeys(["Network", "NetworkType", "InstanceNetwork"], "PublicNetwork"),
    **dict.fromkeys(["Username", "SaslUser", "QueueName", "Exchange", "RoutingKey", "VirtualHostName"], "shop"),
    **dict.fromkeys(SECRETS, "not-shown"),
    **dict.fromkeys(["Bootstraps", "Endpoint"], KAFKA),
    **dict.fromkeys(["Timeout", "MaximumTasks", "CountBasedWindow", "TimeBasedWindow", "MaximumRetryAttempts"], 3),
    **dict.fromkeys(["Throttling", "MaximumEventAgeInSeconds", "MinCapacityUnitCount", "MaxCapacityUnitCount"], 90),
    **{"GroupID": "GID_a", "ConsumerGroup": "a", "BodyDataType": "Json", "ValueDataType": "Binary", "Acks": "1"},
    **{"Tag": "a", "FilterSql": "a = 1", "FilterType": "SQL", "Offset": "CONSUME_FROM_TIMESTAMP", "Timestamp": 10**12},
    **{"OffsetReset": "earliest", "RegionId": "cn-qingdao", "AuthType": "ACL", "InstanceType": "SelfBuilt"},
    **{"SecurityProtocol": "SASL_SSL", "SaslMechanism": "PLAIN", "CompressionType": "lz4", "TargetType": "Queue"},
    **{"EventBusName": "fields", "Name": "partner", "URL": URL, "Method": "PUT", "DeliveryOrderType": "Orderly"},
    **{"PushRetryStrategy": "BACKOFF_RETRY", "ErrorsTolerance": "all", "BusinessMode": "Pay", "EventRuleName": "a"},
    "DynamicTopic": {"Form": "JSONPATH", "Value": "$.type"},
    "Arn": "acs:mq:::/instances/qingdao/topics/given-up",
    "SslTruststoreCertificates": base64.b64encode(Path(AUTHORITY).read_bytes()).decode(),
    **{"SslKeystoreKey": {"KmsArn": "a"}, "SslKeyPassword": "a", "SslKeystoreCertificateChain": "a"},
}


def read_table():
    """The effect of each field, by parameters."""
    table, kind = {}, None
    for name, effect, fields in re.findall(
        r"^\| (?:`(\w+)` )?\| (works|stored|warning|refused) \| (.*) \|$", TABLE.read_text(), re.MULTILINE
    ):
        kind = name or kind
        table.setdefault(kind, {}).update(dict.fromkeys(re.findall(r"\w+", fields), effect))
    return table


def fields_of(model):
    """Each field of a class of the SDK, with its class if it is an object."""
    parts = re.split(r"if m\.get\('(\w+)'\) is not None:", inspect.getsource(model.from_map))
    classes = [re.search(r"main_models\.(\w+)\(\)", part) for part in parts[2::2]]
    return {name: found and getattr(models, found[1]) for name, found in zip(parts[1::2], classes, strict=True)}


def classes_of(request):
    """The classes of sources, sinks and run options."""
    top = fields_of(request)
    ends = fields_of(top["Source"]) | fields_of(top["Sink"])
    return ends | {"RunOptions": top["RunOptions"]} | fields_of(top["RunOptions"])


EFFECTS = read_table()
CLASSES = classes_of(models.CreateEventStreamingRequest)


def value_of(kind, field):
    instance = "qingdao" if "RocketMQ" in kind else "amqp" if "RabbitMQ" in kind else "kafka"
    value = {"InstanceId": instance, "Topic": kind}.get(field, VALUES.get(field, ""))
    value = "vpc-1" if EFFECTS[kind][field] == "warning" else value
    is_form = fields_of(CLASSES[kind])[field] and not isinstance(value, dict)
    return {"Form": "CONSTANT", "Value": value} if is_form else value


def filled(kind):
    return {field: value_of(kind, field) for field, effect in EFFECTS[kind].items() if effect != "refused"}


def call(verb, **members):
    request = getattr(models, f"{verb}EventStreamingRequest")().from_map({"EventStreamingName": "fields", **members})
    answer = getattr(CLIENT, f"{verb.lower()}_event_streaming")(request).body.to_map()
    assert answer["Code"] == "Success", answer
    return answer.get("Data")


def differences(sent, shown, path=""):
    if not isinstance(sent, dict):
        return [] if shown == sent or (sent, shown) == ("not-shown", "******") else [(path, sent, shown)]
    return [each for name in sent for each in differences(sent[name], (shown or {}).get(name), f"{path}.{name}")]


def request_with(kind, **more):
    ends = {
        "Source": {"SourceEventBusParameters": {"EventBusName": "fields"}},
        "Sink": {"SinkApiDestinationParameters": {"Name": "partner"}},
        "Source" if kind.startswith("Source") else "Sink": {kind: filled(kind) | more},
    }
    nested = {name: filled(name) for name, model in fields_of(CLASSES["RunOptions"]).items() if model}
    return ends | {"RunOptions": filled("RunOptions") | nested, "FilterPattern": "", "Description": "a"}


def is_refused(request):
    try:
        call("Create", **request)
    except ClientException:
        return True
    return False


def check(kind):
    request = request_with(kind)
    call("Create", **request)
    shown = call("Get")
    # The class of the answer lacks some fields of the request.
    expected = models.GetEventStreamingResponseBodyData().from_map(request).to_map()
    assert not differences(expected, shown), differences(expected, shown)
    assert "not-shown" not in str(shown)
    warnings = shown["DetailedStatus"]["Extensions"].get("Warnings", [])
    assert len(warnings) == list(EFFECTS[kind].values()).count("warning"), (kind, warnings)
    call("Delete")
    for field in (field for field, effect in EFFECTS[kind].items() if effect == "refused"):
        assert is_refused(request_with(kind, **{field: VALUES[field]})), (kind, field)


for name, model in CLASSES.items():
    if name in EFFECTS:
        assert set(EFFECTS[name]) == set(fields_of(model)) - set(EFFECTS), name
    if name in EFFECTS and name.endswith("Parameters"):
        check(name)
    # Other sources and sinks are refused by their names.
    assert name in EFFECTS or name in EFFECTS["RunOptions"] or name.endswith("Parameters"), name
