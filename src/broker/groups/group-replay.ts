import { decodeRecord } from '../../groups/record-format.ts'
import { StoredGroup } from '../../groups/stored-group.ts'
import { VltavaError } from '../../model/errors.ts'
import {
  baseOffsetOf,
  isControl,
  isTransactional,
  producerIdOf,
  recordsCountOf,
} from '../../record/batch-format.ts'
import { visitRecords } from '../../record/batch-reader.ts'
import { readMarker } from '../../record/transaction-marker.ts'
import { LatestValueReplay } from '../coordinator-runtime/latest-value-replay.ts'
import type { Replay } from '../coordinator-runtime/shard-loader.ts'

/** Rebuilds the groups and open transactions of one offsets topic partition. */
export class GroupReplay implements Replay {
  readonly groups = new Map<string, StoredGroup>()
  /** By producer id, the groups for which its open transaction wrote offsets. */
  readonly openTransactions = new Map<number, Set<string>>()
  readonly #plainRecords = new LatestValueReplay((bytes) => {
    const record = decodeRecord(bytes)
    if (record !== null) this.#update(record.groupId, (group) => group.replay(record, bytes.timestampMs))
  })

  addBatch(batch: Uint8Array): void {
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

  flush(): void {
    this.#plainRecords.flush()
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
