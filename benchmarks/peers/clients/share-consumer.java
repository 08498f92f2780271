// Drains a topic with Kafka's share consumer. The requests are those of queues/beside-kafka.ts, and the jobs those of queues/jobs.ts.
import com.fasterxml.jackson.databind.ObjectMapper;
import java.time.Duration;
import java.util.*;
import java.util.concurrent.atomic.AtomicReference;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.serialization.*;

class ShareConsumerClient {
  record ShareRequest(String verb, String bootstrap, String topic, int jobs, Map<String, String> config) {}

  static final String BEFORE_ID = "{\"id\":";
  static final Map<String, Admin> admins = new HashMap<>();
  static final Map<String, Integer> jobsByTopic = new HashMap<>();
  static final AtomicReference<Exception> failure = new AtomicReference<>();

  public static void main(String[] none) {
    var responses = System.out;
    System.setOut(System.err);
    System.setProperty("org.slf4j.simpleLogger.defaultLogLevel", "error");
    try {
      var json = new ObjectMapper();
      for (var lines = new Scanner(System.in); lines.hasNextLine(); ) {
        var response = execute(json.readValue(lines.nextLine(), ShareRequest.class));
        if (failure.get() != null) throw failure.get();
        responses.println(response);
      }
    } catch (Exception error) {
      error.printStackTrace();
    }
    Runtime.getRuntime().halt(1);
  }

  static double execute(ShareRequest request) throws Exception {
    var admin = admins.computeIfAbsent(request.bootstrap, servers -> Admin.create(Map.of("bootstrap.servers", servers)));
    if (request.verb.equals("drain")) return drain(admin, request);
    if (request.verb.equals("fill")) fill(admin, request);
    else configure(admin, new ConfigResource(ConfigResource.Type.TOPIC, "__share_group_state"), request.config);
    return 0;
  }

  static void configure(Admin admin, ConfigResource resource, Map<String, String> config) throws Exception {
    var changes = new ArrayList<AlterConfigOp>();
    config.forEach((name, value) -> changes.add(new AlterConfigOp(new ConfigEntry(name, value), AlterConfigOp.OpType.SET)));
    admin.incrementalAlterConfigs(Map.of(resource, changes)).all().get();
  }

  /** Adds the jobs that the topic lacks. */
  static void fill(Admin admin, ShareRequest request) throws Exception {
    var present = jobsByTopic.put(request.topic, request.jobs);
    if (present == null) admin.createTopics(List.of(new NewTopic(request.topic, 6, (short) 3))).all().get();
    // One request at a time: a leader that does not know the new topic yet would refuse the first batch, and take the second.
    Map<String, Object> config = Map.of("bootstrap.servers", request.bootstrap, "max.in.flight.requests.per.connection", 1);
    try (var producer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer())) {
      for (int id = present == null ? 0 : present; id < request.jobs; id++) {
        var job = BEFORE_ID + id + ",\"to\":\"ada@example.com\",\"template\":\"welcome\"}";
        producer.send(new ProducerRecord<>(request.topic, id % 6, null, job), (stored, error) -> failure.compareAndSet(null, error));
      }
    }
  }

  /** @return jobs per second, from the first record until the last acknowledgement is confirmed */
  static double drain(Admin admin, ShareRequest request) throws Exception {
    var group = UUID.randomUUID().toString();
    configure(admin, new ConfigResource(ConfigResource.Type.GROUP, group), Map.of("share.auto.offset.reset", "earliest"));
    // Every broker must know the config before the first fetch.
    Thread.sleep(500);
    var config = new HashMap<String, Object>(request.config);
    config.putAll(Map.of("bootstrap.servers", request.bootstrap, "group.id", group));
    try (var consumer = new KafkaShareConsumer<>(config, new StringDeserializer(), new StringDeserializer())) {
      consumer.setAcknowledgementCommitCallback((offsets, error) -> failure.compareAndSet(null, error));
      consumer.subscribe(List.of(request.topic));
      var seen = new BitSet(request.jobs);
      long startNs = 0;
      for (int count = 0; count < request.jobs && failure.get() == null; ) {
        for (var record : consumer.poll(Duration.ofMillis(100))) {
          if (count++ == 0) startNs = System.nanoTime();
          int id = Integer.parseInt(record.value(), BEFORE_ID.length(), record.value().indexOf(','), 10);
          if (id >= request.jobs || seen.get(id)) throw new IllegalStateException("job " + id + " came twice, or was never sent");
          seen.set(id);
        }
      }
      for (var error : consumer.commitSync().values()) if (error.isPresent()) throw error.get();
      return request.jobs * 1e9 / (System.nanoTime() - startNs);
    }
  }
}
