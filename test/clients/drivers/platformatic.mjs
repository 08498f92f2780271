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
function join(groupId, groupProtocol, member) {
  const classic = groupProtocol === 'classic' && { heartbeatInterval: 500, sessionTimeout: 10_000 }
  const consumer = new Consumer({ ...common, ...classic, groupId, groupProtocol, maxWaitTime: 500 })
  members.add(consumer)
  const replace = (error) => {
    if (!members.delete(consumer)) return
    console.error(`member ${member} starts again: ${error.message} ${error.errors?.at(-1)?.message}`)
    abandon(consumer).catch(console.error)
    join(groupId, groupProtocol, member)
  }
  consumer.on('error', replace).on('consumer:heartbeat:error', ({ error }) => replace(error))
  consumer
    .consume({ topics: [topic], mode: 'committed', fallbackMode: 'earliest' })
    .then((stream) => stream.on('data', (message) => print(member, message)).on('error', replace), replace)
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
