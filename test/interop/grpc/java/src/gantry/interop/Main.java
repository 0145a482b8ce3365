package gantry.interop;

import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.Collections;
import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.atomic.AtomicLong;
import org.apache.rocketmq.client.apis.ClientConfiguration;
import org.apache.rocketmq.client.apis.ClientServiceProvider;
import org.apache.rocketmq.client.apis.StaticSessionCredentialsProvider;
import org.apache.rocketmq.client.apis.consumer.ConsumeResult;
import org.apache.rocketmq.client.apis.consumer.FilterExpression;
import org.apache.rocketmq.client.apis.consumer.FilterExpressionType;
import org.apache.rocketmq.client.apis.consumer.PushConsumer;
import org.apache.rocketmq.client.apis.consumer.SimpleConsumer;
import org.apache.rocketmq.client.apis.message.MessageBuilder;
import org.apache.rocketmq.client.apis.message.MessageView;
import org.apache.rocketmq.client.apis.producer.Producer;
import org.apache.rocketmq.client.apis.producer.SendReceipt;
import org.apache.rocketmq.client.apis.producer.Transaction;
import org.apache.rocketmq.client.apis.producer.TransactionResolution;

/**
 * RocketMQ's gRPC client for Java: one sub-command a run, JSON lines on standard output. Consumers, and producers with {@code --wait true},
 * run until standard input is closed.
 */
public final class Main {
    private static final ClientServiceProvider PROVIDER = ClientServiceProvider.loadService();
    private static final Map<String, String> OPTIONS = new HashMap<>();

    private Main() {
    }

    public static void main(String[] args) throws Exception {
        for (int i = 1; i + 1 < args.length; i += 2) {
            OPTIONS.put(args[i].substring(2), args[i + 1]);
        }
        ClientConfiguration config = ClientConfiguration.newBuilder()
            .setEndpoints(option("endpoints", ""))
            // The machine may be busy.
            .setRequestTimeout(Duration.ofSeconds(15))
            .setCredentialProvider(new StaticSessionCredentialsProvider(option("user", ""), option("password", "")))
            .enableSsl(Boolean.parseBoolean(option("tls", "false")))
            .build();
        int status = 0;
        try {
            switch (args[0]) {
                case "produce":
                    produce(config);
                    break;
                case "simple":
                    simple(config);
                    break;
                case "contract":
                    contract(config);
                    break;
                case "contract-simple":
                    contractSimple(config);
                    break;
                case "traffic":
                    traffic();
                    break;
                case "push":
                    push(config);
                    break;
                case "throughput":
                    throughput(config);
                    break;
                default:
                    throw new IllegalArgumentException(args[0]);
            }
        } catch (Exception e) {
            Throwable cause = e;
            while (cause.getCause() != null) {
                cause = cause.getCause();
            }
            line("error", cause);
            status = 1;
        }
        // The client has threads that go on.
        System.exit(status);
    }

    private static String option(String name, String fallback) {
        return OPTIONS.getOrDefault(name, fallback);
    }

    private static int number(String name, int fallback) {
        return Integer.parseInt(option(name, String.valueOf(fallback)));
    }

    /** A JSON line from alternating names and values. */
    private static synchronized void line(Object... pairs) {
        StringBuilder json = new StringBuilder();
        for (int i = 0; i < pairs.length; i += 2) {
            json.append(i == 0 ? '{' : ',').append('"').append(pairs[i]).append("\":");
            if (pairs[i + 1] instanceof Number || pairs[i + 1] instanceof Boolean) {
                json.append(pairs[i + 1]);
            } else {
                json.append('"').append(String.valueOf(pairs[i + 1]).replaceAll("[\"\\\\\\p{Cntrl}]", " ")).append('"');
            }
        }
        System.out.println(json.append('}'));
        System.out.flush();
    }

    private static void awaitEndOfInput() throws Exception {
        while (System.in.read() >= 0) {
            // Only the end of the input means something.
        }
    }

    private static String body(MessageView m) {
        return StandardCharsets.UTF_8.decode(m.getBody().duplicate()).toString();
    }

    private static void received(MessageView m) {
        line("received", true, "body", body(m), "tag", m.getTag().orElse(""), "keys", String.join(" ", m.getKeys()),
            "index", m.getProperties().get("index"), "messageGroup", m.getMessageGroup().orElse(""),
            "attempt", m.getDeliveryAttempt(), "msgId", m.getMessageId());
    }

    /** With --pause the broker restarts after the first message, and sends fail until the client has reconnected. */
    private static SendReceipt send(Producer producer, MessageBuilder builder) throws Exception {
        while (true) {
            try {
                return producer.send(builder.build());
            } catch (Exception e) {
                if (!OPTIONS.containsKey("pause")) {
                    throw e;
                }
                Thread.sleep(500);
            }
        }
    }

