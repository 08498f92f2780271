import { brokers, load, partitions, serve, topic } from './commands.mjs'
import { commonCommands, connected, messagesOf, printBatch, transact } from './kafkajs-api.mjs'

const { Kafka } = load('@confluentinc/kafka-javascript').KafkaJS
let kafka = new Kafka({ 'bootstrap.servers': brokers.join(',') })
const members = []

await serve({
  ...commonCommands(kafka, members),
  login(mechanism, user, secret, ca) {
    const token = async () => ({ tokenValue: secret, principal: user, lifetime: Date.now() + 600_000 })
    kafka = new Kafka({
      'bootstrap.servers': brokers.join(','),
      'security.protocol': 'sasl_ssl',
      'ssl.ca.location': ca,
      'sasl.mechanism': mechanism,
      ...(mechanism === 'OAUTHBEARER'
        ? { oauthbearer_token_refresh_cb: token }
        : { 'sasl.username': user, 'sasl.password': secret }),
    })
  },
  produce: (codec, file) =>
    connected(
      kafka.producer({ 'enable.idempotence': true, 'compression.codec': codec }),
      async (producer) => {
        await Promise.all([...messagesOf(file)].map((messages) => producer.send({ topic, messages })))
      },
    ),
  transact: (group, ...outcomes) =>
    connected(kafka.consumer({ 'group.id': group }), (consumer) =>
      transact(kafka.producer({ 'transactional.id': 'writer' }), { consumer }, outcomes),
    ),
  async join(group, protocol, member, fetchBytes) {
    const consumer = kafka.consumer({
      'group.id': group,
      'group.protocol': protocol,
      'auto.offset.reset': 'earliest',
      'auto.commit.interval.ms': 500,
      ...(protocol === 'classic' && { 'heartbeat.interval.ms': 500 }),
      ...(fetchBytes && { 'max.partition.fetch.bytes': Number(fetchBytes) }),
    })
    members.push(consumer)
    await consumer.connect()
    await consumer.subscribe({ topic })
    await consumer.run({ eachBatch: async ({ batch }) => printBatch(member, batch) })
  },
  // Its admin has no call for this, but a consumer that has not subscribed may commit.
  reset: (group, offset) =>
    connected(kafka.consumer({ 'group.id': group }), (consumer) =>
      consumer.commitOffsets(partitions.map((partition) => ({ topic, partition, offset }))),
    ),
})
