// Reads the timestamps of the records at groups' committed offsets, to report consumer lag in seconds. The results are cached,
// because an idle group's offset points at old data that must be read from disk.
import type { ChecksumsAndCodecs } from '../../base/cpu.ts'
import { decompressRecords } from '../../formats/record/batch-compression.ts'
import { batchSizeOf, nextOffsetOf } from '../../formats/record/batch-format.ts'
import { RecordCursor } from '../../formats/record/record-cursor.ts'
import { VltavaError } from '../../model/errors.ts'
import type { Offset, PartitionKey } from '../../model/ids.ts'
import { CACHED_RECORD_TIMESTAMPS_MAX } from '../../model/limits.ts'
import type { LeaderRole } from '../partition/leader-role.ts'
import { TwoGenerationCache } from './two-generation-cache.ts'

/** The search for a record gives up after this many empty batches, which compaction leaves. */
const EMPTY_BATCHES_MAX = 8

export interface TimestampLookup {
  readonly key: PartitionKey
  readonly role: LeaderRole
  readonly offset: Offset
  readonly waitsForStore?: boolean
}

/** Includes the leader epoch, because an unclean election may put a different record at an offset. */
export const offsetCacheKey = ({ key, role, offset }: TimestampLookup): string =>
  `${key} ${role.leaderEpoch} ${offset}`

export class RecordTimestampCache {
  readonly #cpu: ChecksumsAndCodecs
  readonly #timestamps = new TwoGenerationCache<number>(CACHED_RECORD_TIMESTAMPS_MAX)

  constructor(cpu: ChecksumsAndCodecs) {
    this.#cpu = cpu
  }

  getCached(target: TimestampLookup): number | null {
    return this.#timestamps.get(offsetCacheKey(target))
  }

  /** The timestamp of the first committed record at or after the offset; null if it cannot be read. */
  async read(target: TimestampLookup): Promise<number | null> {
    const { role, waitsForStore } = target
    let { offset } = target
    try {
      for (let i = 0; i < EMPTY_BATCHES_MAX && !role.hasEnded; i++) {
        const read = await role.read({
          offset,
          isolation: 'highWatermark',
          maxBytes: 1,
          atLeastOneBatch: true,
          waitsForStore,
        })
        const [bytes] = read.batches
        if (bytes === undefined) break
        const batch = bytes.subarray(0, batchSizeOf(bytes, 0))
        const cursor = new RecordCursor(batch, decompressRecords(batch, this.#cpu))
        while (cursor.next())
          if (cursor.offset >= offset) return this.#timestamps.set(offsetCacheKey(target), cursor.timestampMs)
        offset = nextOffsetOf(batch, 0)
      }
    } catch (thrown) {
      if (!(thrown instanceof VltavaError)) throw thrown
    }
    return null
  }
}