    private static void produce(ClientConfiguration config) throws Exception {
        String topic = option("topic", "");
        String kind = option("kind", "NORMAL");
        String[] tags = option("tags", "a").split(",");
        Producer producer = PROVIDER.newProducerBuilder()
            .setClientConfiguration(config)
            .setTopics(topic)
            .setTransactionChecker(m -> {
                line("checked", body(m), "msgId", m.getMessageId());
                return TransactionResolution.valueOf(option("check", "COMMIT"));
            })
            .build();
        line("ready", true);
        for (int i = 0; i < number("count", 1); i++) {
            MessageBuilder builder = PROVIDER.newMessageBuilder()
                .setTopic(topic)
                .setBody((kind + "-" + i).getBytes(StandardCharsets.UTF_8))
                .setTag(tags[i % tags.length])
                .setKeys("key-" + i)
                .addProperty("index", String.valueOf(i));
            if (kind.equals("FIFO")) {
                builder.setMessageGroup("group-" + i % number("groups", 1));
            }
            if (kind.equals("DELAY")) {
                builder.setDeliveryTimestamp(System.currentTimeMillis() + number("delay", 0));
            }
            if (i == 1 && OPTIONS.containsKey("pause")) {
                System.in.read();
            }
            SendReceipt receipt;
            if (kind.equals("TRANSACTION")) {
                Transaction transaction = producer.beginTransaction();
                receipt = producer.send(builder.build(), transaction);
                switch (option("end", "none")) {
                    case "commit":
                        transaction.commit();
                        break;
                    case "rollback":
                        transaction.rollback();
                        break;
                    case "throughput":
                    throughput(config);
                    break;
                default:
                        break;
                }
            } else {
                receipt = send(producer, builder);
            }
            line("sent", i, "msgId", receipt.getMessageId());
            if (i < number("recall", 0)) {
                line("recalled", producer.recallMessage(topic, receipt.getRecallHandle()).getMessageId());
            }
        }
        if (Boolean.parseBoolean(option("wait", "false"))) {
            awaitEndOfInput();
        }
        producer.close();
    }

    private static Map<String, FilterExpression> subscription() {
        FilterExpression expression = OPTIONS.containsKey("sql")
            ? new FilterExpression(OPTIONS.get("sql"), FilterExpressionType.SQL92)
            : new FilterExpression(option("filter", "*"), FilterExpressionType.TAG);
        return Collections.singletonMap(option("topic", ""), expression);
    }

    /** Leaves the first {@code --fail} deliveries of a message for later, a second or more, and acknowledges the next one. */
    private static void simple(ClientConfiguration config) throws Exception {
        SimpleConsumer consumer = PROVIDER.newSimpleConsumerBuilder()
            .setClientConfiguration(config)
            .setConsumerGroup(option("group", "readers"))
            .setAwaitDuration(Duration.ofSeconds(5))
            .setSubscriptionExpressions(subscription())
            .build();
        Thread reader = new Thread(() -> {
            while (true) {
                try {
                    for (MessageView m : consumer.receive(16, Duration.ofSeconds(60))) {
                        received(m);
                        if (m.getDeliveryAttempt() <= number("fail", 0)) {
                            consumer.changeInvisibleDuration(m, Duration.ofSeconds(1));
                        } else {
                            consumer.ack(m);
                            line("acked", m.getMessageId());
                        }
                    }
                } catch (Exception e) {
                    line("failed", e);
                }
            }
        });
        reader.setDaemon(true);
        reader.start();
        line("ready", true);
        awaitEndOfInput();
    }

    /** Sends numbers and consumes them until it is killed, with the client's default time-outs and retries. */
    private static void traffic() throws Exception {
        String topic = option("topic", "");
        ClientConfiguration config = ClientConfiguration.newBuilder()
            .setEndpoints(option("endpoints", ""))
            .setCredentialProvider(new StaticSessionCredentialsProvider(option("user", ""), option("password", "")))
            .enableSsl(false)
            .build();
        PROVIDER.newPushConsumerBuilder()
            .setClientConfiguration(config)
            .setConsumerGroup(topic)
            .setSubscriptionExpressions(subscription())
            .setMessageListener(m -> {
                line("got", Integer.valueOf(body(m)));
                return ConsumeResult.SUCCESS;
            })
            .build();
        Producer producer = PROVIDER.newProducerBuilder().setClientConfiguration(config).setTopics(topic).build();
        for (int i = 0; ; i++) {
            try {
                producer.send(PROVIDER.newMessageBuilder().setTopic(topic).setBody(String.valueOf(i).getBytes(StandardCharsets.UTF_8)).build());
                line("sent", i);
            } catch (Exception e) {
                line("failed", i, "reason", e, "atMs", System.currentTimeMillis());
            }
            Thread.sleep(number("pause-ms", 200));
        }
    }

