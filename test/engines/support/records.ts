// Writes the input of an engine and reads its output, with Vltava's own client.
import type { Client } from '../../../src/client/client.ts'

export interface TextRecord {
  readonly key: string | null
  readonly value: string | null
  readonly timestampMs: number
}

export const range = (from: number, to: number): number[] =>
  Array.from({ length: to - from }, (_, index) => from + index)

export async function write(
  client: Client,
  topic: string,
  records: readonly Partial<TextRecord>[],
): Promise<void> {
  const producer = client.producer()
  await Promise.all(records.map((record) => producer.send({ topic, value: null, ...record })))
  await producer.close()
}

/** The committed records that a topic has now, partition by partition. */
export async function read(client: Client, topic: string): Promise<readonly TextRecord[]> {
  const offsets = [...(await client.admin.listOffsets({ topic }))]
  const text = (bytes: Uint8Array | null): string | null => bytes && Buffer.from(bytes).toString()
  const records: TextRecord[] = []
  for (const [partition, { logStartOffset }] of offsets) {
    const consumer = client.consumer({ topic, partitions: [partition], from: 'beginning' })
    try {
      const endOffset = (await consumer.endOffsets()).get(partition)!
      if (endOffset === logStartOffset) continue
      for await (const batch of consumer.batches()) {
        for (const { key, value, timestampMs } of batch.records)
          records.push({ key: text(key), value: text(value), timestampMs })
        if (batch.nextOffset >= endOffset) break
      }
    } finally {
      await consumer.close()
    }
  }
  return records
}

export async function latestValues(client: Client, topic: string): Promise<Record<string, string | null>> {
  return Object.fromEntries((await read(client, topic)).map(({ key, value }) => [String(key), value]))
}

export async function distinctValues(client: Client, topic: string): Promise<ReadonlySet<string | null>> {
  return new Set((await read(client, topic)).map(({ value }) => value))
}
