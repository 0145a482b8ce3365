// RocketMQ's gRPC client for Go: one sub-command a run, JSON lines on standard output.
// Consumers, and producers with --wait, run until standard input is closed.
package main

import (
	"bufio"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	rmq "github.com/apache/rocketmq-clients/golang/v5"
	"github.com/apache/rocketmq-clients/golang/v5/credentials"
)

var (
	endpoints = flag.String("endpoints", "", "host:port of the proxy")
	useTLS    = flag.Bool("tls", false, "connect with TLS")
	topic     = flag.String("topic", "", "the topic")
	group     = flag.String("group", "", "the consumer group")
	kind      = flag.String("kind", "NORMAL", "the type of the messages")
	count     = flag.Int("count", 1, "messages to send")
	groups    = flag.Int("groups", 1, "message groups of FIFO messages")
	tags      = flag.String("tags", "a", "tags to use in turn")
	delayMs   = flag.Int("delay", 0, "delay of DELAY messages in ms")
	recall    = flag.Int("recall", 0, "messages to recall")
	end       = flag.String("end", "none", "commit, rollback or none")
	pause     = flag.Bool("pause", false, "wait for a line after the first message, then repeat failed sends")
	wait      = flag.Bool("wait", false, "stay to answer transaction checks")
	filter    = flag.String("filter", "*", "a tag expression")
	sql       = flag.String("sql", "", "an SQL92 expression")
	fail      = flag.Int("fail", 0, "deliveries of each message to refuse")
	poison    = flag.String("poison", "-1", "the index of a message that is always refused")
)

// The machine may be busy.
const requestTimeout = 15 * time.Second

var ctx = context.Background()

type row map[string]any

func line(r row) {
	fmt.Println(string(must(json.Marshal(r))))
}

func check(err error) {
	if err != nil {
		line(row{"error": err.Error()})
		os.Exit(1)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func awaitEndOfInput() {
	must(io.Copy(io.Discard, os.Stdin))
}

func start(client interface {
	SetRequestTimeout(time.Duration)
	Start() error
}) {
	client.SetRequestTimeout(requestTimeout)
	check(client.Start())
	line(row{"ready": true})
}

func message(i int) *rmq.Message {
	all := strings.Split(*tags, ",")
	m := &rmq.Message{Topic: *topic, Body: fmt.Appendf(nil, "%s-%d", *kind, i)}
	m.SetTag(all[i%len(all)])
	m.SetKeys(fmt.Sprint("key-", i))
	m.AddProperty("index", fmt.Sprint(i))
	switch *kind {
	case "FIFO":
		m.SetMessageGroup(fmt.Sprint("group-", i%*groups))
	case "DELAY":
		m.SetDelayTimestamp(time.Now().Add(time.Duration(*delayMs) * time.Millisecond))
	}
	return m
}

func send(producer rmq.Producer, m *rmq.Message) *rmq.SendReceipt {
	if *kind != "TRANSACTION" {
		receipts, err := producer.Send(ctx, m)
		for err != nil && *pause {
			time.Sleep(500 * time.Millisecond)
			receipts, err = producer.Send(ctx, m)
		}
		return must(receipts, err)[0]
	}
	transaction := producer.BeginTransaction()
	receipts := must(producer.SendWithTransaction(ctx, m, transaction))
	switch *end {
	case "commit":
		check(transaction.Commit())
	case "rollback":
		check(transaction.RollBack())
	}
	return receipts[0]
}

func produce(config *rmq.Config) {
	checker := &rmq.TransactionChecker{Check: func(m *rmq.MessageView) rmq.TransactionResolution {
		line(row{"checked": string(m.GetBody()), "msgId": m.GetMessageId()})
		return rmq.COMMIT
	}}
	producer := must(rmq.NewProducer(config, rmq.WithTopics(*topic), rmq.WithTransactionChecker(checker)))
	start(producer)
	for i := range *count {
		if i == 1 && *pause {
			bufio.NewScanner(os.Stdin).Scan()
		}
		receipt := send(producer, message(i))
		line(row{"sent": i, "msgId": receipt.MessageID})
		if i < *recall {
			line(row{"recalled": must(producer.Recall(ctx, *topic, receipt.RecallHandle))})
		}
	}
	if *wait {
		awaitEndOfInput()
	}
	check(producer.GracefulStop())
}

func subscription() map[string]*rmq.FilterExpression {
	expression := rmq.NewFilterExpression(*filter)
	if *sql != "" {
		expression = rmq.NewFilterExpressionWithType(*sql, rmq.SQL92)
	}
	return map[string]*rmq.FilterExpression{*topic: expression}
}

// accepts prints a delivery, and tells whether the message has been refused often enough.
func accepts(m *rmq.MessageView) bool {
	line(row{
		"received": true, "body": string(m.GetBody()), "tag": m.GetTag(), "keys": strings.Join(m.GetKeys(), " "),
		"index": m.GetProperties()["index"], "messageGroup": m.GetMessageGroup(),
		"attempt": m.GetDeliveryAttempt(), "msgId": m.GetMessageId(),
	})
	return int(m.GetDeliveryAttempt()) > *fail && m.GetProperties()["index"] != *poison
}

func simple(config *rmq.Config) {
	consumer := must(rmq.NewSimpleConsumer(config,
		rmq.WithSimpleAwaitDuration(5*time.Second), rmq.WithSimpleSubscriptionExpressions(subscription())))
	start(consumer)
	go func() {
		for {
			// This client also reports an empty answer as an error.
			messages, err := consumer.Receive(ctx, 16, time.Minute)
			for _, m := range messages {
				if !accepts(m) {
					err = consumer.ChangeInvisibleDuration(m, time.Second)
				} else if err = consumer.Ack(ctx, m); err == nil {
					line(row{"acked": m.GetMessageId()})
				}
			}
			if err != nil {
				line(row{"failed": err.Error()})
				time.Sleep(500 * time.Millisecond)
			}
		}
	}()
	awaitEndOfInput()
}

func push(config *rmq.Config) {
	listener := &rmq.FuncMessageListener{Consume: func(m *rmq.MessageView) rmq.ConsumerResult {
		if accepts(m) {
			return rmq.SUCCESS
		}
		return rmq.FAILURE
	}}
	start(must(rmq.NewPushConsumer(config, rmq.WithPushAwaitDuration(5*time.Second),
		rmq.WithPushSubscriptionExpressions(subscription()), rmq.WithPushMessageListener(listener))))
	awaitEndOfInput()
}

func main() {
	check(flag.CommandLine.Parse(os.Args[2:]))
	rmq.EnableSsl = *useTLS
	commands := map[string]func(*rmq.Config){"produce": produce, "simple": simple, "push": push}
	anonymous := &credentials.SessionCredentials{}
	commands[os.Args[1]](&rmq.Config{Endpoint: *endpoints, ConsumerGroup: *group, Credentials: anonymous})
}
