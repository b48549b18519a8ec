"""The application of java/Follow.java with the client for Python that wraps Apache's client for C++."""

import itertools
import os
import sys
import time

from rocketmq.client import Message, Producer, PushConsumer

address, topic, path = sys.argv[1:4]
names = f"http://{address}/rocketmq/nsaddr"
# The library keeps its logs and the last list there.
os.environ["HOME"] = os.path.dirname(path)
journal = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_APPEND)


def now():
    return int(time.time() * 1000)


def write(*fields):
    os.write(journal, (" ".join(map(str, fields)) + "\n").encode())


def consume(member):
    def receive(message):
        write("C", int(message.get_property("sequence") or -1), message.queue_offset, member, now())

    consumer = PushConsumer(topic)
    consumer.set_instance_name(f"consumer{member}")
    consumer.set_namesrv_domain(names)
    consumer.subscribe(topic, receive)
    consumer.start()
    return consumer


consumers = [consume(member) for member in range(2)]
producer = Producer(f"{topic}-producer")
producer.set_namesrv_domain(names)
producer.start()
for number in itertools.takewhile(lambda _: not os.path.exists(f"{path}.stop"), itertools.count()):
    message = Message(topic)
    message.set_body("order")
    message.set_property("sequence", str(number))
    began, offset = now(), -1
    try:
        offset = producer.send_sync(message).offset
    except Exception as failed:
        print(began, repr(failed), file=sys.stderr)
    write("S", number, offset, began, now())
    time.sleep(0.1)
write("E", 0, 0, 0, 0)
while True:
    time.sleep(60)
