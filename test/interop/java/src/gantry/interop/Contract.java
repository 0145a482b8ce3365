package gantry.interop;

import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.ConsumeOrderlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.consumer.listener.MessageListenerOrderly;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.MessageExt;

/** A push consumer for the contract of delivery. It retries after five seconds, and ends with its input. */
final class Contract {
    static void run(Args args) throws Exception {
        String url = args.need("handler");
        DefaultMQPushConsumer consumer = new DefaultMQPushConsumer(args.need("group"));
        args.connect(consumer);
        consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        consumer.setMaxReconsumeTimes(args.number("max-reconsume", -1));
        consumer.setSuspendCurrentQueueTimeMillis(5000);
        consumer.subscribe(args.need("topic"), "*");
        if (args.flag("orderly")) {
            consumer.registerMessageListener((MessageListenerOrderly) (messages, context) ->
                handles(url, messages.get(0))
                    ? ConsumeOrderlyStatus.SUCCESS
                    : ConsumeOrderlyStatus.SUSPEND_CURRENT_QUEUE_A_MOMENT);
        } else {
            consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
                context.setDelayLevelWhenNextConsume(2);
                return handles(url, messages.get(0))
                    ? ConsumeConcurrentlyStatus.CONSUME_SUCCESS
                    : ConsumeConcurrentlyStatus.RECONSUME_LATER;
            });
        }
        consumer.start();
        System.in.readAllBytes();
        consumer.shutdown();
    }

    private static boolean handles(String url, MessageExt message) {
        return succeeds(url, new String(message.getBody()), message.getReconsumeTimes() + 1);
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
}
