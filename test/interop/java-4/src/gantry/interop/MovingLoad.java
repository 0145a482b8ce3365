package gantry.interop;

import java.util.Scanner;
import java.util.concurrent.locks.LockSupport;
import org.apache.rocketmq.client.consumer.DefaultLitePullConsumer;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.*;
import org.apache.rocketmq.client.consumer.rebalance.AllocateMessageQueueAveragely;
import org.apache.rocketmq.client.producer.*;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageExt;
import org.apache.rocketmq.remoting.RPCHook;

/**
 * Sends and consumes every kind of message in the topic orders, on the clients 4.9 and 5.x alike. The arguments are the
 * name server, and perhaps a user and a password. The lines "hold" and "go" control the orderly group, and "stop" ends the sends.
 * With -Dteam=true each group has two members, a lite pull consumer filters by a tag, and sends may fail.
 */
public final class MovingLoad {
    private static final int TIMEOUT_MS = 30_000;
    private static final boolean IS_TEAM = Boolean.getBoolean("team");
    private static volatile String mode = "go";

    public static void main(String[] args) throws Exception {
        System.setProperty("rocketmq.namesrv.addr", args[0]);
        System.setProperty("rocketmq.client.rebalance.waitInterval", "1000");
        RPCHook hook = args.length > 1 ? signer(args[1], args[2]) : null;
        startMembers("first", hook);
        if (IS_TEAM) {
            startMembers("second", hook);
            startFiltering(hook);
        }
        new Thread(() -> {
            for (Scanner lines = new Scanner(System.in); lines.hasNextLine(); ) mode = lines.nextLine();
            System.exit(0);
        }).start();
        try {
            send(hook);
            System.out.println("{\"stopped\":true}");
        } catch (Exception failure) {
            failure.printStackTrace();
            System.exit(1);
        }
    }

    private static void startMembers(String member, RPCHook hook) throws Exception {
        DefaultMQPushConsumer ordered = consumer("shop-ordered", member, hook);
        ordered.registerMessageListener((MessageListenerOrderly) (messages, context) -> {
            while (mode.equals("hold")) LockSupport.parkNanos(20_000_000);
            print("ordered", messages.get(0));
            return ConsumeOrderlyStatus.SUCCESS;
        });
        ordered.start();
        DefaultMQPushConsumer plain = consumer("shop-plain", member, hook);
        plain.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
            MessageExt message = messages.get(0);
            if (message.getTags().equals("retry") && message.getReconsumeTimes() == 0) return ConsumeConcurrentlyStatus.RECONSUME_LATER;
            print("plain", message);
            print(member, message);
            return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
        });
        plain.start();
    }

    /** It commits only up to the last message with its tag. */
    private static void startFiltering(RPCHook hook) throws Exception {
        DefaultLitePullConsumer consumer = new DefaultLitePullConsumer("shop-filter", hook);
        consumer.setPollNameServerInterval(500);
        consumer.setHeartbeatBrokerInterval(1000);
        consumer.setMqClientApiTimeout(TIMEOUT_MS);
        consumer.setPersistConsumerOffsetInterval(1000);
        consumer.setAutoCommitIntervalMillis(1000);
        consumer.subscribe("orders", "key3");
        consumer.start();
        new Thread(() -> {
            while (true) for (MessageExt message : consumer.poll(200)) print("filtered", message);
        }).start();
    }

    private static void send(RPCHook hook) throws Exception {
        TransactionMQProducer producer = new TransactionMQProducer("shop", hook);
        producer.setPollNameServerInterval(500);
        producer.setHeartbeatBrokerInterval(1000);
        producer.setSendMsgTimeout(TIMEOUT_MS);
        producer.setRetryTimesWhenSendFailed(0);
        producer.setTransactionListener(new TransactionListener() {
            public LocalTransactionState executeLocalTransaction(Message message, Object argument) {
                return LocalTransactionState.UNKNOW;
            }

            public LocalTransactionState checkLocalTransaction(MessageExt message) {
                return LocalTransactionState.COMMIT_MESSAGE;
            }
        });
        producer.start();
        String[] rare = {"retry", "timer", "transaction"};
        for (int i = 0, held = 0; !mode.equals("stop"); i++) {
            String kind = i % 30 < rare.length ? rare[i % 30] : "key" + i % 10;
            Message message = new Message("orders", kind, (kind + " " + i).getBytes());
            if (kind.equals("timer")) message.setDelayTimeLevel(3);
            try {
                if (kind.equals("transaction")) producer.sendMessageInTransaction(message, null);
                else producer.send(message, (queues, sent, key) -> queues.get((int) key % queues.size()), i % 10);
                print("sent", message);
            } catch (Exception failure) {
                if (!IS_TEAM) throw failure;
                print("failed", message);
            }
            held = mode.equals("hold") ? held + 1 : 0;
            if (held == 0 || held > 1200) Thread.sleep(50);
        }
    }

    private static DefaultMQPushConsumer consumer(String group, String member, RPCHook hook) throws Exception {
        DefaultMQPushConsumer consumer = new DefaultMQPushConsumer(group, hook, new AllocateMessageQueueAveragely());
        consumer.setInstanceName(member);
        consumer.setPersistConsumerOffsetInterval(1000);
        consumer.setPollNameServerInterval(500);
        consumer.setHeartbeatBrokerInterval(1000);
        consumer.setMqClientApiTimeout(TIMEOUT_MS);
        consumer.subscribe("orders", "*");
        return consumer;
    }

    /** In 4.9 these classes are not part of the client. */
    private static RPCHook signer(String user, String password) throws Exception {
        Class<?> type = Class.forName("org.apache.rocketmq.acl.common.SessionCredentials");
        Object credentials = type.getConstructor(String.class, String.class).newInstance(user, password);
        return (RPCHook) Class.forName("org.apache.rocketmq.acl.common.AclClientRPCHook").getConstructor(type).newInstance(credentials);
    }

    private static void print(String what, Message message) {
        System.out.println("{\"" + what + "\":\"" + new String(message.getBody()) + "\"}");
    }
}
