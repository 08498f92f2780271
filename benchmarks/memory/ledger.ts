// Remembers every acknowledged record, and checks at the end that the brokers still have it.
import type { Client, Producer } from '../../dist/client/node.js'

export interface Write {
  readonly topic: string
  readonly partition: number
  readonly key?: string
  /** 4 or more: the value begins with the number of the record. */
  readonly valueBytes: number
}

export class Ledger {
  acknowledgedRecords = 0
  acknowledgedBytes = 0
  #nextId = 0
  /** By topic and partition: the record number at each offset that must still be there. */
  readonly #expected = new Map<string, Map<number, Map<number, number>>>()
  readonly #latestOffsets = new Map<string, number>()

  /** Writes of one key must not overlap, and must go to one partition. */
  async send(producer: Producer, { valueBytes, ...target }: Write): Promise<void> {
    const id = this.#nextId++
    const value = new Uint8Array(valueBytes)
    new DataView(value.buffer).setUint32(0, id)
    const { offset } = await producer.send({ ...target, value })
    const partitions = this.#expected.get(target.topic) ?? new Map<number, Map<number, number>>()
    const ids = partitions.get(target.partition) ?? new Map<number, number>()
    this.#expected.set(target.topic, partitions.set(target.partition, ids.set(offset, id)))
    this.acknowledgedRecords++
    this.acknowledgedBytes += valueBytes
    if (target.key === undefined) return
    // Compaction may remove the previous record of the key.
    ids.delete(this.#latestOffsets.get(target.key) ?? -1)
    this.#latestOffsets.set(target.key, offset)
  }

  /** Reads all topics to their ends. It can be called once. */
  async countMissing(client: Client): Promise<number> {
    let missing = 0
    for (const [topic, partitions] of this.#expected) {
      const consumer = client.consumer({ topic, from: 'beginning' })
      const unread = new Map([...(await consumer.endOffsets())].filter(([, end]) => end > 0))
      for await (const record of unread.size === 0 ? [] : consumer) {
        const { partition, offset } = record
        const ids = partitions.get(partition)
        const id = new DataView(record.value!.buffer, record.value!.byteOffset).getUint32(0)
        if (ids?.get(offset) === id) ids.delete(offset)
        if (offset + 1 === unread.get(partition)) unread.delete(partition)
        if (unread.size === 0) break
      }
      await consumer.close()
      for (const { size } of partitions.values()) missing += size
    }
    return missing
  }
}
