"""A service with the client for Python that wraps Apache's client for C++."""

import ledger
from rocketmq.client import Message, Producer, PushConsumer

consumer, producer = PushConsumer(ledger.TOPIC), Producer(f"{ledger.TOPIC}-producer")
consumer.subscribe(ledger.TOPIC, lambda message: ledger.consumed(message.body))
for client in (consumer, producer):
    client.set_namesrv_addr(ledger.ADDRESS)
    client.set_session_credentials(ledger.KEY, ledger.SECRET, "ALIYUN")
    client.start()


def send(body: bytes) -> None:
    message = Message(ledger.TOPIC)
    message.set_body(body)
    producer.send_sync(message)


ledger.produce(send)
