import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Executors;
import java.util.stream.Stream;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.ConsumeOrderlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.consumer.listener.MessageListenerOrderly;
import org.apache.rocketmq.client.producer.LocalTransactionState;
import org.apache.rocketmq.client.producer.TransactionListener;
import org.apache.rocketmq.client.producer.TransactionMQProducer;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageExt;
import org.apache.rocketmq.common.message.MessageRequestMode;

/**
 * RocketMQ's remoting client for the benchmark of syncs. It prints a line when it is ready, does the work of each line of standard input,
 * {@code KIND NAME COUNT NAMESRV BROKER}, and then prints a line. NAME is that of both the topic and the group.
 */
public record BulkLoad(String kind, String name, int count, String namesrv, String broker) {
    private static final int THREADS = 64;
    private static final int BATCH = 100;
    private static final int TIMEOUT_MS = 30_000;

    public static void main(String[] args) {
        try (BufferedReader input = new BufferedReader(new InputStreamReader(System.in))) {
            // This loads the client's classes.
            new TransactionMQProducer("idle").start();
            System.out.println("{}");
            for (String line = input.readLine(); line != null; line = input.readLine()) {
                String[] words = line.split(" ");
                BulkLoad load = new BulkLoad(words[0], words[1], Integer.parseInt(words[2]), words[3], words[4]);
                Runnable shutdown = switch (load.kind) {
                    case "pops", "ordered", "retries", "dead-letters" -> load.consume();
                    default -> load.send();
                };
                System.out.println("{}");
                // A shutdown can take seconds, which would count for the next line.
                new Thread(shutdown).start();
            }
        } catch (Exception e) {
            e.printStackTrace();
        }
        System.exit(0);
    }

    private Runnable send() throws Exception {
        TransactionMQProducer producer = new TransactionMQProducer(name);
        producer.setNamesrvAddr(namesrv);
        producer.setSendMsgTimeout(TIMEOUT_MS);
        producer.setTransactionListener(new TransactionListener() {
            @Override
            public LocalTransactionState executeLocalTransaction(Message message, Object argument) {
                return LocalTransactionState.COMMIT_MESSAGE;
            }

            @Override
            public LocalTransactionState checkLocalTransaction(MessageExt message) {
                return LocalTransactionState.COMMIT_MESSAGE;
            }
        });
        producer.start();
        if (kind.equals("batches")) {
            for (int at = 0; at < count; at += BATCH) {
                producer.send(Stream.generate(this::message).limit(Math.min(BATCH, count - at)).toList());
            }
            return producer::shutdown;
        }
        Callable<Object> send = () -> kind.equals("transactions")
            ? producer.sendMessageInTransaction(message(), null) : producer.send(message());
        try (var threads = Executors.newFixedThreadPool(THREADS)) {
            for (var result : threads.invokeAll(Stream.generate(() -> send).limit(count).toList())) {
                result.get();
            }
        }
        return producer::shutdown;
    }

    private Message message() {
        Message message = new Message(name, new byte[1024]);
        if (kind.equals("delay-levels")) {
            message.setDelayTimeLevel(1);
        } else if (kind.equals("timers")) {
            message.setDelayTimeMs(1000);
        }
        return message;
    }

    private Runnable consume() throws Exception {
        CountDownLatch left = new CountDownLatch(count);
        DefaultMQPushConsumer consumer = new DefaultMQPushConsumer(name);
        consumer.setNamesrvAddr(namesrv);
        consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        consumer.setClientRebalance(!kind.equals("pops"));
        consumer.subscribe(name, "*");
        if (kind.equals("ordered")) {
            consumer.registerMessageListener((MessageListenerOrderly) (messages, context) -> {
                left.countDown();
                return ConsumeOrderlyStatus.SUCCESS;
            });
        } else {
            consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
                // The level -1 makes a dead letter.
                context.setDelayLevelWhenNextConsume(kind.equals("retries") ? 1 : -1);
                return succeeds(messages, left) ? ConsumeConcurrentlyStatus.CONSUME_SUCCESS : ConsumeConcurrentlyStatus.RECONSUME_LATER;
            });
        }
        if (kind.equals("pops")) {
            TransactionMQProducer admin = new TransactionMQProducer(name);
            admin.setNamesrvAddr(namesrv);
            admin.start();
            admin.getDefaultMQProducerImpl().getMqClientFactory().getMQClientAPIImpl()
                .setMessageRequestMode(broker, name, name, MessageRequestMode.POP, 0, TIMEOUT_MS);
            admin.shutdown();
        }
        consumer.setAwaitTerminationMillisWhenShutdown(TIMEOUT_MS);
        consumer.start();
        left.await();
        return consumer::shutdown;
    }

    private boolean succeeds(List<MessageExt> messages, CountDownLatch left) {
        if (kind.equals("retries") && messages.getFirst().getReconsumeTimes() == 0) {
            return false;
        }
        left.countDown();
        return !kind.equals("dead-letters");
    }
}
