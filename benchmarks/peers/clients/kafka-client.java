// Kafka's own client, with the requests of protocol.ts and the loops of node-client.ts. Kafka's perf tools start a cold JVM for each
// run, and measure latency in a closed loop.
import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.File;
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
      int rate, int producers, String readApi, int lingerMs, int batchBytes, int requestsInFlight) {}
  record Login(String user, String password, String ca) {}
  record Item(String sku, String name, int quantity, int cents) {}
  record Order(double dueMs, String customer, List<Item> items) {}
  /** The groups of one topic, with the number of records that each has yet to read. */
  record Groups(List<AtomicLong> unread, Histogram micros) {}

  static final ObjectMapper JSON = new ObjectMapper();
  static final int PARTITIONS = 6;
  /** Both as in production-load.ts. */
  static final int GROUPS = 3, ITEMS = 11;
  /** As in driver.ts. */
  static final int SEGMENT_BYTES = 256 * 1024 * 1024;
  static final Duration POLL = Duration.ofMillis(50);
  /** The resolution of a timer in Node. */
  static final long TIMER_TICK_NS = 1_000_000;
  static final Callback SETTLED = (metadata, error) -> {
    if (error != null) fail(error);
  };

  final Map<String, Object> connection = new HashMap<>();
  final Admin admin;
  /** Each topic has its own, because a producer keeps requesting the metadata of deleted topics. */
  final Map<String, Producer<byte[], byte[]>> producers = new HashMap<>();
  /** These stay open from turn to turn, because new connections and new groups make the JVMs compile again. */
  final Map<String, List<Producer<byte[], byte[]>>> awaitedProducers = new HashMap<>();
  final Map<String, Groups> groupsByTopic = new HashMap<>();
  Consumer<byte[], byte[]> consumer;
  /** The topic and the API that `consumer` was opened for. */
  String consumerKey;

  KafkaClient(String ports, Login login) {
    connection.put("bootstrap.servers", "127.0.0.1:" + ports.replace(",", ",127.0.0.1:"));
    if (login != null) {
      var jaas = "org.apache.kafka.common.security.scram.ScramLoginModule required username=\"%s\" password=\"%s\";";
      connection.putAll(Map.of(
          "security.protocol", "SASL_SSL", "ssl.truststore.type", "PEM", "ssl.truststore.certificates", login.ca,
          "sasl.mechanism", "SCRAM-SHA-256", "sasl.jaas.config", jaas.formatted(login.user, login.password)));
    }
    admin = Admin.create(connection);
  }

  public static void main(String[] args) {
    var responses = System.out;
    // Log4j would write between the responses.
    System.setOut(System.err);
    System.setProperty("org.slf4j.simpleLogger.defaultLogLevel", "error");
    try {
      var client = new KafkaClient(args[0], args.length > 1 ? JSON.readValue(new File(args[1]), Login.class) : null);
      for (var lines = new Scanner(System.in); lines.hasNextLine(); )
        responses.println(JSON.writeValueAsString(client.execute(JSON.readValue(lines.nextLine(), ClientRequest.class))));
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
      case "production" -> production(request);
      default -> throw new IllegalArgumentException(request.verb);
    };
  }

  Map<String, Object> configWith(Map<String, Object> own) {
    var config = new HashMap<>(connection);
    config.putAll(own);
    return config;
  }

  Producer<byte[], byte[]> producerOf(ClientRequest request) {
    var config = configWith(Map.of(
        "acks", "all", "batch.size", request.batchBytes, "linger.ms", request.lingerMs, "send.buffer.bytes", -1,
        "max.in.flight.requests.per.connection", request.requestsInFlight, "compression.type", request.verb.equals("production") ? "lz4" : "none"));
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
      producer.send(new ProducerRecord<>(request.topic, partition, null, new byte[] {'0'}), SETTLED);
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
    var config = configWith(Map.of("max.poll.records", 5_000, "receive.buffer.bytes", -1, "fetch.max.wait.ms", fetchWaitMs));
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

  /** As production-load.ts. */
  Map<String, Number> production(ClientRequest request) throws Exception {
    if (!groupsByTopic.containsKey(request.topic)) {
      // The producer of `create` does not compress.
      producers.put(request.topic, producerOf(request)).close();
      groupsByTopic.put(request.topic, startGroups(request.topic));
    }
    var groups = groupsByTopic.get(request.topic);
    var producer = producers.get(request.topic);
    groups.micros.reset();
    long gapNs = 1_000_000_000L / request.rate;
    long startNs = System.nanoTime();
    long sent = 0;
    do {
      for (long due = Math.min(request.records, (System.nanoTime() - startNs) / gapNs + 1); sent < due; sent++) {
        var order = randomOrder((startNs + sent * gapNs) / 1e6);
        producer.send(new ProducerRecord<>(request.topic, order.customer.getBytes(), JSON.writeValueAsBytes(order)), SETTLED);
      }
      LockSupport.parkNanos(TIMER_TICK_NS);
    } while (sent < request.records && hasTime(request, startNs));
    awaitRead(groups, sent);
    return withPercentiles(response(sent, startNs), groups.micros);
  }

  Groups startGroups(String topic) throws Exception {
    var groups = new Groups(new ArrayList<>(), new ConcurrentHistogram(3));
    for (int i = 0; i < GROUPS; i++) {
      var unread = new AtomicLong();
      groups.unread.add(unread);
      var config = configWith(Map.of("group.id", topic + "-" + i, "auto.offset.reset", "earliest", "receive.buffer.bytes", -1));
      new Thread(() -> {
        try (var member = new KafkaConsumer<>(config, new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
          member.subscribe(List.of(topic));
          while (true)
            for (var record : member.poll(Duration.ofSeconds(1))) {
              if (record.offset() > 0) {
                double dueMs = JSON.readValue(record.value(), Order.class).dueMs;
                groups.micros.recordValue((long) (System.nanoTime() / 1e3 - dueMs * 1e3));
              }
              unread.decrementAndGet();
            }
        } catch (Exception error) {
          fail(error);
        }
      }).start();
    }
    awaitRead(groups, PARTITIONS);
    return groups;
  }

  static void awaitRead(Groups groups, long newRecords) throws Exception {
    for (var unread : groups.unread) {
      for (unread.addAndGet(newRecords); unread.get() > 0; ) Thread.sleep(5);
      if (unread.get() < 0) throw new IllegalStateException("a group has read a record twice");
    }
  }

  static Order randomOrder(double dueMs) {
    var items = new ArrayList<Item>();
    for (int i = 0; i < ITEMS; i++) items.add(new Item("S" + digits(7), "Article " + digits(4) + " of the catalogue", digits(1), digits(5)));
    return new Order(dueMs, "customer-" + digits(6), items);
  }

  static int digits(int count) {
    return (int) ((1 + 9 * Math.random()) * Math.pow(10, count - 1));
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
