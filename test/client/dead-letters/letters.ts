// Writes dead letters as a failed consumer does, and reads what a replay has written.
import { deadLetterHeaders } from '../../../src/client/groups/dead-letter-producer.ts'
import type { Client, ConsumerRecord, ProducerHeader, ProducerRecord } from '../../../src/index.ts'
import type { DeadLetterInfo } from '../../../src/model/queues/dead-letter-format.ts'

export const DLQ = 'dlq.orders.billing'
export const RETRY = 'retry.orders.billing'
export const BILLING = { topic: 'orders', group: 'billing' } as const

export interface LetterSpec extends Partial<Omit<ProducerRecord, 'topic'>> {
  readonly deadLetterTopic?: string
  readonly source?: Partial<Pick<DeadLetterInfo, 'topic' | 'partition' | 'offset' | 'group'>>
  readonly thrown?: unknown
}

export function letter(value: string | Uint8Array | null, spec: LetterSpec = {}): ProducerRecord {
  const { deadLetterTopic = DLQ, source, thrown = new TypeError('boom'), headers = [], ...record } = spec
  const { group, ...place } = { ...BILLING, partition: 0, offset: 7, ...source }
  const failed = { ...place, leaderEpoch: 0, timestampMs: 1_000, key: null, value: null, headers: [] }
  const added: readonly ProducerHeader[] = deadLetterHeaders(failed, { group, attempts: 3, thrown })
  return { topic: deadLetterTopic, value, headers: [...headers, ...added], ...record }
}

export async function sendAll(client: Client, records: readonly ProducerRecord[]): Promise<void> {
  const producer = client.producer()
  await Promise.all(records.map((record) => producer.send(record)))
  await producer.close()
}

export async function recordsOf(
  client: Client,
  topic: string,
  partition = 0,
): Promise<readonly ConsumerRecord[]> {
  return (await client.read({ topic, partition, limit: 100_000, maxBytes: 8 * 1024 * 1024 })).records
}

export const valuesOf = (records: readonly ConsumerRecord[]): readonly string[] =>
  records.map(({ value }) => new TextDecoder().decode(value ?? undefined))
