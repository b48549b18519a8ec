// A service with Apache's gRPC client for Go: a producer and a simple consumer.
package main

import (
	"context"
	"log"
	"time"

	"follow/ledger"

	rocketmq "github.com/apache/rocketmq-clients/golang/v5"
	"github.com/apache/rocketmq-clients/golang/v5/credentials"
)

func configuration(group string) *rocketmq.Config {
	user := &credentials.SessionCredentials{AccessKey: ledger.Key, AccessSecret: ledger.Secret}
	return &rocketmq.Config{Endpoint: ledger.Address, ConsumerGroup: group, Credentials: user}
}

func consume(receiver rocketmq.SimpleConsumer) {
	for {
		messages, err := receiver.Receive(context.Background(), 16, 20*time.Second)
		if err != nil {
			log.Print(err)
			time.Sleep(100 * time.Millisecond)
		}
		for _, message := range messages {
			ledger.Consumed(message.GetBody())
			if err := receiver.Ack(context.Background(), message); err != nil {
				log.Print(err)
			}
		}
	}
}

func main() {
	rocketmq.EnableSsl = false
	all := map[string]*rocketmq.FilterExpression{ledger.Topic: rocketmq.SUB_ALL}
	receiver := ledger.Must(rocketmq.NewSimpleConsumer(configuration(ledger.Topic),
		rocketmq.WithSimpleAwaitDuration(5*time.Second), rocketmq.WithSimpleSubscriptionExpressions(all)))
	ledger.Check(receiver.Start())
	go consume(receiver)
	sender := ledger.Must(rocketmq.NewProducer(configuration(""), rocketmq.WithTopics(ledger.Topic)))
	ledger.Check(sender.Start())
	ledger.Produce(func(body []byte) error {
		_, err := sender.Send(context.Background(), &rocketmq.Message{Topic: ledger.Topic, Body: body})
		return err
	})
}
