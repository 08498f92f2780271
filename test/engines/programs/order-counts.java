// A Kafka Streams application: counts the distinct orders of each customer, and joins the count to the customer's name.
// It needs a repartition topic and the changelogs of a key-value store and of a window store.
// Arguments: bootstrap servers, state directory.
import java.time.Duration;
import java.util.BitSet;
import java.util.Properties;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.KeyValue;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.kstream.KGroupedStream;
import org.apache.kafka.streams.kstream.KTable;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.kstream.TimeWindows;

class Main {
  public static void main(String[] args) {
    StreamsBuilder builder = new StreamsBuilder();
    KTable<String, String> names = builder.table("customers");
    // An order is keyed by its number, and its value is the customer.
    KGroupedStream<String, String> orders = builder.<String, String>stream("orders")
        .map((number, customer) -> KeyValue.pair(customer, number))
        .groupByKey();
    orders.aggregate(() -> new byte[0], Main::add, Materialized.with(Serdes.String(), Serdes.ByteArray()))
        .join(names, (numbers, name) -> name + " " + count(numbers))
        .toStream()
        .to("counts");
    orders.windowedBy(TimeWindows.ofSizeAndGrace(Duration.ofHours(1), Duration.ofDays(1)))
        .aggregate(() -> new byte[0], Main::add, Materialized.with(Serdes.String(), Serdes.ByteArray()))
        .toStream((window, numbers) -> window.key() + "@" + window.window().start())
        .mapValues(Main::count)
        .to("hourly-counts");

    Properties config = new Properties();
    config.put("application.id", "order-counts");
    config.put("bootstrap.servers", args[0]);
    config.put("state.dir", args[1]);
    config.put("default.key.serde", Serdes.StringSerde.class);
    config.put("default.value.serde", Serdes.StringSerde.class);
    config.put("commit.interval.ms", 200);
    // Streams does not leave its group on close. A static member takes over at once, without waiting for the session timeout.
    config.put("group.instance.id", "only");
    KafkaStreams streams = new KafkaStreams(builder.build(), config);
    streams.setStateListener((state, before) -> {
      if (state == KafkaStreams.State.ERROR) Runtime.getRuntime().halt(1);
    });
    Runtime.getRuntime().addShutdownHook(new Thread(streams::close));
    streams.start();
  }

  /** A set of order numbers, so that an order that is processed twice still counts once. */
  static byte[] add(String customer, String number, byte[] numbers) {
    BitSet set = BitSet.valueOf(numbers);
    set.set(Integer.parseInt(number));
    return set.toByteArray();
  }

  static String count(byte[] numbers) {
    return Integer.toString(BitSet.valueOf(numbers).cardinality());
  }
}
