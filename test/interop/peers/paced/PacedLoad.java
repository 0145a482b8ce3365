import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.ByteBuffer;
import java.util.BitSet;
import java.util.Locale;
import java.util.Random;
import java.util.concurrent.Semaphore;
import java.util.concurrent.locks.LockSupport;
import java.util.function.Consumer;
import java.util.stream.LongStream;

/**
 * Sends at a fixed rate through a stock client, and measures the latency to a consumer in the same process. The system
 * properties address, topic, group, rate and size describe the load.
 *
 * For each line on standard input, it prints a line of JSON with the figures since the previous line. At the end of the
 * input it stops sending, and fails unless every acknowledged message reaches the consumer.
 */
abstract class PacedLoad {
    static final String ADDRESS = System.getProperty("address");
    static final String TOPIC = System.getProperty("topic");
    static final String GROUP = System.getProperty("group");
    private static final int RATE = Integer.getInteger("rate");
    private static final int MAX_IN_FLIGHT = 256;
    /** Longer than a gRPC push consumer's invisible time, after which a message whose delivery failed comes again. */
    private static final long DRAIN_LIMIT_MS = 90_000;

    private final Semaphore window = new Semaphore(MAX_IN_FLIGHT);
    /** Both sets hold sequence numbers. A body begins with its sequence number. */
    private final BitSet acknowledged = new BitSet();
    private final BitSet received = new BitSet();
    private LongStream.Builder latencies = LongStream.builder();
    private int failedSends;
    private volatile long beganNanos;
    private volatile boolean isSending = true;

    /** Starts the producer, and a consumer that passes each body to `onReceived`. */
    abstract void start() throws Exception;

    /** Sends asynchronously. `done` gets the error, or null after a success. */
    abstract void send(byte[] body, Consumer<Throwable> done) throws Exception;

    final void run() {
        // A client's threads would keep the process alive after an error.
        try {
            start();
            Thread sender = new Thread(this::keepSending);
            sender.start();
            BufferedReader input = new BufferedReader(new InputStreamReader(System.in));
            while (input.readLine() != null) {
                report();
            }
            isSending = false;
            sender.join();
            drain();
            System.exit(0);
        } catch (Exception error) {
            error.printStackTrace();
            System.exit(1);
        }
    }

    /** Latency counts from the planned time of the send, so a stall shows in every message that it has delayed. */
    final synchronized void onReceived(ByteBuffer body) {
        int sequence = body.getInt();
        if (!received.get(sequence)) {
            received.set(sequence);
            latencies.add(System.nanoTime() - plannedNanos(sequence));
        }
    }

    private long plannedNanos(int sequence) {
        return beganNanos + sequence * 1_000_000_000L / RATE;
    }

    private void keepSending() {
        byte[] sample = new byte[Integer.getInteger("size")];
        new Random(1).nextBytes(sample);
        beganNanos = System.nanoTime();
        for (int next = 0; isSending; next++) {
            int sequence = next;
            while (System.nanoTime() < plannedNanos(sequence)) {
                LockSupport.parkNanos(plannedNanos(sequence) - System.nanoTime());
            }
            window.acquireUninterruptibly();
            try {
                send(ByteBuffer.wrap(sample.clone()).putInt(sequence).array(), error -> onSent(sequence, error));
            } catch (Exception error) {
                onSent(sequence, error);
            }
        }
    }

    private synchronized void onSent(int sequence, Throwable error) {
        window.release();
        if (error == null) {
            acknowledged.set(sequence);
        } else if (failedSends++ == 0) {
            System.err.println("a send failed: " + error);
        }
    }

    private void report() {
        LongStream ended;
        int failed;
        synchronized (this) {
            ended = latencies.build();
            failed = failedSends;
            latencies = LongStream.builder();
            failedSends = 0;
        }
        long[] sorted = ended.sorted().toArray();
        System.out.println(String.format(Locale.ROOT, "{\"received\":%d,\"failed\":%d,\"p50\":%s,\"p99\":%s}",
            sorted.length, failed, percentileMs(sorted, 0.5), percentileMs(sorted, 0.99)));
    }

    private static Double percentileMs(long[] sorted, double share) {
        return sorted.length == 0 ? null : sorted[(int) (share * sorted.length)] / 1e6;
    }

    private void drain() throws InterruptedException {
        window.acquire(MAX_IN_FLIGHT);
        long deadline = System.currentTimeMillis() + DRAIN_LIMIT_MS;
        while (countMissing() > 0) {
            if (System.currentTimeMillis() > deadline) {
                throw new IllegalStateException(countMissing() + " acknowledged messages did not reach the consumer");
            }
            Thread.sleep(100);
        }
    }

    private synchronized long countMissing() {
        return acknowledged.stream().filter(sequence -> !received.get(sequence)).count();
    }
}
