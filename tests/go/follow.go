// The application of java/Follow.java with Apache's client for Go, whose intervals are fixed.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"strconv"
	"time"

	rocketmq "github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/apache/rocketmq-client-go/v2/producer"
	"github.com/apache/rocketmq-client-go/v2/rlog"
)

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func main() {
	rlog.SetLogLevel("warn")
	list, topic, path := "http://"+os.Args[1]+"/rocketmq/nsaddr", os.Args[2], os.Args[3]
	journal, err := os.Create(path)
	check(err)
	for member := range 2 {
		instance := fmt.Sprint("consumer", member)
		receiver, err := rocketmq.NewPushConsumer(consumer.WithGroupName(topic), consumer.WithInstance(instance),
			consumer.WithConsumeFromWhere(consumer.ConsumeFromFirstOffset),
			consumer.WithNsResolver(primitive.NewHttpResolver(instance, list)))
		check(err)
		receive := func(_ context.Context, messages ...*primitive.MessageExt) (consumer.ConsumeResult, error) {
			for _, message := range messages {
				number, err := strconv.Atoi(message.GetProperty("sequence"))
				if err != nil {
					number = -1
				}
				fmt.Fprintln(journal, "C", number, message.QueueOffset, member, time.Now().UnixMilli())
			}
			return consumer.ConsumeSuccess, nil
		}
		check(receiver.Subscribe(topic, consumer.MessageSelector{}, receive))
		check(receiver.Start())
	}
	sender, err := rocketmq.NewProducer(producer.WithGroupName(topic+"-producer"), producer.WithInstanceName("producer"),
		producer.WithNsResolver(primitive.NewHttpResolver("producer", list)))
	check(err)
	check(sender.Start())
	for number := 0; ; number++ {
		if _, err := os.Stat(path + ".stop"); err == nil {
			break
		}
		message := primitive.NewMessage(topic, []byte("order"))
		message.WithProperty("sequence", strconv.Itoa(number))
		began, offset := time.Now().UnixMilli(), int64(-1)
		if result, err := sender.SendSync(context.Background(), message); err == nil {
			offset = result.QueueOffset
		}
		fmt.Fprintln(journal, "S", number, offset, began, time.Now().UnixMilli())
		time.Sleep(100 * time.Millisecond)
	}
	fmt.Fprintln(journal, "E 0 0 0 0")
	select {}
}
