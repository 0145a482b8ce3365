import java.nio.ByteBuffer;
import java.util.function.Consumer;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.SendCallback;
import org.apache.rocketmq.client.producer.SendResult;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.Message;

/** RocketMQ's remoting client with its defaults, except that the new group starts at the first message. */
public final class RemotingLoad extends PacedLoad {
    private final DefaultMQProducer producer = new DefaultMQProducer("PID_bench");

    public static void main(String[] args) {
        new RemotingLoad().run();
    }

    @Override
    void start() throws Exception {
        producer.setNamesrvAddr(ADDRESS);
        producer.start();
        DefaultMQPushConsumer consumer = new DefaultMQPushConsumer(GROUP);
        consumer.setNamesrvAddr(ADDRESS);
        consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        consumer.subscribe(TOPIC, "*");
        consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
            messages.forEach(message -> onReceived(ByteBuffer.wrap(message.getBody())));
            return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
        });
        consumer.start();
    }

    @Override
    void send(byte[] body, Consumer<Throwable> done) throws Exception {
        producer.send(new Message(TOPIC, body), new SendCallback() {
            @Override
            public void onSuccess(SendResult result) {
                done.accept(null);
            }

            @Override
            public void onException(Throwable error) {
                done.accept(error);
            }
        });
    }
}
