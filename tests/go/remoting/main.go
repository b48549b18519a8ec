// A service with Apache's client for Go. Its producer and consumer have default names, so they share a client instance.
package main

import (
	"context"
	"os"
	"strings"

	"follow/ledger"

	rocketmq "github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/apache/rocketmq-client-go/v2/producer"
	"github.com/apache/rocketmq-client-go/v2/rlog"
)

func receive(_ context.Context, messages ...*primitive.MessageExt) (consumer.ConsumeResult, error) {
	for _, message := range messages {
		ledger.Consumed(message.Body)
	}
	return consumer.ConsumeSuccess, nil
}

func main() {
	rlog.SetLogLevel("warn")
	names := primitive.NewPassthroughResolver(strings.Split(ledger.Address, ";"))
	user := primitive.Credentials{AccessKey: ledger.Key, SecretKey: ledger.Secret}
	receiving := []consumer.Option{
		consumer.WithGroupName(ledger.Topic), consumer.WithNsResolver(names), consumer.WithCredentials(user),
	}
	sending := []producer.Option{
		producer.WithGroupName(ledger.Topic + "-producer"), producer.WithNsResolver(names), producer.WithCredentials(user),
	}
	if os.Getenv("TRACE") != "" {
		receiving = append(receiving, consumer.WithTrace(&primitive.TraceConfig{Resolver: names, Credentials: user}))
		sending = append(sending, producer.WithTrace(&primitive.TraceConfig{Resolver: names, Credentials: user}))
	}
	receiver := ledger.Must(rocketmq.NewPushConsumer(receiving...))
	ledger.Check(receiver.Subscribe(ledger.Topic, consumer.MessageSelector{}, receive))
	ledger.Check(receiver.Start())
	sender := ledger.Must(rocketmq.NewProducer(sending...))
	ledger.Check(sender.Start())
	ledger.Produce(func(body []byte) error {
		_, err := sender.SendSync(context.Background(), primitive.NewMessage(ledger.Topic, body))
		return err
	})
}
