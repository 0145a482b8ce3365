package gantry.interop;

import java.lang.reflect.Method;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.locks.LockSupport;
import org.apache.rocketmq.client.consumer.DefaultLitePullConsumer;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.MessageExt;

/** A consumer that runs on the clients 4.9 and 5.x alike, until its input ends. It hangs at a message with the tag "hang". */
public final class Main {
    private static final int TIMEOUT_MS = 15_000;
    private static final Map<String, String> OPTIONS = new HashMap<>();

    public static void main(String[] args) throws Exception {
        for (int i = 1; i < args.length; i += 2) OPTIONS.put(args[i].substring(2), args[i + 1]);
        Runnable shutdown = args[0].equals("lite") ? litePull() : push(args[0].equals("broadcast"));
        System.in.readAllBytes();
        shutdown.run();
        System.exit(0);
    }

    private static Runnable push(boolean broadcasts) throws Exception {
        DefaultMQPushConsumer consumer = new DefaultMQPushConsumer(OPTIONS.get("group"));
        consumer.setNamesrvAddr(OPTIONS.get("namesrv"));
        consumer.setMqClientApiTimeout(TIMEOUT_MS);
        consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        consumer.setAwaitTerminationMillisWhenShutdown(TIMEOUT_MS);
        for (Method method : DefaultMQPushConsumer.class.getMethods()) {
            // The two versions have MessageModel in different packages.
            if (broadcasts && method.getName().equals("setMessageModel")) {
                method.invoke(consumer, method.getParameterTypes()[0].getField("BROADCASTING").get(null));
            }
        }
        consumer.subscribe(OPTIONS.get("topic"), OPTIONS.get("expression"));
        consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) ->
            handle(messages) ? ConsumeConcurrentlyStatus.CONSUME_SUCCESS : ConsumeConcurrentlyStatus.RECONSUME_LATER);
        consumer.start();
        return consumer::shutdown;
    }

    private static Runnable litePull() throws Exception {
        DefaultLitePullConsumer consumer = new DefaultLitePullConsumer(OPTIONS.get("group"));
        consumer.setNamesrvAddr(OPTIONS.get("namesrv"));
        consumer.setMqClientApiTimeout(TIMEOUT_MS);
        consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        consumer.subscribe(OPTIONS.get("topic"), OPTIONS.get("expression"));
        consumer.start();
        new Thread(() -> {
            while (consumer.isRunning()) handle(consumer.poll(500));
        }).start();
        return consumer::shutdown;
    }

    private static boolean handle(List<MessageExt> messages) {
        boolean isDone = true;
        for (MessageExt message : messages) {
            System.out.println("{\"received\":true,\"index\":" + message.getProperty("index") + "}");
            while ("hang".equals(message.getTags())) LockSupport.park();
            isDone &= message.getReconsumeTimes() >= Integer.parseInt(OPTIONS.get("fail-first"));
        }
        return isDone;
    }
}
