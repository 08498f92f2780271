import { equalBytes } from '../../base/bytes.ts'
import { StoredGroup } from '../../groups/group-records.ts'
import { decodeRecord, type RecordBytes } from '../../groups/record-format.ts'
import { VltavaError } from '../../model/errors.ts'
import { BATCH_ABSOLUTE_MAX_BYTES } from '../../model/limits.ts'
import { nextOffsetOf } from '../../record/batch-format.ts'
import { forEachBatch, visitRecords } from '../../record/batch-reader.ts'
import { validateBatch } from '../../record/batch-validation.ts'
import type { RecordCursor } from '../../record/record-cursor.ts'
import type { BrokerEnvironment } from '../common/broker-environment.ts'
import type { LeaderRole } from '../partition/leader-role.ts'
import { whenCommitted } from './group-writer.ts'

/** Replaying this much takes a few milliseconds; the event loop runs between reads. */
const LOG_READ_MAX_BYTES = 512 * 1024

/**
 * Replays one offsets topic partition, then waits until the replayed records are committed, since a later leader might otherwise
 * lack them (REP-46).
 * @returns null if the leadership ended
 * @throws VltavaError if any record is unreadable: skipping it could rewind a committed offset
 */
export async function loadGroups(
  role: LeaderRole,
  { cpu, clock }: BrokerEnvironment,
): Promise<ReadonlyMap<string, StoredGroup> | null> {
  const { log } = role
  const replay = new GroupReplay()
  const endOffset = log.logEndOffset
  let offset = log.logStartOffset
  while (offset < endOffset && !role.hasEnded) {
    const range = { offset, endOffset, maxBytes: LOG_READ_MAX_BYTES, atLeastOneBatch: true }
    const { batches: parts } = await role.read({ ...range, isolation: 'logEndOffset' })
    if (parts.length === 0)
      throw new VltavaError('STORAGE_ERROR', `The log has no batch at offset ${offset}.`)
    for (const bytes of parts) {
      forEachBatch(bytes, (position, sizeBytes) => {
        validateBatch(bytes, position, { cpu, maxBytes: BATCH_ABSOLUTE_MAX_BYTES, origin: 'log' })
        visitRecords(bytes.subarray(position, position + sizeBytes), (cursor) => replay.add(cursor))
        offset = nextOffsetOf(bytes, position)
      })
    }
    replay.flush()
    await new Promise<void>((resolve) => clock.afterPendingIo(resolve))
  }
  return (await whenCommitted(role, endOffset)) ? replay.groups : null
}

interface TimestampedRecord extends RecordBytes {
  readonly timestampMs: number
}

/**
 * Rebuilds groups from their records. Most offset commits are soon overwritten, so only the latest record of a key is
 * buffered. It is decoded on `flush`, or when another key takes its hash slot.
 */
class GroupReplay {
  readonly groups = new Map<string, StoredGroup>()
  readonly #latestByKeyHash = new Map<number, TimestampedRecord>()

  add(cursor: RecordCursor): void {
    const key = cursor.key()!
    let slot = 0
    for (let i = 0; i < key.length; i++) slot = (slot * 257 + key[i]!) & 0xffff
    const waiting = this.#latestByKeyHash.get(slot)
    if (waiting !== undefined && !equalBytes(waiting.key, key)) this.#apply(waiting)
    this.#latestByKeyHash.set(slot, { key, value: cursor.value(), timestampMs: cursor.timestampMs })
  }

  flush(): void {
    for (const waiting of this.#latestByKeyHash.values()) this.#apply(waiting)
    this.#latestByKeyHash.clear()
  }

  #apply(bytes: TimestampedRecord): void {
    const record = decodeRecord(bytes)
    if (record === null) return
    const group = this.groups.get(record.groupId) ?? new StoredGroup()
    group.replay(record, bytes.timestampMs)
    if (group.isDeleted) this.groups.delete(record.groupId)
    else this.groups.set(record.groupId, group)
  }
}
