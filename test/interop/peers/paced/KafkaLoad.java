import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.function.Consumer;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/**
 * Kafka's client with its defaults, except that the new group starts at the first message. The system property linger.ms
 * overrides the producer's setting of that name.
 */
public final class KafkaLoad extends PacedLoad {
    private KafkaProducer<byte[], byte[]> producer;

    public static void main(String[] args) {
        new KafkaLoad().run();
    }

    @Override
    void start() {
        Map<String, Object> producerSettings = new HashMap<>(Map.of("bootstrap.servers", ADDRESS));
        producerSettings.computeIfAbsent("linger.ms", System::getProperty);
        producer = new KafkaProducer<>(producerSettings, new ByteArraySerializer(), new ByteArraySerializer());
        // This waits until the server has started, and has created the topic.
        producer.partitionsFor(TOPIC);

        Map<String, Object> consumerSettings =
            Map.of("bootstrap.servers", ADDRESS, "group.id", GROUP, "auto.offset.reset", "earliest");
        var consumer = new KafkaConsumer<>(consumerSettings, new ByteArrayDeserializer(), new ByteArrayDeserializer());
        consumer.subscribe(List.of(TOPIC));
        new Thread(() -> {
            while (true) {
                consumer.poll(Duration.ofSeconds(1)).forEach(record -> onReceived(ByteBuffer.wrap(record.value())));
            }
        }).start();
    }

    @Override
    void send(byte[] body, Consumer<Throwable> done) {
        producer.send(new ProducerRecord<>(TOPIC, body), (metadata, error) -> done.accept(error));
    }
}
