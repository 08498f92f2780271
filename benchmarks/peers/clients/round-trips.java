// The sessions of round-trips/kafka.ts. It prints a line for each finished call, and one for each record that a consumer gets.
import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.PrintStream;
import java.time.Duration;
import java.util.*;
import java.util.function.Function;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.serialization.*;

class Session {
  record Request(String call, String verb, String topic, String operation, Map<String, Object> config, int id) {}

  static final PrintStream RESPONSES = System.out;
  static final int PARTITIONS = 3;

  final String bootstrap;
  final String topic;
  final String operation;
  final Map<String, Object> producerConfig;
  final Producer<String, String> producer;
  final Thread reader = new Thread(this::read);
  volatile boolean isOpen = true;

  public static void main(String[] args) throws Exception {
    System.setOut(System.err);
    System.setProperty("org.slf4j.simpleLogger.defaultLogLevel", "error");
    Thread.setDefaultUncaughtExceptionHandler((thread, error) -> fail(error));
    var admin = Admin.create(Map.of("bootstrap.servers", args[0]));
    var json = new ObjectMapper();
    var sessions = new HashMap<String, Session>();
    for (var lines = new Scanner(System.in); lines.hasNextLine(); ) {
      var request = json.readValue(lines.nextLine(), Request.class);
      Runnable respond = () -> RESPONSES.println(request.call);
      if (request.verb.equals("write")) {
        sessions.get(request.topic).write(request.id, respond);
        continue;
      }
      if (request.verb.equals("open")) sessions.put(request.topic, new Session(args[0], admin, request));
      else sessions.remove(request.topic).close();
      respond.run();
    }
    System.exit(0);
  }

  static void fail(Throwable error) {
    System.err.println(error);
    Runtime.getRuntime().halt(1);
  }

  Session(String bootstrap, Admin admin, Request request) throws Exception {
    this.bootstrap = bootstrap;
    topic = request.topic;
    operation = request.operation;
    if (operation.equals("queue")) {
      // Brokers apply metadata in order, so one that knows the topic also knows this config.
      var earliest = new AlterConfigOp(new ConfigEntry("share.auto.offset.reset", "earliest"), AlterConfigOp.OpType.SET);
      admin.incrementalAlterConfigs(Map.of(new ConfigResource(ConfigResource.Type.GROUP, topic), List.of(earliest))).all().get();
    }
    admin.createTopics(List.of(new NewTopic(topic, PARTITIONS, (short) 3))).all().get();
    producerConfig = request.config;
    producerConfig.put("bootstrap.servers", bootstrap);
    // Closing waits for these records, which proves that all replicas work.
    try (var probe = newProducer()) {
      for (int partition = 0; partition < PARTITIONS; partition++) probe.send(new ProducerRecord<>(topic, partition, null, "-1"));
    }
    if (operation.equals("transaction")) producerConfig.put("transactional.id", topic);
    producer = newProducer();
    if (operation.equals("transaction")) producer.initTransactions();
    reader.start();
  }

  Producer<String, String> newProducer() {
    return new KafkaProducer<>(producerConfig, new StringSerializer(), new StringSerializer());
  }

  void write(int id, Runnable respond) throws Exception {
    var record = new ProducerRecord<>(topic, "k" + id, String.valueOf(id));
    switch (operation) {
      case "transaction" -> {
        producer.beginTransaction();
        producer.send(record);
        producer.commitTransaction();
        respond.run();
      }
      case "first-send" -> {
        var fresh = newProducer();
        fresh.send(record).get();
        respond.run();
        new Thread(fresh::close).start();
      }
      default -> producer.send(record, (metadata, error) -> {
        if (error != null) fail(error);
        respond.run();
      });
    }
  }

  void read() {
    var config = new HashMap<String, Object>(Map.of("bootstrap.servers", bootstrap, "group.id", topic));
    if (operation.equals("queue")) {
      try (var consumer = new KafkaShareConsumer<>(config, new StringDeserializer(), new StringDeserializer())) {
        consumer.subscribe(List.of(topic));
        pollWhileOpen(consumer::poll);
      }
    } else if (operation.equals("group")) {
      config.put("auto.offset.reset", "earliest");
      try (var consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer())) {
        consumer.subscribe(List.of(topic));
        pollWhileOpen(consumer::poll);
      }
    }
  }

  void pollWhileOpen(Function<Duration, ConsumerRecords<String, String>> poll) {
    while (isOpen) for (var record : poll.apply(Duration.ofMillis(100))) RESPONSES.println(topic + " " + record.value());
  }

  void close() throws Exception {
    isOpen = false;
    producer.close();
    reader.join();
  }
}
