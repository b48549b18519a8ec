"""A service with Apache's gRPC client for Python: a producer and a push consumer."""

import ledger
from rocketmq import (
    ClientConfiguration,
    ConsumeResult,
    Credentials,
    FilterExpression,
    Message,
    MessageListener,
    Producer,
    PushConsumer,
)


class Listener(MessageListener):
    def consume(self, message: Message) -> ConsumeResult:
        ledger.consumed(message.body)
        return ConsumeResult.SUCCESS


def send(body: bytes) -> None:
    message = Message()
    message.topic, message.body = ledger.TOPIC, body
    producer.send(message)


configuration = ClientConfiguration(ledger.ADDRESS, Credentials(ledger.KEY, ledger.SECRET))
consumer = PushConsumer(configuration, ledger.TOPIC, Listener(), {ledger.TOPIC: FilterExpression("*")})
consumer.startup()
producer = Producer(configuration, (ledger.TOPIC,))
producer.startup()
ledger.produce(send)
