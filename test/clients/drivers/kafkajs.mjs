import { readFileSync } from 'node:fs'
import zlib from 'node:zlib'
import { brokers, load, partitions, serve, topic } from './commands.mjs'
import { commonCommands, connected, messagesOf, printBatch, transact } from './kafkajs-api.mjs'

const { CompressionCodecs, Kafka, logLevel, Partitioners } = load('kafkajs')
const wasm = load('@platformatic/wasm-utils')

const CODECS = ['none', 'gzip', 'snappy', 'lz4', 'zstd']
// kafkajs has only gzip, and takes the others as plug-ins.
for (const [name, compress, expand] of [
  ['snappy', wasm.snappyCompress, wasm.snappyDecompress],
  ['lz4', wasm.lz4Compress, wasm.lz4Decompress],
  ['zstd', zlib.zstdCompressSync, zlib.zstdDecompressSync],
]) {
  CompressionCodecs[CODECS.indexOf(name)] = () => ({
    compress: async ({ buffer }) => Buffer.from(compress(buffer)),
    decompress: async (buffer) => Buffer.from(expand(buffer)),
  })
}

const retry = { retries: 30, maxRetryTime: 1_000 }
const common = { brokers, logLevel: logLevel.WARN, connectionTimeout: 30_000, retry }
let kafka = new Kafka(common)
const members = []

await serve({
  ...commonCommands(kafka, members),
  login(mechanism, username, password, ca) {
    const sasl = { mechanism, username, password, oauthBearerProvider: async () => ({ value: password }) }
    kafka = new Kafka({ ...common, ssl: { ca: readFileSync(ca) }, sasl })
  },
  produce: (codec, file) =>
    connected(
      kafka.producer({ idempotent: true, createPartitioner: Partitioners.DefaultPartitioner }),
      async (producer) => {
        for (const messages of messagesOf(file))
          await producer.send({ topic, messages, compression: CODECS.indexOf(codec) })
      },
    ),
  transact: (consumerGroupId, ...outcomes) =>
    transact(
      kafka.producer({
        transactionalId: 'writer',
        idempotent: true,
        createPartitioner: Partitioners.DefaultPartitioner,
      }),
      { consumerGroupId },
      outcomes,
    ),
  async join(groupId, _protocol, member, fetchBytes) {
    // When the coordinator dies, kafkajs comes back as a new member and waits for the session of the old one.
    const consumer = kafka.consumer({
      groupId,
      sessionTimeout: 10_000,
      heartbeatInterval: 500,
      maxWaitTimeInMs: 500,
      ...(fetchBytes && { maxBytesPerPartition: Number(fetchBytes) }),
    })
    members.push(consumer)
    await consumer.connect()
    await consumer.subscribe({ topic, fromBeginning: true })
    await consumer.run({
      // Otherwise kafkajs commits an offset after markers only with the next record of some partition.
      ...(fetchBytes && { autoCommitThreshold: 1 }),
      eachBatch: async ({ batch }) => printBatch(member, batch),
    })
  },
  reset: (groupId, offset) =>
    connected(kafka.admin(), (admin) =>
      admin.setOffsets({
        groupId,
        topic,
        partitions: partitions.map((partition) => ({ partition, offset })),
      }),
    ),
})
