package gantry.interop;

import java.nio.charset.StandardCharsets;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.SendStatus;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.Message;

/** Sends numbers and consumes them until it is killed, with the client's default time-outs and retries. */
final class Traffic {
    private Traffic() {
    }

    static void run(Args args) throws Exception {
        String topic = args.need("topic");
        DefaultMQPushConsumer consumer = new DefaultMQPushConsumer(topic, args.signer());
        consumer.setNamesrvAddr(args.need("namesrv"));
        consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        consumer.subscribe(topic, "*");
        consumer.registerMessageListener((MessageListenerConcurrently) (batch, context) -> {
            batch.forEach(m -> Out.line(Out.row("got", Integer.valueOf(new String(m.getBody(), StandardCharsets.UTF_8)))));
            return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
        });
        consumer.start();
        DefaultMQProducer producer = new DefaultMQProducer("traffic", args.signer());
        producer.setNamesrvAddr(args.need("namesrv"));
        producer.start();
        for (int i = 0; ; i++) {
            try {
                SendStatus status = producer.send(new Message(topic, String.valueOf(i).getBytes(StandardCharsets.UTF_8))).getSendStatus();
                Out.line(status == SendStatus.SEND_OK ? Out.row("sent", i) : Out.row("failed", i, "reason", status.name()));
            } catch (Exception e) {
                Out.line(Out.row("failed", i, "reason", e + ", caused by " + e.getCause(), "atMs", System.currentTimeMillis()));
            }
            Thread.sleep(args.number("pause-ms", 200));
        }
    }
}
