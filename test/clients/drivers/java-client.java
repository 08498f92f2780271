// Kafka's own client behind the commands of ../line-driver.ts.
import java.nio.file.*;
import java.time.Duration;
import java.util.*;
import java.util.concurrent.Future;
import java.util.concurrent.locks.LockSupport;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.*;

class JavaClient {
  static final long RENEW_MS = 5_000;
  static final List<Thread> members = new ArrayList<>();
  static volatile boolean leaving;
  static final Properties common = new Properties();
  static Admin admin;
  static String topic;
  static int partitions;

  public static void main(String[] args) throws Exception {
    common.put("bootstrap.servers", args[0]);
    topic = args[1];
    partitions = Integer.parseInt(args[2]);
    Thread.setDefaultUncaughtExceptionHandler((thread, error) -> {
      error.printStackTrace();
      System.exit(1);
    });
    for (var lines = new Scanner(System.in); lines.hasNextLine(); System.out.println("done")) {
      run(lines.nextLine().split(" "));
    }
    System.exit(0);
  }

  static Admin admin() {
    if (admin == null) admin = Admin.create(common);
    return admin;
  }

  static Properties with(Map<String, Object> more) {
    var settings = (Properties) common.clone();
    settings.putAll(more);
    return settings;
  }

  static void run(String[] words) throws Exception {
    switch (words[0]) {
      case "settings" -> {
        common.load(new java.io.StringReader(Files.readString(Path.of(words[1]))));
        var tokenFile = common.getProperty("sasl.oauthbearer.token.endpoint.url", "");
        System.setProperty("org.apache.kafka.sasl.oauthbearer.allowed.urls", tokenFile);
      }
      case "create" -> admin().createTopics(List.of(new NewTopic(topic, partitions, (short) 3))).all().get();
      case "produce" -> produce(words[1], Path.of(words[2]));
      case "transact" -> transact(words[1], List.of(words).subList(2, words.length));
      case "join" -> start(() -> consume(words[1], words[2], words[3], words.length > 4 ? words[4] : null));
      case "share" -> start(() -> share(words[1], words[2], words[3]));
      case "schedule" -> schedule(words[1], words[2], words[3]);
      case "leave" -> {
        leaving = true;
        while (!members.isEmpty()) members.remove(0).join();
        leaving = false;
      }
      case "reset" -> {
        var positions = new HashMap<TopicPartition, OffsetAndMetadata>();
        for (int partition = 0; partition < partitions; partition++) {
          positions.put(new TopicPartition(topic, partition), new OffsetAndMetadata(Long.parseLong(words[2])));
        }
        admin().alterConsumerGroupOffsets(words[1], positions).all().get();
      }
      case "delete" -> {
        admin().deleteConsumerGroups(List.of(words).subList(1, words.length)).all().get();
        admin().deleteTopics(List.of(topic)).all().get();
      }
      default -> throw new IllegalArgumentException(words[0]);
    }
  }

  static void start(Runnable work) {
    var member = new Thread(work);
    members.add(member);
    member.start();
  }

  static void produce(String codec, Path file) throws Exception {
    var settings = with(Map.of("compression.type", codec));
    try (var producer = new KafkaProducer<>(settings, new ByteArraySerializer(), new ByteArraySerializer())) {
      var sent = new ArrayList<Future<RecordMetadata>>();
      for (var line : Files.readAllLines(file)) {
        var fields = line.split(" ", -1);
        var record = new ProducerRecord<>(topic, null, Long.valueOf(fields[0]), bytesOf(fields[1]), bytesOf(fields[2]));
        for (int i = 3; i < fields.length; i++) {
          var pair = fields[i].split("=", -1);
          record.headers().add(pair[0], bytesOf(pair[1]));
        }
        sent.add(producer.send(record));
      }
      for (var future : sent) future.get();
    }
  }

