// node client.mjs <JSON of ClientOptions>: the program behind clients.ts. It sends until SIGTERM, reads the topic back, and prints a report.
import { readFileSync } from 'node:fs'
import { setTimeout as delay } from 'node:timers/promises'
import kafkajs from 'kafkajs'
import { createClient, json } from 'vltava/client'

const PARTITIONS = 6
const SEND_INTERVAL_MS = 50
const ROUNDS_MAX = 10_000
const READ_WAIT_MS = 60_000

const {
  protocol,
  bootstrap,
  topic,
  caFile,
  user,
  password,
  replicationFactor = 3,
  retries = 10,
} = JSON.parse(process.argv[2])
const ca = caFile === undefined ? undefined : readFileSync(caFile, 'utf8')

async function connectNative() {
  const client = createClient({
    bootstrap,
    ...(ca && { tls: { ca } }),
    ...(user && { auth: { user, password } }),
  })
  await client.admin.createTopic({ name: topic, partitions: PARTITIONS, replicationFactor })
  const producer = client.producer()
  return {
    brokers: (await client.admin.describeCluster()).brokers.map(({ url }) => url),
    send: (partition, value) => producer.send({ topic, partition, value: String(value) }),
    async read(onValue) {
      for await (const { value } of client.topic(topic, { value: json() }).records({ follow: false }))
        onValue(value)
    },
  }
}

async function connectKafka() {
  const kafka = new kafkajs.Kafka({
    brokers: bootstrap,
    logLevel: kafkajs.logLevel.NOTHING,
    // The defaults give up after about ten seconds, which a busy test machine can exceed.
    connectionTimeout: 10_000,
    retry: { retries, maxRetryTime: 3_000 },
    ...(ca && { ssl: { ca } }),
    ...(user && { sasl: { mechanism: 'scram-sha-256', username: user, password } }),
  })
  const [admin, producer] = [
    kafka.admin(),
    kafka.producer({ createPartitioner: kafkajs.Partitioners.DefaultPartitioner }),
  ]
  await admin.connect()
  await admin.createTopics({ topics: [{ topic, numPartitions: PARTITIONS, replicationFactor }] })
  await producer.connect()
  return {
    brokers: (await admin.describeCluster()).brokers.map(({ host, port }) => `${host}:${port}`),
    send: (partition, value) => producer.send({ topic, messages: [{ partition, value: String(value) }] }),
    async read(onValue, complete) {
      const consumer = kafka.consumer({ groupId: topic })
      await consumer.subscribe({ topic, fromBeginning: true })
      await consumer.run({ eachMessage: async ({ message }) => onValue(Number(message.value)) })
      await Promise.race([complete, delay(READ_WAIT_MS)])
    },
  }
}

let isStopping = false
process.on('SIGTERM', () => (isStopping = true))
const client = await (protocol === 'native' ? connectNative() : connectKafka())
const unread = new Set()
const failures = []
for (let round = 0; round < ROUNDS_MAX && !isStopping; round++) {
  const sends = Array.from({ length: PARTITIONS }, (_, partition) => {
    const value = round * PARTITIONS + partition
    return client.send(partition, value).then(
      () => unread.add(value),
      (error) => failures.push(String(error)),
    )
  })
  await Promise.all(sends)
  console.log(`round ${round} sent`)
  await delay(SEND_INTERVAL_MS)
}

const acknowledged = unread.size
let onComplete
const complete = new Promise((resolve) => (onComplete = resolve))
await client.read((value) => {
  unread.delete(value)
  if (unread.size === 0) onComplete()
}, complete)
const report = { brokers: client.brokers.sort(), acknowledged, failures, lost: [...unread] }
process.stdout.write(`${JSON.stringify(report)}\n`, () => process.exit(0))
