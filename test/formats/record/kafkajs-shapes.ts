// Records in the shapes that kafkajs takes and returns.
import type { RecordInput } from '../../../src/formats/record/batch-builder.ts'
import { cpu } from './batches.ts'
import type { KafkajsBatch, KafkajsDecoded } from './kafkajs.ts'

export const PRODUCER = { cpu, maxBytes: 2 ** 26, origin: 'producer' } as const

const bufferOf = (bytes: Uint8Array | null): Buffer | null => (bytes === null ? null : Buffer.from(bytes))
const hexOf = (bytes: Uint8Array | null | undefined): string | null =>
  bytes === null || bytes === undefined ? null : Buffer.from(bytes).toString('hex')

/** The records as kafkajs shows them: numbers as text, headers as an object with lists for repeated names. */
export function shownByKafkajs(records: readonly RecordInput[], baseOffset: number): unknown {
  return records.map(({ key, value, headers = [], timestampMs }, i) => {
    const byName = new Map<string, (string | null)[]>()
    for (const header of headers) {
      byName.set(header.key, [...(byName.get(header.key) ?? []), hexOf(header.value)])
    }
    return {
      offset: String(baseOffset + i),
      timestamp: String(timestampMs),
      key: hexOf(key),
      value: hexOf(value),
      headers: Object.fromEntries(byName),
    }
  })
}

/** Records with their bytes as hexadecimal text: comparing megabytes as arrays takes many seconds. */
export function shown(records: readonly RecordInput[]): unknown {
  return records.map(({ key, value, headers = [], timestampMs }) => ({
    timestampMs,
    key: hexOf(key),
    value: hexOf(value),
    headers: headers.map((header) => [header.key, hexOf(header.value)]),
  }))
}

export function shownFromKafkajs({ records }: KafkajsDecoded): unknown {
  return records.map(({ offset, timestamp, key, value, headers }) => ({
    offset,
    timestamp,
    key: hexOf(key),
    value: hexOf(value),
    headers: Object.fromEntries(
      Object.entries(headers).map(([name, values]) => [
        name,
        Array.isArray(values) ? (values as (Buffer | null)[]).map(hexOf) : [hexOf(values as Buffer | null)],
      ]),
    ),
  }))
}

/** The same batch as a call of kafkajs. */
export function kafkajsBatchOf(
  records: readonly RecordInput[],
  rest: Partial<KafkajsBatch> = {},
): KafkajsBatch {
  const baseTimestampMs = records[0]!.timestampMs
  return {
    partitionLeaderEpoch: -1,
    producerEpoch: -1,
    firstSequence: -1,
    firstTimestamp: baseTimestampMs,
    maxTimestamp: Math.max(...records.map((one) => one.timestampMs)),
    lastOffsetDelta: records.length - 1,
    records: records.map(({ key, value, headers = [], timestampMs }, offsetDelta) => ({
      key: bufferOf(key),
      value: bufferOf(value),
      headers: Object.fromEntries(headers.map((header) => [header.key, bufferOf(header.value)])),
      timestampDelta: timestampMs - baseTimestampMs,
      offsetDelta,
    })),
    ...rest,
  }
}
