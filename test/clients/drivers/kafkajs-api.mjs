// kafkajs and confluent-kafka-javascript have the same calls, and differ in their options.
import { partitions, print, sendsOf, topic } from './commands.mjs'

export async function connected(client, use) {
  await client.connect()
  await use(client)
  await client.disconnect()
}

export function* messagesOf(file) {
  for (const records of sendsOf(file)) {
    yield records.map((record) => {
      const headers = {}
      // Confluent's client takes an empty Buffer in a header for null.
      for (const [name, value] of record.headers) headers[name] = [...(headers[name] ?? []), value.toString()]
      return { ...record, headers }
    })
  }
}

export function printBatch(member, { partition, messages }) {
  for (const message of messages) {
    const headers = Object.entries(message.headers ?? {}).flatMap(([name, values]) =>
      [values].flat().map((value) => [name, value]),
    )
    print(member, { ...message, partition, headers })
  }
}

/** `group` has the fields with which the client's `sendOffsets` names a group. */
export function transact(producer, group, outcomes) {
  return connected(producer, async () => {
    for (const [i, outcome] of outcomes.entries()) {
      const value = `${i + 1}`
      const transaction = await producer.transaction()
      await transaction.send({ topic, messages: partitions.map((partition) => ({ partition, value })) })
      await transaction.sendOffsets({
        ...group,
        topics: [{ topic, partitions: [{ partition: 0, offset: value }] }],
      })
      await transaction[outcome]()
    }
  })
}

export function commonCommands(kafka, members) {
  const topics = [{ topic, numPartitions: partitions.length, replicationFactor: 3 }]
  return {
    create: () => connected(kafka.admin(), (admin) => admin.createTopics({ topics, timeout: 60_000 })),
    leave: () => Promise.all(members.splice(0).map((consumer) => consumer.disconnect())),
    delete: (...groups) =>
      connected(kafka.admin(), async (admin) => {
        await admin.deleteGroups(groups, { timeout: 60_000 })
        await admin.deleteTopics({ topics: [topic], timeout: 60_000 })
      }),
  }
}