  static void transact(String group, List<String> outcomes) {
    var settings = with(Map.of("transactional.id", "writer", "group.id", group));
    try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
        var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
      producer.initTransactions();
      for (int number = 1; number <= outcomes.size(); number++) {
        producer.beginTransaction();
        for (int partition = 0; partition < partitions; partition++) {
          producer.send(new ProducerRecord<>(topic, partition, null, Integer.toString(number)));
        }
        producer.flush();
        var offsets = Map.of(new TopicPartition(topic, 0), new OffsetAndMetadata(number));
        producer.sendOffsetsToTransaction(offsets, consumer.groupMetadata());
        if (outcomes.get(number - 1).equals("commit")) producer.commitTransaction();
        else producer.abortTransaction();
      }
    }
  }

  static void consume(String group, String protocol, String member, String fetchBytes) {
    var settings = with(Map.of(
        "group.id", group,
        "group.protocol", protocol,
        "auto.offset.reset", "earliest",
        "auto.commit.interval.ms", 500));
    if (protocol.equals("classic")) settings.put("heartbeat.interval.ms", 500);
    if (fetchBytes != null) settings.putAll(Map.of("isolation.level", "read_committed", "max.partition.fetch.bytes", fetchBytes));
    try (var consumer = new KafkaConsumer<>(settings, new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
      consumer.subscribe(List.of(topic));
      while (!leaving) {
        var text = new StringBuilder();
        for (var record : consumer.poll(Duration.ofMillis(200))) {
          text.append(member + " " + record.partition() + " " + record.offset() + " " + record.timestamp());
          text.append(" " + hexOf(record.key()) + " " + hexOf(record.value()));
          for (var header : record.headers()) text.append(" " + header.key() + "=" + hexOf(header.value()));
          text.append('\n');
        }
        System.out.print(text);
      }
    }
  }

  static void share(String name, String mode, String member) {
    var settings = with(Map.of("group.id", name));
    var isExplicit = mode.equals("explicit");
    if (isExplicit) settings.put("share.acknowledgement.mode", mode);
    if (mode.equals("record_limit")) settings.putAll(Map.of("share.acquire.mode", mode, "max.poll.records", 3));
    // A poll returns a renewed record again, with the same delivery count.
    var firstSeenMs = new HashMap<String, Long>();
    try (var consumer = new KafkaShareConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
      consumer.subscribe(List.of(name));
      while (!leaving) {
        var records = consumer.poll(Duration.ofMillis(200));
        var text = new StringBuilder();
        for (var record : records) {
          long nowMs = System.currentTimeMillis();
          var count = record.deliveryCount().orElseThrow();
          var seenMs = isExplicit ? firstSeenMs.putIfAbsent(record.offset() + "/" + count, nowMs) : null;
          if (seenMs == null) text.append("delivery " + member + " " + count + " " + records.count() + " " + nowMs + " " + record.value() + "\n");
          if (!isExplicit) continue;
          var type = AcknowledgeType.valueOf(record.value().toUpperCase(Locale.ROOT));
          consumer.acknowledge(record, seenMs != null && nowMs - seenMs > RENEW_MS ? AcknowledgeType.ACCEPT : type);
          if (type == AcknowledgeType.RENEW) LockSupport.parkNanos(300_000_000);
        }
        System.out.print(text);
        // The other modes acknowledge with their next fetch.
        if (isExplicit) consumer.commitSync().values().forEach(error -> error.ifPresent(thrown -> { throw thrown; }));
      }
    }
  }

  static void schedule(String target, String dueMs, String value) throws Exception {
    try (var producer = new KafkaProducer<>(common, new StringSerializer(), new StringSerializer())) {
      var record = new ProducerRecord<>("__vltava_timers", "timer-1", value);
      record.headers().add("vltava-target-topic", target.getBytes()).add("vltava-deliver-at", dueMs.getBytes());
      producer.send(record).get();
    }
  }

  static byte[] bytesOf(String hex) {
    return hex.equals("-") ? null : HexFormat.of().parseHex(hex);
  }

  static String hexOf(byte[] bytes) {
    return bytes == null ? "-" : HexFormat.of().formatHex(bytes);
  }
}
