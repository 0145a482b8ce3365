"""RocketMQ's gRPC client for Python: one sub-command a run, JSON lines on standard output. Consumers, and producers with --wait true,
run until standard input is closed."""

import argparse
import collections
import json
import os
import sys
import threading
import time

from rocketmq import (ClientConfiguration, ConsumeResult, Credentials, FilterExpression, Message, MessageListener,
                      Producer, PushConsumer, SimpleConsumer, TransactionChecker, TransactionResolution)
from rocketmq.grpc_protocol import FilterType
from rocketmq.v5.util import Misc

# Otherwise the client finds its own address by connecting a socket to a public one.
Misc._Misc__LOCAL_IP = "127.0.0.1"

STDOUT = threading.Lock()


def line(**row):
    with STDOUT:
        print(json.dumps(row), flush=True)


def received(m):
    line(received=True, body=m.body.decode(), tag=m.tag, keys=" ".join(m.keys), index=m.properties.get("index"),
         messageGroup=m.message_group, attempt=m.delivery_attempt, msgId=m.message_id)


class Checker(TransactionChecker):
    def __init__(self, resolution):
        self.resolution = resolution

    def check(self, message):
        line(checked=message.body.decode(), msgId=message.message_id)
        return self.resolution


class Listener(MessageListener):
    def __init__(self, failures, poison):
        self.failures = failures
        self.poison = poison
        self.deliveries = collections.Counter()

    def consume(self, message):
        received(message)
        if message.properties.get("index") == self.poison:
            return ConsumeResult.FAILURE
        # Messages in order come again without a new number of their attempt.
        self.deliveries[message.message_id] += 1
        return ConsumeResult.FAILURE if self.deliveries[message.message_id] <= self.failures else ConsumeResult.SUCCESS


def send(o, producer, message, transaction):
    """With --pause the broker restarts after the first message, and sends fail until the client has reconnected."""
    while True:
        try:
            return producer.send(message, transaction)
        except Exception:
            if not o.pause:
                raise
            time.sleep(0.5)


def produce(o, config):
    checker = Checker(getattr(TransactionResolution, o.check))
    producer = Producer(config, (o.topic,), checker=checker, tls_enable=o.tls)
    producer.startup()
    line(ready=True)
    tags = o.tags.split(",")
    for i in range(o.count):
        m = Message()
        m.topic = o.topic
        m.body = f"{o.kind}-{i}".encode()
        m.tag = tags[i % len(tags)]
        m.keys = f"key-{i}"
        m.add_property("index", str(i))
        if o.kind == "FIFO":
            m.message_group = f"group-{i % o.groups}"
        if o.kind == "DELAY":
            m.delivery_timestamp = int(time.time()) + o.delay // 1000
        transaction = producer.begin_transaction() if o.kind == "TRANSACTION" else None
        if i == 1 and o.pause:
            sys.stdin.readline()
        receipt = send(o, producer, m, transaction)
        line(sent=i, msgId=receipt.message_id)
        if o.end == "commit":
            transaction.commit()
        if o.end == "rollback":
            transaction.rollback()
        if i < o.recall:
            line(recalled=str(producer.recall_message(o.topic, receipt.recall_handle)))
    if o.wait:
        sys.stdin.read()
    producer.shutdown()


def filter_of(o):
    return FilterExpression(o.sql, FilterType.SQL) if o.sql else FilterExpression(o.filter)


def simple(o, config):
    """Leaves the first --fail deliveries of a message for later, a second or more, and acknowledges the next one."""
    consumer = SimpleConsumer(config, o.group, {o.topic: filter_of(o)}, await_duration=5, tls_enable=o.tls)
    consumer.startup()
    line(ready=True)

    def read():
        while True:
            try:
                for m in consumer.receive(16, 60) or []:
                    received(m)
                    if m.delivery_attempt <= o.fail:
                        consumer.change_invisible_duration(m, 1)
                    else:
                        consumer.ack(m)
                        line(acked=m.message_id)
            except Exception as error:
                line(failed=str(error))
                time.sleep(0.5)

    threading.Thread(target=read, daemon=True).start()
    sys.stdin.read()


def push(o, config):
    consumer = PushConsumer(config, o.group, Listener(o.fail, o.poison), {o.topic: filter_of(o)}, tls_enable=o.tls)
    consumer.startup()
    line(ready=True)
    sys.stdin.read()
    consumer.shutdown()


p = argparse.ArgumentParser()
p.add_argument("command", choices=["produce", "simple", "push"])
p.add_argument("--endpoints", required=True)
p.add_argument("--topic", required=True)
p.add_argument("--group", default="readers")
p.add_argument("--kind", default="NORMAL", help="NORMAL, FIFO, DELAY or TRANSACTION")
p.add_argument("--count", type=int, default=1)
p.add_argument("--groups", type=int, default=1, help="message groups")
p.add_argument("--tags", default="a")
p.add_argument("--delay", type=int, default=0, help="milliseconds")
p.add_argument("--recall", type=int, default=0, help="messages to recall")
p.add_argument("--end", default="none", help="what ends a transaction: commit, rollback or none")
p.add_argument("--check", default="COMMIT", help="what the answer to a check says")
p.add_argument("--filter", default="*")
p.add_argument("--sql")
p.add_argument("--fail", type=int, default=0)
p.add_argument("--poison", default="-1", help="the index of a message that is always refused")
p.add_argument("--pause", type=json.loads, default=False)
p.add_argument("--wait", type=json.loads, default=False)
p.add_argument("--tls", type=json.loads, default=False)
p.add_argument("--user", default="")
p.add_argument("--password", default="")
o = p.parse_args()
# The machine may be busy.
configuration = ClientConfiguration(o.endpoints, Credentials(o.user, o.password), request_timeout=15)
{"produce": produce, "simple": simple, "push": push}[o.command](o, configuration)
# The client has threads that go on.
os._exit(0)
