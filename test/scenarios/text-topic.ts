// Steps with a topic of texts, for scenarios on a cluster inside of this process.
import type { Client } from '../../src/client/client.ts'

export const TOPIC = 't'

/** For tests that read or damage segment files: every append is then in its file, and no replay restores it. */
export const WITHOUT_JOURNAL = { 'log.journal.bytes': 0 } as const

/** Sends all at once, and resolves when all are acknowledged. */
export async function send(client: Client, texts: readonly string[]): Promise<void> {
  const producer = client.producer()
  await Promise.all(texts.map((value) => producer.send({ topic: TOPIC, value })))
  await producer.close()
}

/** The texts of partition 0 from the beginning to what is committed when this is called. */
export async function readAll(client: Client): Promise<string[]> {
  const consumer = client.consumer({ topic: TOPIC, from: 'beginning' })
  const end = (await consumer.endOffsets()).get(0)!
  const values: string[] = []
  for await (const record of consumer) {
    values.push(new TextDecoder().decode(record.value!))
    if (record.offset + 1 === end) break
  }
  await consumer.close()
  return values
}
