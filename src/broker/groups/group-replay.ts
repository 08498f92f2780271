import type { GroupRecord } from '../../core/groups/group-records.ts'
import { decodeRecord } from '../../core/groups/record-format.ts'
import { StoredGroup } from '../../core/groups/stored-group.ts'
import {
  baseOffsetOf,
  isControl,
  isTransactional,
  leaderEpochOf,
  producerIdOf,
  recordsCountOf,
} from '../../formats/record/batch-format.ts'
import { visitRecords } from '../../formats/record/batch-reader.ts'
import { readMarker } from '../../formats/record/special-batches.ts'
import { VltavaError } from '../../model/errors.ts'
import type { LeaderEpoch } from '../../model/ids.ts'
import { LatestValueReplay, type Replay } from '../coordinator-runtime/shard-loader.ts'

/**
 * Rebuilds the groups and open transactions that one partition of `__consumer_offsets` stores, from its batches in log order. A coordinator
 * does this when it loads the partition. Offsets that were written in a transaction stay pending until its commit or abort marker.
 */
export class GroupReplay implements Replay {
  readonly groups = new Map<string, StoredGroup>()
  /** By producer id, the groups for which its open transaction wrote offsets. */
  readonly openTransactions = new Map<number, Set<string>>()
  /**
   * Takes the records outside transactions. It buffers the latest one of each key, and may not pass it to the callback until `flush`. So
   * records of different keys can be applied out of order.
   */
  readonly #plainRecords = new LatestValueReplay((bytes) => {
    const record = decodeRecord(bytes)
    // A record of an unknown type decodes to null, and is skipped as in Kafka.
    if (record === null) return
    this.#update(record.groupId, (group) => group.replay(record, bytes.timestampMs))
    this.#forgetRestoredMembers(record)
  })
  readonly #restoredEpoch: LeaderEpoch
  /**
   * By group, the members whose latest record comes from a backup. The coordinator removes them after the load, because they belong to the
   * original cluster. null until the replay has passed the backup's batches.
   */
  #restoredMembers: Map<string, Set<string>> | null = null

  /**
   * @param restoredEpoch the first leader epoch after a restore from a backup, or after a recovery on a standby node. Batches of
   * earlier epochs come from the original cluster. With 0, no batch does.
   */
  constructor(restoredEpoch: LeaderEpoch = 0) {
    this.#restoredEpoch = restoredEpoch
  }

  /** The members that a restore has brought back, and that no coordinator has removed yet. Call it after the last batch. */
  restoredMembersOf(groupId: string): readonly string[] {
    // The log has no batch from after the restore, so all members come from the backup.
    if (this.#restoredMembers === null) return this.groups.get(groupId)?.memberIds ?? []
    return [...(this.#restoredMembers.get(groupId) ?? [])]
  }

  addBatch(batch: Uint8Array): void {
    if (this.#restoredMembers === null && leaderEpochOf(batch, 0) >= this.#restoredEpoch) {
      this.flush()
      this.#restoredMembers = new Map(
        Array.from(this.groups, ([groupId, { memberIds }]) => [groupId, new Set(memberIds)]),
      )
    }
    // A batch that compaction has emptied neither opens nor ends a transaction.
    if (recordsCountOf(batch, 0) === 0) return
    if (!isTransactional(batch, 0)) {
      this.#plainRecords.addBatch(batch)
      return
    }
    // The order between plain and transactional records decides which offset wins.
    this.flush()
    if (isControl(batch, 0)) this.#addMarker(batch)
    else this.#addPendingOffsets(batch)
  }

  /** Applies the buffered records. `groups` is complete only after this. */
  flush(): void {
    this.#plainRecords.flush()
  }

  /**
   * A member that has written a record since the restore no longer counts as restored. A native client rejoins with the id that it had in
   * the original cluster, and the next load of the partition must not remove it again.
   */
  #forgetRestoredMembers(record: GroupRecord): void {
    const restored = this.#restoredMembers?.get(record.groupId)
    if (record.type === 'member' || record.type === 'share-member') restored?.delete(record.memberId)
  }

  #addPendingOffsets(batch: Uint8Array): void {
    const producerId = producerIdOf(batch, 0)
    const groupIds = this.openTransactions.get(producerId) ?? new Set()
    this.openTransactions.set(producerId, groupIds)
    visitRecords(batch, (cursor) => {
      const record = decodeRecord({ key: cursor.key()!, value: cursor.value() })
      if (record === null) return
      if (record.type !== 'offset' || record.value === null) throw unexpectedBatchError(batch)
      const { groupId, topic, partition, value } = record
      groupIds.add(groupId)
      this.#update(groupId, (group) => group.replayPendingOffset({ topic, partition, producerId, value }))
    })
  }

  #addMarker(batch: Uint8Array): void {
    const marker = readMarker(batch, 0)
    if (marker === null) throw unexpectedBatchError(batch)
    const { producerId, commit } = marker
    for (const groupId of this.openTransactions.get(producerId) ?? [])
      this.#update(groupId, (group) => group.replayMarker(producerId, commit))
    this.openTransactions.delete(producerId)
  }

  #update(groupId: string, change: (group: StoredGroup) => void): void {
    const group = this.groups.get(groupId) ?? new StoredGroup()
    change(group)
    if (group.isDeleted) this.groups.delete(groupId)
    else this.groups.set(groupId, group)
  }
}

function unexpectedBatchError(batch: Uint8Array): VltavaError {
  const detail = `The transactional batch at offset ${baseOffsetOf(batch, 0)} holds neither offsets nor a marker. Upgrade the broker.`
  return new VltavaError('INVALID_RECORD', detail)
}
