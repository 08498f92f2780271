// Validates the acknowledgements that a member of a queue sends for one partition. Their ranges of offsets must ascend, and the member must
// hold the lock of every record in them.
import { VltavaError } from '../../model/errors.ts'
import type { Offset } from '../../model/ids.ts'
import type { BackoffOverrides } from '../../model/queues/jobs.ts'
import type { AcknowledgeType } from '../../model/queues/share-state.ts'
import type { RecordRange, RecordRanges } from './record-ranges.ts'

export interface ShareAcknowledgement extends BackoffOverrides {
  readonly firstOffset: Offset
  /** Inclusive. */
  readonly lastOffset: Offset
  readonly type: AcknowledgeType
  /**
   * Identifies the delivery that is acknowledged. Absent for Kafka's clients, whose acknowledgements count for any delivery to their member
   * (Q-03).
   */
  readonly lockId?: number
  readonly error?: string | null
  readonly cause?: string | null
  /** With `release`: replaces the backoff, and the attempt does not count. */
  readonly delayMs?: number | undefined
}

interface MemberAcknowledgements {
  readonly memberId: string
  readonly acknowledgements: readonly ShareAcknowledgement[]
}

/** Returns null if all are valid. `ranges` has the share partition's unfinished records, and `startOffset` is the oldest of them. */
export function checkAcknowledgements(
  ranges: RecordRanges,
  startOffset: Offset,
  { memberId, acknowledgements }: MemberAcknowledgements,
): VltavaError | null {
  let nextOffset = 0
  for (const { firstOffset, lastOffset } of acknowledgements) {
    if (!(firstOffset >= nextOffset && lastOffset >= firstOffset))
      return new VltavaError(
        'INVALID_REQUEST',
        `The acknowledged offsets ${firstOffset} to ${lastOffset} are not an ascending range after the previous one.`,
      )
    nextOffset = lastOffset + 1
  }
  for (const { firstOffset, lastOffset, lockId } of acknowledgements) {
    // A Kafka client, which sends no `lockId`, may acknowledge finished records below the start offset again, as it may in Kafka.
    let offset = lockId === undefined ? Math.max(firstOffset, startOffset) : firstOffset
    for (let i = ranges.indexAt(offset); offset <= lastOffset; i++) {
      const range = ranges.all[i]
      if (range === undefined || range.firstOffset > offset) return notHeldError(offset, null)
      const { lock } = range
      if (lock?.memberId !== memberId || (lockId ?? lock.lockId) !== lock.lockId)
        return notHeldError(offset, range)
      offset = range.lastOffset + 1
    }
  }
  return null
}

function notHeldError(offset: Offset, range: RecordRange | null): VltavaError {
  return new VltavaError(
    'INVALID_RECORD_STATE',
    `The member does not hold the record at offset ${offset}: ${describeState(range)}. Acknowledge each delivery once, before its lock expires.`,
  )
}

function describeState(range: RecordRange | null): string {
  if (range === null) return 'it is finished, or was never delivered'
  if (range.state === 'acquired') return 'it has been delivered again'
  return range.state === 'archiving' ? 'it has failed for good' : 'it waits for another delivery'
}