    /** Sends from 64 threads beside a push consumer, and prints the counts until it is killed. The benchmarks use it. */
    private static void throughput(ClientConfiguration config) throws Exception {
        String topic = option("topic", "");
        AtomicLong sent = new AtomicLong();
        AtomicLong consumed = new AtomicLong();
        AtomicLong failed = new AtomicLong();
        PROVIDER.newPushConsumerBuilder()
            .setClientConfiguration(config)
            .setConsumerGroup(option("group", "readers"))
            .setSubscriptionExpressions(subscription())
            .setMessageListener(m -> {
                consumed.incrementAndGet();
                return ConsumeResult.SUCCESS;
            })
            .build();
        Producer producer = PROVIDER.newProducerBuilder().setClientConfiguration(config).setTopics(topic).build();
        AtomicLong keys = new AtomicLong();
        byte[] body = new byte[1024];
        // A new group may begin behind the first messages. They must not count as what the consumer lacks.
        while (consumed.get() == 0) {
            producer.send(PROVIDER.newMessageBuilder().setTopic(topic).setBody(body).build());
            Thread.sleep(100);
        }
        for (int i = 0; i < 64; i++) {
            new Thread(() -> {
                while (true) {
                    try {
                        // Senders wait for the consumer, so that both handle the same number of messages.
                        while (sent.get() - consumed.get() > 1000) {
                            Thread.sleep(20);
                        }
                        MessageBuilder builder = PROVIDER.newMessageBuilder().setTopic(topic).setBody(body);
                        producer.send(builder.setTag("TagA").setKeys("K" + keys.incrementAndGet()).build());
                        sent.incrementAndGet();
                    } catch (Exception e) {
                        failed.incrementAndGet();
                    }
                }
            }).start();
        }
        while (true) {
            line("sent", sent.get(), "consumed", consumed.get(), "failed", failed.get());
            Thread.sleep(50);
        }
    }

    /** The handler is in the test's process, and answers 200 for a success. */
    private static boolean succeeds(String url, String body, int attempt) {
        try {
            new java.net.URL(url + "/" + body + "/" + attempt).openStream().close();
            return true;
        } catch (java.io.IOException e) {
            return false;
        }
    }

    private static void contract(ClientConfiguration config) throws Exception {
        PushConsumer consumer = PROVIDER.newPushConsumerBuilder()
            .setClientConfiguration(config)
            .setConsumerGroup(option("group", ""))
            .setSubscriptionExpressions(subscription())
            .setMessageListener(m -> succeeds(option("handler", ""), body(m), m.getDeliveryAttempt())
                ? ConsumeResult.SUCCESS
                : ConsumeResult.FAILURE)
            .build();
        awaitEndOfInput();
        consumer.close();
    }

    /** A failed message stays invisible for {@code --retry-ms}. */
    private static void contractSimple(ClientConfiguration config) throws Exception {
        SimpleConsumer consumer = PROVIDER.newSimpleConsumerBuilder()
            .setClientConfiguration(config)
            .setConsumerGroup(option("group", ""))
            .setAwaitDuration(Duration.ofSeconds(5))
            .setSubscriptionExpressions(subscription())
            .build();
        Thread reader = new Thread(() -> {
            while (true) {
                try {
                    for (MessageView m : consumer.receive(1, Duration.ofSeconds(60))) {
                        if (succeeds(option("handler", ""), body(m), m.getDeliveryAttempt())) {
                            consumer.ack(m);
                        } else {
                            consumer.changeInvisibleDuration(m, Duration.ofMillis(number("retry-ms", 0)));
                        }
                    }
                } catch (Exception e) {
                    line("failed", e);
                    java.util.concurrent.locks.LockSupport.parkNanos(Duration.ofMillis(500).toNanos());
                }
            }
        });
        reader.setDaemon(true);
        reader.start();
        awaitEndOfInput();
    }

    private static void push(ClientConfiguration config) throws Exception {
        // Nothing closes it: that would wait for the end of its long polls.
        PROVIDER.newPushConsumerBuilder()
            .setClientConfiguration(config)
            .setConsumerGroup(option("group", "readers"))
            .setSubscriptionExpressions(subscription())
            .setMessageListener(m -> {
                received(m);
                boolean isPoison = option("poison", "").equals(m.getProperties().get("index"));
                return isPoison || m.getDeliveryAttempt() <= number("fail", 0) ? ConsumeResult.FAILURE : ConsumeResult.SUCCESS;
            })
            .build();
        line("ready", true);
        awaitEndOfInput();
    }
}
