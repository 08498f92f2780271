// Kafka's own client, with the requests of protocol.ts and the loops of node-client.ts. Kafka's perf tools start a cold JVM for each
// run, and measure latency in a closed loop.
import com.fasterxml.jackson.databind.ObjectMapper;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.*;
import java.util.concurrent.CompletableFuture;
import java.util.stream.IntStream;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.*;
import org.HdrHistogram.Histogram;

class KafkaClient {
  record ClientRequest(String verb, String topic, boolean fsync, int sizeBytes, long durationMs, long records, int rate, int lingerMs) {}

  static final int PARTITIONS = 6;
  static final Duration POLL = Duration.ofMillis(50);
  static final Callback SETTLED = (metadata, error) -> {
    if (error != null) fail(error);
  };

  final String bootstrap;
  final Admin admin;
  /** Each topic has its own, because a producer keeps requesting the metadata of deleted topics. */
  final Map<String, Producer<byte[], byte[]>> producers = new HashMap<>();

  KafkaClient(String bootstrap) {
    this.bootstrap = bootstrap;
    admin = Admin.create(Map.of("bootstrap.servers", bootstrap));
  }

  public static void main(String[] ports) {
    var responses = System.out;
    // Log4j would write between the responses.
    System.setOut(System.err);
    System.setProperty("org.slf4j.simpleLogger.defaultLogLevel", "error");
    try {
      var client = new KafkaClient("127.0.0.1:" + String.join(",127.0.0.1:", ports));
      var json = new ObjectMapper();
      for (var lines = new Scanner(System.in); lines.hasNextLine(); )
        responses.println(json.writeValueAsString(client.execute(json.readValue(lines.nextLine(), ClientRequest.class))));
    } catch (Exception error) {
      fail(error);
    }
    System.exit(0);
  }

  static void fail(Exception error) {
    System.err.println(error);
    Runtime.getRuntime().halt(1);
  }

  static Map<String, Number> response(long records, long startNs) {
    return new HashMap<>(Map.of("records", records, "elapsedMs", (System.nanoTime() - startNs) / 1e6));
  }

  static boolean hasTime(ClientRequest request, long startNs) {
    return System.nanoTime() - startNs < request.durationMs * 1_000_000;
  }

  Map<String, Number> execute(ClientRequest request) throws Exception {
    return switch (request.verb) {
      case "create" -> create(request);
      case "remove" -> remove(request);
      case "produce" -> produce(request);
      case "consume" -> consume(request);
      case "latency" -> latency(request);
      default -> throw new IllegalArgumentException(request.verb);
    };
  }

  Map<String, Number> create(ClientRequest request) throws Exception {
    var topic = new NewTopic(request.topic, PARTITIONS, (short) 3).configs(request.fsync ? Map.of("flush.messages", "1") : Map.of());
    admin.createTopics(List.of(topic)).all().get();
    Map<String, Object> config =
        Map.of("bootstrap.servers", bootstrap, "acks", "all", "batch.size", 262_144, "linger.ms", request.lingerMs, "send.buffer.bytes", -1);
    var producer = new KafkaProducer<>(config, new ByteArraySerializer(), new ByteArraySerializer());
    producers.put(request.topic, producer);
    for (int partition = 0; partition < PARTITIONS; partition++)
      producer.send(new ProducerRecord<>(request.topic, partition, null, new byte[1]), SETTLED);
    producer.flush();
    return response(0, System.nanoTime());
  }

  Map<String, Number> remove(ClientRequest request) throws Exception {
    producers.remove(request.topic).close();
    admin.deleteTopics(List.of(request.topic)).all().get();
    return response(0, System.nanoTime());
  }

  Map<String, Number> produce(ClientRequest request) {
    var producer = producers.get(request.topic);
    var value = new byte[request.sizeBytes];
    new Random(1).nextBytes(value);
    long startNs = System.nanoTime();
    long sent = 0;
    do {
      for (int i = 0; i < 250 && sent < request.records; i++, sent++) producer.send(new ProducerRecord<>(request.topic, value), SETTLED);
    } while (sent < request.records && hasTime(request, startNs));
    producer.flush();
    return response(sent, startNs);
  }

  /** Without a group, as Vltava's consumer. */
  Consumer<byte[], byte[]> consumerOf(ClientRequest request, int fetchWaitMs) {
    Map<String, Object> config =
        Map.of("bootstrap.servers", bootstrap, "max.poll.records", 5_000, "receive.buffer.bytes", -1, "fetch.max.wait.ms", fetchWaitMs);
    var consumer = new KafkaConsumer<>(config, new ByteArrayDeserializer(), new ByteArrayDeserializer());
    consumer.assign(IntStream.range(0, PARTITIONS).mapToObj(partition -> new TopicPartition(request.topic, partition)).toList());
    consumer.seekToBeginning(consumer.assignment());
    for (var partition : consumer.assignment()) consumer.position(partition);
    return consumer;
  }

  Map<String, Number> consume(ClientRequest request) {
    // A fetch that waits at the end of the topic holds up the next pass, by default for half a second.
    try (var consumer = consumerOf(request, 10)) {
      long startNs = System.nanoTime();
      long records = 0;
      do {
        for (var partition : consumer.assignment()) consumer.seek(partition, 0);
        for (long left = request.records; left > 0; ) left -= count(consumer.poll(POLL), request.sizeBytes);
        records += request.records;
      } while (hasTime(request, startNs));
      return response(records, startNs);
    }
  }

  static int count(ConsumerRecords<byte[], byte[]> records, int sizeBytes) {
    int count = 0;
    for (var record : records) if (record.value().length == sizeBytes) count++;
    return count;
  }

  Map<String, Number> latency(ClientRequest request) throws Exception {
    try (var consumer = consumerOf(request, 500)) {
      for (int read = 0; read < PARTITIONS; ) read += consumer.poll(POLL).count();
      var micros = new Histogram(3);
      var sent = CompletableFuture.supplyAsync(() -> sendAtRate(request));
      while (!sent.isDone() || micros.getTotalCount() < sent.get().get("records").longValue())
        for (var record : consumer.poll(POLL)) micros.recordValue((System.nanoTime() - ByteBuffer.wrap(record.value()).getLong()) / 1_000);
      var response = sent.get();
      response.put("p50Ms", micros.getValueAtPercentile(50) / 1e3);
      response.put("p99Ms", micros.getValueAtPercentile(99) / 1e3);
      return response;
    }
  }

  Map<String, Number> sendAtRate(ClientRequest request) {
    var producer = producers.get(request.topic);
    long gapNs = 1_000_000_000L / request.rate;
    long startNs = System.nanoTime();
    long sent = 0;
    do {
      for (long due = Math.min(request.records, (System.nanoTime() - startNs) / gapNs + 1); sent < due; sent++) {
        var value = ByteBuffer.allocate(request.sizeBytes).putLong(startNs + sent * gapNs).array();
        producer.send(new ProducerRecord<>(request.topic, value), SETTLED);
      }
      // The tick of a timer in Node.
      java.util.concurrent.locks.LockSupport.parkNanos(1_000_000);
    } while (sent < request.records && hasTime(request, startNs));
    producer.flush();
    return response(sent, startNs);
  }
}
