// Runs Kafka's own tools again and again in one JVM, so that they measure the brokers and not the compiler. The requests are those
// of kafka/java-tools.ts.
import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.*;
import java.util.*;
import java.util.concurrent.FutureTask;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.serialization.ByteArraySerializer;

class KafkaTools {
  record ClientRequest(String verb, String bootstrap, List<String> args) {}

  static volatile boolean isStopping;
  static FutureTask<Long> longestGapMs;
  static final Map<String, Producer<byte[], byte[]>> transactionalProducers = new HashMap<>();

  public static void main(String[] none) {
    var responses = System.out;
    System.setOut(System.err);
    System.setProperty("org.slf4j.simpleLogger.defaultLogLevel", "error");
    try {
      var json = new ObjectMapper();
      for (var lines = new Scanner(System.in); lines.hasNextLine(); )
        responses.println(json.writeValueAsString(execute(json.readValue(lines.nextLine(), ClientRequest.class))));
    } catch (Exception error) {
      error.printStackTrace();
    }
    Runtime.getRuntime().halt(1);
  }

  static String execute(ClientRequest request) throws Exception {
    return switch (request.verb) {
      case "controller" -> controllerOf(request);
      case "start-probe" -> startProbe(request);
      case "stop-probe" -> {
        isStopping = true;
        yield longestGapMs.get().toString();
      }
      case "transactions" -> transactionsPerSecond(request);
      default -> outputOfTool(request);
    };
  }

  static String outputOfTool(ClientRequest request) throws Exception {
    var args = new ArrayList<>(List.of("--bootstrap-server", request.bootstrap));
    args.addAll(request.args);
    var output = new ByteArrayOutputStream();
    System.setOut(new PrintStream(output, true));
    var main = Class.forName("org.apache.kafka.tools." + request.verb).getMethod("main", String[].class);
    main.invoke(null, (Object) args.toArray(String[]::new));
    return output.toString();
  }

  static String controllerOf(ClientRequest request) throws Exception {
    try (var admin = Admin.create(Map.of("bootstrap.servers", request.bootstrap))) {
      return String.valueOf(admin.describeMetadataQuorum().quorumInfo().get().leaderId());
    }
  }

  /** As `transactionsPerSecond` of kafka/transaction-loads.ts. The arguments are the topic and the duration in milliseconds. */
  static String transactionsPerSecond(ClientRequest request) {
    var topic = request.args.get(0);
    var producer = transactionalProducers.computeIfAbsent(topic, id -> {
      Map<String, Object> config = Map.of("bootstrap.servers", request.bootstrap, "transactional.id", id, "retry.backoff.ms", 2);
      var created = new KafkaProducer<>(config, new ByteArraySerializer(), new ByteArraySerializer());
      created.initTransactions();
      return created;
    });
    long startNs = System.nanoTime();
    long durationNs = Long.parseLong(request.args.get(1)) * 1_000_000;
    int count = 0;
    for (; System.nanoTime() - startNs < durationNs; count++) {
      producer.beginTransaction();
      for (int i = 0; i < 10; i++) producer.send(new ProducerRecord<>(topic, i % 3, null, new byte[100]));
      producer.commitTransaction();
    }
    return String.valueOf(count * 1e9 / (System.nanoTime() - startNs));
  }

  /** As `startProbe` of kafka/failover.ts. */
  static String startProbe(ClientRequest request) throws Exception {
    var topic = request.args.get(0);
    Map<String, Object> config = Map.of("bootstrap.servers", request.bootstrap);
    var producer = new KafkaProducer<>(config, new ByteArraySerializer(), new ByteArraySerializer());
    writeEverywhere(producer, topic);
    isStopping = false;
    longestGapMs = new FutureTask<>(() -> {
      try (producer) {
        long longestNs = 0;
        for (boolean isLast = false; !isLast; ) {
          isLast = isStopping;
          long startNs = System.nanoTime();
          writeEverywhere(producer, topic);
          longestNs = Math.max(longestNs, System.nanoTime() - startNs);
        }
        return longestNs / 1_000_000;
      }
    });
    new Thread(longestGapMs).start();
    return "";
  }

  static void writeEverywhere(Producer<byte[], byte[]> producer, String topic) throws Exception {
    var records = producer.partitionsFor(topic).stream().map(one -> new ProducerRecord<byte[], byte[]>(topic, one.partition(), null, new byte[100]));
    for (var sent : records.map(producer::send).toList()) sent.get();
  }
}
