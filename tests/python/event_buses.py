"""Works with event buses through Alibaba Cloud's SDK. Prints each result as a line of JSON.

python event_buses.py HOST:PORT ACCESS_KEY_ID SECRET create|look WEBHOOK_URL
"""

import json
import sys
import time

from alibabacloud_eventbridge20200401 import models
from alibabacloud_eventbridge20200401.client import Client
from alibabacloud_tea_openapi.utils_models import Config

ENDPOINT, KEY, SECRET, PART, URL = sys.argv[1:6]
SDK = Client(Config(access_key_id=KEY, access_key_secret=SECRET, endpoint=ENDPOINT, protocol="http"))


def tell(step, value):
    print(json.dumps({"step": step, "value": value}), flush=True)


def call(action, **members):
    """The answer as the SDK's model has understood it."""
    method = "".join(f"_{letter.lower()}" if letter.isupper() else letter for letter in action)[1:]
    request = getattr(models, f"{action}Request")().from_map({"EventBusName": "sdk", **members})
    return getattr(SDK, method)(request).body.to_map()


def code(action, **members):
    try:
        return call(action, **members)["Code"]
    except Exception as error:  # Whatever the SDK raises is what is asked about.
        return getattr(error, "code", repr(error))


def target(name, kind, **constants):
    parameters = [{"ResourceKey": key, "Form": "CONSTANT", "Value": value} for key, value in constants.items()]
    body = {"ResourceKey": "Body", "Form": "JSONPATH", "Value": "$.data.body"}
    return {"Id": name, "Type": kind, "Endpoint": constants.get("url", "acs:mq"), "ParamList": [*parameters, body]}


def create():
    tell("bus", call("CreateEventBus", Description="from the SDK")["Data"])
    source = {"InstanceId": "qingdao", "InstanceType": "SELF_BUILT", "Topic": "orders", "Tag": "paid", "GroupID": "GID_a"}
    call("CreateEventSource", EventSourceName="sdk.orders", SourceRocketMQParameters=source)
    targets = [
        target("hook", "http", url=URL, Network="PublicNetwork"),
        target("copy", "acs.rocketmq", InstanceId="qingdao", Topic="from-the-sdk"),
    ]
    call("CreateRule", RuleName="both", FilterPattern='{"source": ["sdk.orders"]}', EventTargets=targets)
    rule = {"RuleName": "wrong", "FilterPattern": "{}"}
    tell("codes", [
        code("CreateEventBus"),
        code("GetEventBus", EventBusName="nowhere"),
        code("DeleteEventBus"),
        code("CreateRule", RuleName="wrong", FilterPattern='{"source":[{"sounds-like":"a"}]}'),
        code("CreateRule", **rule, EventTargets=[targets[0], targets[0]]),
        code("CreateRule", **rule, EventTargets=[target("1", "acs.k8s")]),
        code("CreateRule", **rule, EventTargets=[target("1", "acs.rocketmq", InstanceId="qingdao")]),
        code("GetRule", RuleName="wrong"),
        code("ListRules", NextToken="made up"),
    ])


def look():
    data = {"body": {"order": 1000}, "serial": 2**64 + 1}
    event = {"Id": "put-1", "Source": "sdk.orders", "Type": "test", "Data": data}
    tell("put", call("PutEvents", EventList=[event])["Data"]["FailedEntryCount"])
    until, steps = time.monotonic() + 60, []
    while len(steps) < 4 and time.monotonic() < until:
        time.sleep(0.2)
        steps = call("QueryEventTraces", EventId="put-1").get("Data", [])
    tell("traces", [[step["Action"], step.get("RuleName"), step.get("NotifyStatus", "")[:5]] for step in steps])
    found = call("QueryEvent", EventId="put-1")["Data"]["data"]
    tell("serial", str(found.pop("serial")))
    tell("event", found)
    tell("by id", call("QueryTracedEventByEventId", EventId="put-1")["Data"][0]["Events"][0]["EventType"])
    span, ids, token = {"StartTime": 0, "EndTime": int(time.time() * 1000) + 1000, "Limit": 3}, [], None
    while token != "":
        page = call("QueryTracedEvents", **span, NextToken=token)["Data"]
        ids, token = ids + [event["EventId"] for event in page["Events"]], page["NextToken"]
    tell("listed", [len(ids), len(set(ids))])
    source = call("ListUserDefinedEventSources")["Data"]["EventSourceList"][0]
    tell("source", [source["Name"], source["SourceRocketMQParameters"]["GroupId"]])
    call("PutTargets", RuleName="both", Targets=[target("third", "http", url=URL)])
    call("DeleteTargets", RuleName="both", TargetIds=["hook"])
    call("DisableRule", RuleName="both")
    rule = call("GetRule", RuleName="both")["Data"]
    tell("rule", [rule["Status"], [each["Id"] for each in rule["Targets"]], call("ListTargets")["Data"]["Total"]])
    tell("buses", [bus["EventBusName"] for bus in call("ListEventBuses")["Data"]["EventBuses"]])


{"create": create, "look": look}[PART]()
