// Kafka's own client, with the requests of protocol.ts and the loops of node-client.ts. Kafka's perf tools start a cold JVM for each
// run, and measure latency in a closed loop.
import com.fasterxml.jackson.databind.ObjectMapper;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.*;
import java.util.concurrent.*;
import java.util.concurrent.atomic.*;
import java.util.concurrent.locks.LockSupport;
import java.util.stream.IntStream;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.*;
import org.HdrHistogram.ConcurrentHistogram;
import org.HdrHistogram.Histogram;

class KafkaClient {
  record ClientRequest(
      String verb, String topic, int partitions, boolean fsync, int sizeBytes, long durationMs, long records, int leadInRecords,
      int rate, int producers, String readApi, int lingerMs, int batchBytes) {}

  static final int PARTITIONS = 6;
  /** As in driver.ts. */
  static final int SEGMENT_BYTES = 256 * 1024 * 1024;
  static final Duration POLL = Duration.ofMillis(50);
  /** The resolution of a timer in Node. */
  static final long TIMER_TICK_NS = 1_000_000;
  static final Callback SETTLED = (metadata, error) -> {
    if (error != null) fail(error);
  };

  final String bootstrap;
  final Admin admin;
  /** Each topic has its own, because a producer keeps requesting the metadata of deleted topics. */
  final Map<String, Producer<byte[], byte[]>> producers = new HashMap<>();
  /** These stay open from turn to turn, because new connections and new groups make the JVMs compile again. */
  final Map<String, List<Producer<byte[], byte[]>>> awaitedProducers = new HashMap<>();
  Consumer<byte[], byte[]> consumer;
  /** The topic and the API that `consumer` was opened for. */
  String consumerKey;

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

  static Map<String, Number> withPercentiles(Map<String, Number> response, Histogram micros) {
    response.put("p50Ms", micros.getValueAtPercentile(50) / 1e3);
    response.put("p99Ms", micros.getValueAtPercentile(99) / 1e3);
    return response;
  }

  static byte[] valueOf(ClientRequest request) {
    var value = new byte[request.sizeBytes];
    new Random(1).nextBytes(value);
    return value;
  }

  static boolean hasTime(ClientRequest request, long startNs) {
    return System.nanoTime() - startNs < request.durationMs * 1_000_000;
  }

  Map<String, Number> execute(ClientRequest request) throws Exception {
    return switch (request.verb) {
      case "create" -> create(request);
      case "trim" -> trim(request);
      case "remove" -> remove(request);
      case "produce" -> produce(request);
      case "consume" -> consume(request);
      case "latency" -> latency(request);
      case "keyed" -> keyed(request);
      case "awaited" -> awaited(request);
      default -> throw new IllegalArgumentException(request.verb);
    };
  }

  Producer<byte[], byte[]> producerOf(ClientRequest request) {
    Map<String, Object> config = Map.of(
        "bootstrap.servers", bootstrap, "acks", "all", "batch.size", request.batchBytes, "linger.ms", request.lingerMs, "send.buffer.bytes", -1);
    return new KafkaProducer<>(config, new ByteArraySerializer(), new ByteArraySerializer());
  }

  Map<String, Number> create(ClientRequest request) throws Exception {
    var configs = new HashMap<>(Map.of("segment.bytes", String.valueOf(SEGMENT_BYTES)));
    if (request.fsync) configs.put("flush.messages", "1");
    var topic = new NewTopic(request.topic, request.partitions, (short) 3).configs(configs);
    admin.createTopics(List.of(topic)).all().get();
    var producer = producerOf(request);
    producers.put(request.topic, producer);
    for (int partition = 0; partition < request.partitions; partition++)
      producer.send(new ProducerRecord<>(request.topic, partition, null, new byte[1]), SETTLED);
    producer.flush();
    return response(0, System.nanoTime());
  }

  Map<String, Number> trim(ClientRequest request) throws Exception {
    var ends = new HashMap<TopicPartition, RecordsToDelete>();
    // -1 stands for the high watermark.
    for (int partition = 0; partition < request.partitions; partition++)
      ends.put(new TopicPartition(request.topic, partition), RecordsToDelete.beforeOffset(-1));
    admin.deleteRecords(ends).all().get();
    return response(0, System.nanoTime());
  }

  Map<String, Number> remove(ClientRequest request) throws Exception {
    closeConsumer();
    if (producers.containsKey(request.topic)) producers.remove(request.topic).close();
    if (awaitedProducers.containsKey(request.topic)) awaitedProducers.remove(request.topic).forEach(Producer::close);
    admin.deleteTopics(List.of(request.topic)).all().get();
    return response(0, System.nanoTime());
  }

  Map<String, Number> produce(ClientRequest request) {
    var producer = producers.get(request.topic);
    var value = valueOf(request);
    long startNs = System.nanoTime();
    long sent = 0;
    do {
      for (int i = 0; i < 250 && sent < request.records; i++, sent++) producer.send(new ProducerRecord<>(request.topic, value), SETTLED);
    } while (sent < request.records && hasTime(request, startNs));
    producer.flush();
    return response(sent, startNs);
  }

  List<Producer<byte[], byte[]>> openProducers(ClientRequest request) {
    var own = IntStream.range(0, request.producers).mapToObj(i -> producerOf(request)).toList();
    // Connecting to the leaders does not count.
    for (var producer : own)
      for (int partition = 0; partition < PARTITIONS; partition++)
        producer.send(new ProducerRecord<>(request.topic, partition, null, valueOf(request)), SETTLED);
    own.forEach(Producer::flush);
    return own;
  }

