import { readFileSync } from 'node:fs'
import { brokers, load, partitions, print, sendsOf, serve, topic } from './commands.mjs'

const { Admin, Base, Consumer, Producer } = load('platformatic-2')
const common = {
  clientId: 'platformatic',
  bootstrapBrokers: brokers,
  timeout: 30_000,
  retries: 30,
  retryDelay: 250,
}
const members = new Set()

async function using(client, use) {
  await use(client)
  await client.close()
}

/** A consumer whose `close` fails is open again and may rejoin later. The `close` of its base class ends its connections for good. */
async function abandon(consumer) {
  await consumer.close(true).catch(console.error)
  await Base.prototype.close.call(consumer)
}

/**
 * The client repeats a fetch at a dead broker if its partitions went to different leaders, and keeps a coordinator that the
 * metadata lacks. Only a new consumer gets over both.
 */
function join(groupId, groupProtocol, member, fetchBytes) {
  const classic = groupProtocol === 'classic' && { heartbeatInterval: 500, sessionTimeout: 10_000 }
  const limits = fetchBytes && { maxBytesPerPartition: Number(fetchBytes) }
  const consumer = new Consumer({
    ...common,
    ...classic,
    ...limits,
    groupId,
    groupProtocol,
    maxWaitTime: 500,
  })
  members.add(consumer)
  const replace = (error) => {
    if (!members.delete(consumer)) return
    console.error(`member ${member} starts again: ${error.message} ${error.errors?.at(-1)?.message}`)
    abandon(consumer).catch(console.error)
    join(groupId, groupProtocol, member, fetchBytes)
  }
  consumer.on('error', replace).on('consumer:heartbeat:error', ({ error }) => replace(error))
  consumer
    .consume({ topics: [topic], mode: 'committed', fallbackMode: 'earliest' })
    .then((stream) => stream.on('data', (message) => print(member, message)).on('error', replace), replace)
}

/** `addOffset` takes a consumed message, so this builds one of a consumer outside the group. */
async function transact(groupId, ...outcomes) {
  const consumer = new Consumer({ ...common, groupId })
  const metadata = {
    consumer: {
      groupId,
      generationId: -1,
      memberId: '',
      coordinatorId: await consumer.findGroupCoordinator(),
    },
  }
  await using(new Producer({ ...common, idempotent: true, transactionalId: 'writer' }), async (producer) => {
    for (const [i, outcome] of outcomes.entries()) {
      const transaction = await producer.beginTransaction()
      await transaction.send({
        messages: partitions.map((partition) => ({ topic, partition, value: Buffer.from(`${i + 1}`) })),
      })
      await transaction.addConsumer(consumer)
      await transaction.addOffset({ topic, partition: 0, offset: BigInt(i), metadata })
      await transaction[outcome]()
    }
  })
  await consumer.close()
}

await serve({
  login(mechanism, username, password, ca) {
    common.tls = { ca: readFileSync(ca) }
    common.sasl =
      mechanism === 'OAUTHBEARER' ? { mechanism, token: password } : { mechanism, username, password }
  },
  create: () =>
    using(new Admin(common), (admin) =>
      admin.createTopics({ topics: [topic], partitions: partitions.length, replicas: 3 }),
    ),
  produce: (compression, file) =>
    using(new Producer({ ...common, compression, idempotent: true }), async (producer) => {
      for (const records of sendsOf(file)) {
        const messages = records.map(({ timestamp, key, value, headers }) => ({
          topic,
          key,
          value,
          timestamp: BigInt(timestamp),
          headers: new Map(headers.map(([name, bytes]) => [Buffer.from(name), bytes])),
        }))
        await producer.send({ messages })
      }
    }),
  transact,
  join,
  leave() {
    const leaving = [...members]
    members.clear()
    return Promise.all(leaving.map((consumer) => consumer.close(true)))
  },
  reset(groupId, offset) {
    const partitionOffsets = partitions.map((partition) => ({ partition, offset: BigInt(offset) }))
    return using(new Admin(common), (admin) =>
      admin.alterConsumerGroupOffsets({ groupId, topics: [{ name: topic, partitionOffsets }] }),
    )
  },
  delete: (...groups) =>
    using(new Admin(common), async (admin) => {
      await admin.deleteGroups({ groups })
      await admin.deleteTopics({ topics: [topic] })
    }),
})
