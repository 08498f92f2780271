// Reads the timestamps of the records at which groups stand. It remembers them, because a stopped group stands at cold data.
import type { Cpu } from '../../base/cpu.ts'
import { VltavaError } from '../../model/errors.ts'
import type { Offset, PartitionKey } from '../../model/ids.ts'
import { RECORD_TIMES_MAX } from '../../model/limits.ts'
import { expandRecords } from '../../record/batch-compression.ts'
import { baseOffsetOf, batchSizeOf, lastOffsetDeltaOf } from '../../record/batch-format.ts'
import { RecordCursor } from '../../record/record-cursor.ts'
import type { LeaderRole } from '../partition/leader-role.ts'

/** Compaction leaves batches without records. The search gives up after this many of them. */
const BATCHES_MAX = 8

export interface LedOffset {
  readonly key: PartitionKey
  readonly role: LeaderRole
  readonly offset: Offset
}

/** An unclean election may put another record at an offset. */
const nameOf = ({ key, role, offset }: LedOffset): string => `${key} ${role.leaderEpoch} ${offset}`

export class RecordTimes {
  readonly #cpu: Cpu
  /** Two generations: a time that no request asked for while the newer one filled is forgotten. */
  #newer = new Map<string, number>()
  #older = new Map<string, number>()

  constructor(cpu: Cpu) {
    this.#cpu = cpu
  }

  known(place: LedOffset): number | null {
    const name = nameOf(place)
    const timestampMs = this.#newer.get(name) ?? this.#older.get(name)
    return timestampMs === undefined ? null : this.#keep(name, timestampMs)
  }

  /** The time of the first committed record from the offset on; null if it cannot be read. */
  async read(place: LedOffset): Promise<number | null> {
    const { role } = place
    let { offset } = place
    try {
      for (let i = 0; i < BATCHES_MAX && !role.hasEnded; i++) {
        const read = await role.read({
          offset,
          isolation: 'highWatermark',
          maxBytes: 1,
          atLeastOneBatch: true,
        })
        const [bytes] = read.batches
        if (bytes === undefined) break
        const batch = bytes.subarray(0, batchSizeOf(bytes, 0))
        const cursor = new RecordCursor(batch, expandRecords(batch, this.#cpu))
        while (cursor.next())
          if (cursor.offset >= offset) return this.#keep(nameOf(place), cursor.timestampMs)
        offset = baseOffsetOf(batch, 0) + lastOffsetDeltaOf(batch, 0) + 1
      }
    } catch (thrown) {
      if (!(thrown instanceof VltavaError)) throw thrown
    }
    return null
  }

  #keep(name: string, timestampMs: number): number {
    if (this.#newer.size >= RECORD_TIMES_MAX) {
      this.#older = this.#newer
      this.#newer = new Map()
    }
    this.#newer.set(name, timestampMs)
    return timestampMs
  }
}