  /** Each producer sends its next record when the last one is acknowledged. */
  Map<String, Number> awaited(ClientRequest request) throws Exception {
    var record = new ProducerRecord<byte[], byte[]>(request.topic, valueOf(request));
    var own = awaitedProducers.computeIfAbsent(request.topic, topic -> openProducers(request));
    var micros = new ConcurrentHistogram(3);
    var threads = Executors.newCachedThreadPool();
    long startNs = System.nanoTime();
    var loops = own.stream().<Callable<Void>>map(producer -> () -> {
      while (micros.getTotalCount() < request.records && hasTime(request, startNs)) {
        long sentNs = System.nanoTime();
        producer.send(record).get();
        micros.recordValue((System.nanoTime() - sentNs) / 1_000);
      }
      return null;
    });
    for (var loop : threads.invokeAll(loops.toList())) loop.get();
    var response = withPercentiles(response(micros.getTotalCount(), startNs), micros);
    threads.shutdown();
    return response;
  }

  /** As keyed-load.ts. */
  Map<String, Number> keyed(ClientRequest request) throws Exception {
    var producer = producers.get(request.topic);
    var value = valueOf(request);
    var latenciesNs = new AtomicLongArray((int) request.records);
    var isAborted = new AtomicBoolean();
    long gapNs = 1_000_000_000L / request.rate;
    long startNs = System.nanoTime();
    var sending = CompletableFuture.runAsync(() -> {
      for (int sent = 0; sent < request.records; LockSupport.parkNanos(TIMER_TICK_NS))
        for (long due = Math.min(request.records, (System.nanoTime() - startNs) / gapNs + 1); sent < due; sent++) {
          int index = sent;
          producer.send(new ProducerRecord<>(request.topic, ("k" + index).getBytes(), value), (metadata, error) -> {
            if (error == null) latenciesNs.set(index, System.nanoTime() - startNs - index * gapNs);
            else if (!isAborted.get()) fail(error);
          });
        }
      producer.flush();
    });
    try {
      sending.get(request.durationMs, TimeUnit.MILLISECONDS);
    } catch (TimeoutException overloaded) {
      isAborted.set(true);
    }
    long elapsedNs = System.nanoTime() - startNs;
    var response = response(IntStream.range(0, latenciesNs.length()).filter(index -> latenciesNs.get(index) > 0).count(), startNs);
    var micros = new Histogram(3);
    for (int index = request.leadInRecords; index < request.records; index++)
      micros.recordValue((latenciesNs.get(index) > 0 ? latenciesNs.get(index) : elapsedNs - index * gapNs) / 1_000);
    if (isAborted.get()) {
      // This also ends a send that waits for buffer space.
      producer.close(Duration.ZERO);
      producers.put(request.topic, producerOf(request));
    }
    return withPercentiles(response, micros);
  }

  void closeConsumer() {
    if (consumer != null) consumer.close();
    consumer = null;
    consumerKey = null;
  }

  /** @return false if it was open already */
  boolean openConsumer(ClientRequest request, int fetchWaitMs) {
    var key = request.topic + " " + request.readApi;
    if (key.equals(consumerKey)) return false;
    closeConsumer();
    consumerKey = key;
    Map<String, Object> config = new HashMap<>(
        Map.of("bootstrap.servers", bootstrap, "max.poll.records", 5_000, "receive.buffer.bytes", -1, "fetch.max.wait.ms", fetchWaitMs));
    boolean isMember = request.readApi.equals("group");
    // A member does not poll during the turns of the other contenders.
    if (isMember) config.putAll(Map.of("group.id", UUID.randomUUID().toString(), "max.poll.interval.ms", 3_600_000));
    consumer = new KafkaConsumer<>(config, new ByteArrayDeserializer(), new ByteArrayDeserializer());
    if (isMember) consumer.subscribe(List.of(request.topic));
    else consumer.assign(IntStream.range(0, PARTITIONS).mapToObj(partition -> new TopicPartition(request.topic, partition)).toList());
    while (consumer.assignment().isEmpty()) consumer.poll(POLL);
    consumer.seekToBeginning(consumer.assignment());
    for (var partition : consumer.assignment()) consumer.position(partition);
    return true;
  }

  Map<String, Number> consume(ClientRequest request) {
    // A fetch that waits at the end of the topic holds up the next pass, by default for half a second.
    openConsumer(request, 10);
    long startNs = System.nanoTime();
    long records = 0;
    do {
      for (var partition : consumer.assignment()) consumer.seek(partition, 0);
      for (long left = request.records; left > 0; ) left -= count(consumer.poll(POLL), request.sizeBytes);
      records += request.records;
    } while (hasTime(request, startNs));
    return response(records, startNs);
  }

  static int count(ConsumerRecords<byte[], byte[]> records, int sizeBytes) {
    int count = 0;
    for (var record : records) if (record.value().length == sizeBytes) count++;
    return count;
  }

  Map<String, Number> latency(ClientRequest request) throws Exception {
    if (openConsumer(request, 500))
      for (int read = 0; read < PARTITIONS; ) read += consumer.poll(POLL).count();
    var micros = new Histogram(3);
    var sent = CompletableFuture.supplyAsync(() -> sendAtRate(request));
    while (!sent.isDone() || micros.getTotalCount() < sent.get().get("records").longValue())
      for (var record : consumer.poll(POLL)) micros.recordValue((System.nanoTime() - ByteBuffer.wrap(record.value()).getLong()) / 1_000);
    return withPercentiles(sent.get(), micros);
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
      LockSupport.parkNanos(TIMER_TICK_NS);
    } while (sent < request.records && hasTime(request, startNs));
    producer.flush();
    return response(sent, startNs);
  }
}
