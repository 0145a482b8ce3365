package gantry.interop;

import java.util.concurrent.atomic.AtomicLong;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.Message;

/** Sends from 64 threads beside a push consumer, and prints the counts until it is killed. The benchmarks use it. */
final class Throughput {
    /** Senders wait if the consumer is this far behind, so that both handle the same number of messages. */
    private static final int MAX_BEHIND = 1000;

    private Throughput() {
    }

    static void run(Args args) throws Exception {
        String topic = args.need("topic");
        AtomicLong sent = new AtomicLong();
        AtomicLong consumed = new AtomicLong();
        AtomicLong failed = new AtomicLong();
        DefaultMQPushConsumer consumer = new DefaultMQPushConsumer(args.need("group"));
        consumer.setNamesrvAddr(args.need("namesrv"));
        consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        consumer.subscribe(topic, "TagA");
        consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
            consumed.addAndGet(messages.size());
            return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
        });
        consumer.start();
        DefaultMQProducer producer = new DefaultMQProducer("PID_bench");
        producer.setNamesrvAddr(args.need("namesrv"));
        producer.start();
        AtomicLong keys = new AtomicLong();
        byte[] body = new byte[1024];
        for (int i = 0; i < 64; i++) {
            new Thread(() -> {
                while (true) {
                    try {
                        while (sent.get() - consumed.get() > MAX_BEHIND) {
                            Thread.sleep(20);
                        }
                        producer.send(new Message(topic, "TagA", "K" + keys.incrementAndGet(), body));
                        sent.incrementAndGet();
                    } catch (Exception e) {
                        failed.incrementAndGet();
                    }
                }
            }).start();
        }
        while (true) {
            Out.line(Out.row("sent", sent.get(), "consumed", consumed.get(), "failed", failed.get()));
            Thread.sleep(50);
        }
    }
}
