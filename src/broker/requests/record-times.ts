// Reads the timestamps of the records at groups' committed offsets, to report consumer lag in seconds. The results are cached,
// because an idle group's offset points at old data that must be read from disk.
import type { ChecksumsAndCodecs } from '../../base/cpu.ts'
import { VltavaError } from '../../model/errors.ts'
import type { Offset, PartitionKey } from '../../model/ids.ts'
import { CACHED_RECORD_TIMESTAMPS_MAX } from '../../model/limits.ts'
import { decompressRecords } from '../../record/batch-compression.ts'
import { batchSizeOf, nextOffsetOf } from '../../record/batch-format.ts'
import { RecordCursor } from '../../record/record-cursor.ts'
import type { LeaderRole } from '../partition/leader-role.ts'

/** The search for a record gives up after this many empty batches, which compaction leaves. */
const EMPTY_BATCHES_MAX = 8

export interface TimestampLookup {
  readonly key: PartitionKey
  readonly role: LeaderRole
  readonly offset: Offset
}

/** Includes the leader epoch, because an unclean election may put a different record at an offset. */
const cacheKey = ({ key, role, offset }: TimestampLookup): string => `${key} ${role.leaderEpoch} ${offset}`

export class RecordTimestampCache {
  readonly #cpu: ChecksumsAndCodecs
  /** A two-generation cache: an entry is evicted if it was not used while the newer generation filled up. */
  #newGeneration = new Map<string, number>()
  #oldGeneration = new Map<string, number>()

  constructor(cpu: ChecksumsAndCodecs) {
    this.#cpu = cpu
  }

  getCached(target: TimestampLookup): number | null {
    const entryKey = cacheKey(target)
    const timestampMs = this.#newGeneration.get(entryKey) ?? this.#oldGeneration.get(entryKey)
    return timestampMs === undefined ? null : this.#store(entryKey, timestampMs)
  }

  /** The timestamp of the first committed record at or after the offset; null if it cannot be read. */
  async read(target: TimestampLookup): Promise<number | null> {
    const { role } = target
    let { offset } = target
    try {
      for (let i = 0; i < EMPTY_BATCHES_MAX && !role.hasEnded; i++) {
        const read = await role.read({
          offset,
          isolation: 'highWatermark',
          maxBytes: 1,
          atLeastOneBatch: true,
        })
        const [bytes] = read.batches
        if (bytes === undefined) break
        const batch = bytes.subarray(0, batchSizeOf(bytes, 0))
        const cursor = new RecordCursor(batch, decompressRecords(batch, this.#cpu))
        while (cursor.next())
          if (cursor.offset >= offset) return this.#store(cacheKey(target), cursor.timestampMs)
        offset = nextOffsetOf(batch, 0)
      }
    } catch (thrown) {
      if (!(thrown instanceof VltavaError)) throw thrown
    }
    return null
  }

  #store(entryKey: string, timestampMs: number): number {
    if (this.#newGeneration.size >= CACHED_RECORD_TIMESTAMPS_MAX) {
      this.#oldGeneration = this.#newGeneration
      this.#newGeneration = new Map()
    }
    this.#newGeneration.set(entryKey, timestampMs)
    return timestampMs
  }
}
