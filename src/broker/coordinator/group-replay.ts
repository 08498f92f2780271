import { StoredGroup } from '../../groups/group-records.ts'
import { decodeRecord } from '../../groups/record-format.ts'
import { LatestValueReplay, type ReplayedRecord } from '../coordinator-runtime/latest-value-replay.ts'
import type { Replay } from '../coordinator-runtime/shard-loader.ts'

/** Rebuilds groups from their records. */
export class GroupReplay implements Replay {
  readonly groups = new Map<string, StoredGroup>()
  readonly #latest = new LatestValueReplay((record) => this.#apply(record))

  addBatch(batch: Uint8Array): void {
    this.#latest.addBatch(batch)
  }

  flush(): void {
    this.#latest.flush()
  }

  #apply(bytes: ReplayedRecord): void {
    const record = decodeRecord(bytes)
    if (record === null) return
    const group = this.groups.get(record.groupId) ?? new StoredGroup()
    group.replay(record, bytes.timestampMs)
    if (group.isDeleted) this.groups.delete(record.groupId)
    else this.groups.set(record.groupId, group)
  }
}
