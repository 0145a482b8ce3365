import java.util.Map;
import java.util.function.Consumer;
import org.apache.rocketmq.client.apis.ClientConfiguration;
import org.apache.rocketmq.client.apis.ClientServiceProvider;
import org.apache.rocketmq.client.apis.consumer.ConsumeResult;
import org.apache.rocketmq.client.apis.consumer.FilterExpression;
import org.apache.rocketmq.client.apis.producer.Producer;

/** RocketMQ's gRPC client with its defaults, except that TLS is off, as it is for the other clients. */
public final class GrpcLoad extends PacedLoad {
    /** A new group starts at the end of a queue, and the client does not tell when it has begun to receive. */
    private static final long FIRST_RECEIVE_MS = 5000;

    private final ClientServiceProvider provider = ClientServiceProvider.loadService();
    private Producer producer;

    public static void main(String[] args) {
        new GrpcLoad().run();
    }

    @Override
    void start() throws Exception {
        var configuration = ClientConfiguration.newBuilder().setEndpoints(ADDRESS).enableSsl(false).build();
        producer = provider.newProducerBuilder().setClientConfiguration(configuration).setTopics(TOPIC).build();
        provider.newPushConsumerBuilder()
            .setClientConfiguration(configuration)
            .setConsumerGroup(GROUP)
            .setSubscriptionExpressions(Map.of(TOPIC, FilterExpression.SUB_ALL))
            .setMessageListener(message -> {
                onReceived(message.getBody());
                return ConsumeResult.SUCCESS;
            })
            .build();
        Thread.sleep(FIRST_RECEIVE_MS);
    }

    @Override
    void send(byte[] body, Consumer<Throwable> done) {
        var message = provider.newMessageBuilder().setTopic(TOPIC).setBody(body).build();
        producer.sendAsync(message).whenComplete((receipt, error) -> done.accept(error));
    }
}
