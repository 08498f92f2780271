// Speeds up the loading of a coordinator's log in which only the latest record of each key matters.
import { equalBytes } from '../../base/bytes.ts'
import { visitRecords } from '../../formats/record/batch-reader.ts'
import type { Replay } from './shard-loader.ts'
import type { EncodedRecord } from './shard-writer.ts'

export interface ReplayedRecord extends EncodedRecord {
  readonly timestampMs: number
}

/**
 * Most records are soon overwritten, so only the latest record of a key is buffered. It is applied on `flush`, or when another
 * key takes its hash slot. Records of different keys may therefore be applied out of order.
 */
export class LatestValueReplay implements Replay {
  readonly #apply: (record: ReplayedRecord) => void
  readonly #latestByKeyHash = new Map<number, ReplayedRecord>()

  constructor(apply: (record: ReplayedRecord) => void) {
    this.#apply = apply
  }

  addBatch(batch: Uint8Array): void {
    visitRecords(batch, (cursor) => {
      const key = cursor.key()!
      let slot = 0
      for (let i = 0; i < key.length; i++) slot = (slot * 257 + key[i]!) & 0xffff
      const waiting = this.#latestByKeyHash.get(slot)
      if (waiting !== undefined && !equalBytes(waiting.key, key)) this.#apply(waiting)
      this.#latestByKeyHash.set(slot, { key, value: cursor.value(), timestampMs: cursor.timestampMs })
    })
  }

  flush(): void {
    for (const waiting of this.#latestByKeyHash.values()) this.#apply(waiting)
    this.#latestByKeyHash.clear()
  }
}
