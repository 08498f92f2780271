// Producers and read_committed consumers of Kafka's Java client, which live as long as this process.
// A request's body is a command, and the response is its output, or "error" and the exceptions' names.
// Arguments: bootstrap servers, HTTP port.
import com.sun.net.httpserver.HttpServer;
import java.net.InetSocketAddress;
import java.time.Duration;
import java.util.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.*;

class Main {
  static final Map<String, KafkaProducer<String, String>> producers = new HashMap<>();
  static final Map<String, KafkaConsumer<String, String>> consumers = new HashMap<>();
  static String bootstrap;

  public static void main(String[] args) throws Exception {
    bootstrap = args[0];
    HttpServer server = HttpServer.create(new InetSocketAddress("127.0.0.1", Integer.parseInt(args[1])), 0);
    server.createContext("/", exchange -> {
      StringBuilder output = new StringBuilder();
      try {
        run(new String(exchange.getRequestBody().readAllBytes()).split(" "), output);
      } catch (Exception thrown) {
        thrown.printStackTrace();
        output = new StringBuilder("error");
        for (Throwable one = thrown; one != null; one = one.getCause()) output.append(" " + one.getClass().getSimpleName());
      }
      exchange.sendResponseHeaders(200, 0);
      exchange.getResponseBody().write(output.toString().getBytes());
      exchange.close();
    });
    server.start();
  }

  /** The words are a verb, a client's name, and the verb's arguments. */
  static void run(String[] words, StringBuilder output) throws Exception {
    KafkaProducer<String, String> producer = producers.get(words[1]);
    KafkaConsumer<String, String> consumer = consumers.get(words[1]);
    switch (words[0]) {
      case "ping" -> {}
      case "producer" -> {
        if (producer != null) producer.close(Duration.ZERO);
        producers.put(words[1], new KafkaProducer<>(config(words), new StringSerializer(), new StringSerializer()));
      }
      case "init" -> producer.initTransactions();
      case "begin" -> producer.beginTransaction();
      case "commit" -> producer.commitTransaction();
      case "abort" -> producer.abortTransaction();
      case "send" -> {
        for (int partition = 0; partition < producer.partitionsFor(words[2]).size(); partition++) {
          ProducerRecord<String, String> record = new ProducerRecord<>(words[2], partition, words[1], words[3]);
          record.headers().add("partition", new byte[] {(byte) partition});
          producer.send(record).get();
        }
      }
      case "consumer" -> consumers.put(words[1], new KafkaConsumer<>(config(words), new StringDeserializer(), new StringDeserializer()));
      case "subscribe" -> consumer.subscribe(List.of(words[2]));
      case "assign" -> consumer.assign(
          consumer.partitionsFor(words[2]).stream().map(one -> new TopicPartition(one.topic(), one.partition())).toList());
      case "commit-offsets" -> consumer.commitSync();
      case "poll" -> {
        for (ConsumerRecord<String, String> record : consumer.poll(Duration.ofMillis(200)))
          output.append(String.format("%d %d %s %s %d %s %s%n", record.partition(), record.offset(), record.value(),
              record.key(), record.timestamp(), record.leaderEpoch(), List.of(record.headers().toArray())));
      }
      default -> throw new IllegalArgumentException(words[0]);
    }
  }

  static Properties config(String[] words) {
    Properties config = new Properties();
    config.put("bootstrap.servers", bootstrap);
    config.put("isolation.level", "read_committed");
    config.put("auto.offset.reset", "earliest");
    config.put("enable.auto.commit", "false");
    for (String setting : List.of(words).subList(2, words.length)) config.put(setting.split("=")[0], setting.split("=")[1]);
    return config;
  }
}
