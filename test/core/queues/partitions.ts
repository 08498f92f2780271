// Share partitions over a log that is only a number: every offset below it has a record.

import { seededRandom } from '../../../src/base/random.ts'
import {
  type AcquiredRecords,
  type RecordSource,
  SharePartition,
  type SharePartitionState,
} from '../../../src/core/queues/share-partition.ts'
import { decodeShareState, encodeShareState } from '../../../src/core/queues/snapshot.ts'
import type { QueuePolicy } from '../../../src/model/queues/queue-policy.ts'
import type { AcknowledgeType } from '../../../src/model/queues/share-state.ts'
import { cpu } from '../../formats/record/batches.ts'

export const POLICY: QueuePolicy = {
  deliveryCountLimit: 5,
  lockDurationMs: 30_000,
  backoffMs: 0,
  backoffMaxMs: 60_000,
  locksMax: 2_000,
  backoffRecordsMax: 100_000,
  rangesMax: 10_000,
  deadLetterTopic: 'dlq',
  copiesRecord: true,
  isolation: 'read_committed',
  allowsRenewal: true,
}

export const offsetsOf = (ranges: readonly Pick<AcquiredRecords, 'firstOffset' | 'lastOffset'>[]): number[] =>
  ranges.flatMap(({ firstOffset, lastOffset }) =>
    Array.from({ length: lastOffset - firstOffset + 1 }, (_, i) => firstOffset + i),
  )

export class Queue {
  readonly counts = {
    delivered: 0,
    accepted: 0,
    released: 0,
    rejected: 0,
    cancelled: 0,
    locksLost: 0,
    deadLetters: 0,
    discarded: 0,
    lostToRetention: 0,
  }
  core: SharePartition
  logEndOffset: number
  nowMs = 1
  lastLockId = 0
  /** The hash of each record's key; null if the offset has no record. */
  keyAt: (offset: number) => number | null = (offset) => offset

  constructor(
    logEndOffset: number,
    policy: Partial<QueuePolicy> = {},
    state: SharePartitionState = { endOffset: 0, ranges: [] },
  ) {
    this.logEndOffset = logEndOffset
    this.core = new SharePartition(state, { ...POLICY, ...policy }, this.counts, seededRandom(1))
  }

  acquire(memberId: string, maxRecords: number, source = this.#wholeLog): AcquiredRecords[] {
    return this.core.acquire({ memberId, lockId: ++this.lastLockId, maxRecords, nowMs: this.nowMs }, source)
  }

  take(memberId: string, maxRecords: number): number[] {
    return offsetsOf(this.acquire(memberId, maxRecords))
  }

  /** Returns the code of the error. */
  ack(
    memberId: string,
    type: AcknowledgeType,
    firstOffset: number,
    lastOffset = firstOffset,
    rest: object = {},
  ) {
    return (
      this.core.acknowledge(memberId, [{ firstOffset, lastOffset, type, ...rest }], this.nowMs)?.code ?? null
    )
  }

  pass(ms: number): void {
    this.nowMs += ms
    this.core.onTime(this.nowMs)
  }

  stored() {
    return encodeShareState(
      { ...this.core.state, history: this.core.history.state, leaderEpoch: 0, epochs: [] },
      { cpu, nowMs: this.nowMs, wallMs: this.nowMs },
    )
  }

  failOver(): void {
    const state = decodeShareState(this.stored(), { cpu, nowMs: this.nowMs, wallMs: this.nowMs })
    this.core = new SharePartition(state, this.core.policy, this.counts, seededRandom(1))
  }

  readonly #wholeLog: RecordSource = {
    take: (offset, { wanted }) => {
      const run = this.#wholeLog.keysAt(offset, wanted)
      return run && { lastOffset: run.lastOffset, hasRecords: run.keyHashes !== null }
    },
    keysAt: (offset, maxRecords) => {
      if (offset >= this.logEndOffset) return null
      const keys: number[] = []
      for (
        let at = offset;
        at < Math.min(offset + maxRecords, this.logEndOffset) && this.keyAt(at) !== null;
        at++
      )
        keys.push(this.keyAt(at)!)
      if (keys.length === 0) return { lastOffset: offset, keyHashes: null }
      return { lastOffset: offset + keys.length - 1, keyHashes: Int32Array.from(keys) }
    },
  }
}
