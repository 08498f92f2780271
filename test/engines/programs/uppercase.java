// A Flink job in a local cluster: copies the topic "words" to "uppercase", and commits offsets at each checkpoint.
// Arguments: bootstrap servers, delivery guarantee.
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.serialization.SimpleStringSchema;
import org.apache.flink.api.common.typeinfo.Types;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.connector.base.DeliveryGuarantee;
import org.apache.flink.connector.kafka.sink.KafkaRecordSerializationSchema;
import org.apache.flink.connector.kafka.sink.KafkaSink;
import org.apache.flink.connector.kafka.source.KafkaSource;
import org.apache.flink.connector.kafka.source.enumerator.initializer.OffsetsInitializer;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;

class Main {
  public static void main(String[] args) throws Exception {
    Configuration config = new Configuration();
    for (String key : new String[] {"rest.bind-address", "jobmanager.bind-host", "taskmanager.bind-host"}) {
      config.setString(key, "127.0.0.1");
    }
    StreamExecutionEnvironment flink = StreamExecutionEnvironment.createLocalEnvironment(2, config);
    flink.enableCheckpointing(500);
    KafkaSource<String> source = KafkaSource.<String>builder()
        .setBootstrapServers(args[0])
        .setTopics("words")
        .setGroupId("uppercase")
        .setStartingOffsets(OffsetsInitializer.earliest())
        .setValueOnlyDeserializer(new SimpleStringSchema())
        .build();
    KafkaSink<String> sink = KafkaSink.<String>builder()
        .setBootstrapServers(args[0])
        .setDeliveryGuarantee(DeliveryGuarantee.valueOf(args[1]))
        .setTransactionalIdPrefix("uppercase")
        .setRecordSerializer(KafkaRecordSerializationSchema.<String>builder()
            .setTopic("uppercase")
            .setValueSerializationSchema(new SimpleStringSchema())
            .build())
        .build();
    flink.fromSource(source, WatermarkStrategy.noWatermarks(), "words")
        .map(word -> word.toUpperCase(), Types.STRING)
        .sinkTo(sink);
    flink.execute();
  }
}
