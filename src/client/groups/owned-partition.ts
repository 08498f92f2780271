// A partition that the consumer owns. It tracks the records that have been read but not finished, to find the offset that is safe to
// commit. Concurrent handlers finish out of order, and a commit beyond an unfinished record would lose that record in a crash (TXN-12).

import type { EpochPosition, VltavaError } from '../../model/errors.ts'
import {
  type Offset,
  type PartitionIndex,
  type PartitionKey,
  partitionKey,
  type TopicId,
} from '../../model/ids.ts'
import type { RetryState } from '../cluster/retry.ts'
import type { ConsumerRecord, TopicPartition } from '../common/records.ts'
import type { PartitionState } from '../consumer/subscription-state.ts'

// `StartPosition` is the type of a consumer's `from` option, in ../cluster/start-position.ts. By its rule, the leader epoch is that of the
// record before or at the offset, or -1 if unknown. A consumer that starts from this position uses it to detect a truncated log.
/** The next offset to process in a partition, with a leader epoch as described in StartPosition. */
export interface TopicPosition extends TopicPartition, EpochPosition {}

/** A partition assigned to the consumer. Its topic id distinguishes a re-created topic from its predecessor. */
export interface AssignedPartition extends TopicPartition {
  readonly topicId: TopicId
}

/** A record or batch on its way to the application, or being processed by it. */
export interface PendingDelivery<T = unknown> {
  value: T
  readonly owned: OwnedPartition
  readonly pending: PendingOffset
  /** Set while the record's latest call failed because a codec is unavailable. */
  codecOutage?: RetryState | undefined
}

/** The first offset and timestamp of a delivered record or batch. It holds no reference to the data, which can be freed. */
export interface PendingOffset extends EpochPosition {
  offset: Offset
  timestampMs: number
  /** The order in which records or batches were read, across all partitions. */
  readonly readOrder: number
  /** `dropped`: finishing the record no longer advances the offset to commit. It is read again unless a seek skipped it. */
  status: 'open' | 'finished' | 'dropped'
  /** When the application received it, in monotonic milliseconds; null while it is queued. */
  startedAtMs: number | null
  abortController: AbortController | null
  /** With `exactlyOnce`: what the handler sent. `enqueue` is called when the processed position passes the record. */
  output: { readonly bytes: number; readonly enqueue: () => void } | null
}

/**
 * The phases, in order. `assigning`: `onAssigned` is running. `reading`: the only one that delivers records. `revoking`: in-flight records
 * finish, and then `onRevoked` and the last commit follow. `released`: the partition is given up. A lost one gets there from any phase.
 */
type OwnershipPhase = 'assigning' | 'reading' | 'revoking' | 'released'

export class OwnedPartition implements AssignedPartition {
  readonly topic: string
  readonly topicId: TopicId
  readonly partition: PartitionIndex
  readonly state: PartitionState
  /** Delivered records in offset order, from the oldest unfinished one. */
  readonly #pendingOffsets: PendingOffset[] = []
  phase: OwnershipPhase = 'assigning'
  /** The offset to commit next. Its commit has succeeded once the `committed` field refers to this same object. */
  commitTarget: EpochPosition | null
  committed: EpochPosition | null
  /** The highest offset that the coordinator may have stored. A request to commit a lower one must set its `rewind` flag. */
  #highestSentCommitOffset: Offset
  /** Whether the partition is paused because its record handlers are behind. */
  isThrottled = false
  /** The highest offset that the application has received, regardless of later seeks. */
  highestStartedOffset: Offset = -1
  /** The offset of the record whose handler made `consumer.run()` fail; -1 once another record is read. */
  handlerFailureOffset: Offset = -1
  /** A seek to `target` that is postponed until reading reaches `fromOffset`, because earlier records must not be skipped. */
  deferredSeek: { readonly fromOffset: Offset; readonly target: EpochPosition } | null = null
  /** Set by `revoke`, once the wait for the records in flight has ended. The phase stays `revoking` until the last commit is over. */
  isRevoked = false
  /** With `exactlyOnce`: the output that waits for an earlier record to finish. */
  heldOutputBytes = 0
  commitError: VltavaError | null = null
  /** The timestamp of the last record read; null before the first and after a seek. */
  newestTimestampMs: number | null = null

  constructor(assigned: AssignedPartition, state: PartitionState, committed: EpochPosition | null) {
    this.topic = assigned.topic
    this.topicId = assigned.topicId
    this.partition = assigned.partition
    this.state = state
    this.commitTarget = committed
    this.committed = committed
    this.#highestSentCommitOffset = committed?.offset ?? -1
  }

  get topicPartition(): TopicPartition {
    return { topic: this.topic, partition: this.partition }
  }

  get oldestUnfinished(): PendingOffset | null {
    return this.#pendingOffsets[0] ?? null
  }

  get newestPendingOffset(): PendingOffset | null {
    return this.#pendingOffsets.at(-1) ?? null
  }

  get lastStartedOffset(): Offset {
    return this.#pendingOffsets.findLast(({ startedAtMs }) => startedAtMs !== null)?.offset ?? -1
  }

  /** Counts the records or batches from the oldest unfinished one on. A crash redelivers them all, even finished ones. */
  get pendingOffsetCount(): number {
    return this.#pendingOffsets.length
  }

  /** Every record before this position is processed; null until the start offset is known. */
  get processedPosition(): EpochPosition | null {
    const { offset, leaderEpoch } = this.#pendingOffsets[0] ?? this.state.position
    return offset < 0 ? null : { offset, leaderEpoch }
  }

  /** The next offset to read. It is ahead of `processedPosition` while records are unfinished. */
  get readOffset(): Offset {
    return this.state.position.offset
  }

  get fetchError(): VltavaError | null {
    return this.state.failure?.error ?? null
  }

  /** Whether a commit was requested (`commitTarget`) and has not succeeded yet. */
  get hasUncommittedOffset(): boolean {
    return this.commitTarget !== this.committed
  }

  /** Whether the processed position differs from the committed one, whether or not a commit was requested. */
  get hasUncommittedProgress(): boolean {
    const position = this.phase === 'released' ? null : this.processedPosition
    return position !== null && position.offset !== this.committed?.offset
  }

  get hasUnfinishedDeliveries(): boolean {
    return this.#pendingOffsets.some(({ status }) => status === 'open')
  }

  /** Tracks a record or batch as unfinished. Call it synchronously after reading, or a commit could skip the record. */
  beginDelivery<T>(
    value: T,
    first: EpochPosition & { readonly timestampMs: number },
    readOrder: number,
  ): PendingDelivery<T> {
    const { offset, leaderEpoch, timestampMs } = first
    // A log truncation may have rewound the position. Forget pending records from here on, or a commit could skip the new ones.
    this.dropPendingFrom(offset)
    this.handlerFailureOffset = -1
    const pending: PendingOffset = {
      offset,
      leaderEpoch,
      timestampMs,
      readOrder,
      status: 'open',
      startedAtMs: null,
      abortController: null,
      output: null,
    }
    this.#pendingOffsets.push(pending)
    this.newestTimestampMs = timestampMs
    return { value, owned: this, pending }
  }

  /**
   * Whether `advanceDelivery` may be called: nothing has happened to the partition while its only delivery was processed, and
   * that delivery has no signal, which the next record would inherit.
   */
  mayAdvanceDelivery(pending: PendingOffset): boolean {
    return (
      pending.status === 'open' &&
      pending.abortController === null &&
      this.#pendingOffsets.length === 1 &&
      this.phase === 'reading' &&
      this.deferredSeek === null
    )
  }

  /** Finishes a record and begins the next one of its batch, reusing the delivery. Call it synchronously after reading. */
  advanceDelivery(delivery: PendingDelivery<ConsumerRecord | null>, record: ConsumerRecord): void {
    delivery.value = record
    delivery.pending.offset = record.offset
    delivery.pending.timestampMs = record.timestampMs
    this.newestTimestampMs = record.timestampMs
  }

  /** Ignored for a record that will be delivered again. */
  setOutput(pending: PendingOffset, output: PendingOffset['output']): void {
    if (pending.status !== 'open') return
    this.heldOutputBytes += (output?.bytes ?? 0) - (pending.output?.bytes ?? 0)
    pending.output = output
  }

  finishDelivery(pending: PendingOffset): void {
    if (pending.status !== 'open') return
    pending.status = 'finished'
    this.#dropFinishedPrefix()
  }

  /** Marks the record at this offset as finished, so that commits can move past it even if its handler never returns. */
  skip(offset: Offset): void {
    const pending = this.#pendingOffsets.find((one) => one.offset === offset)
    if (pending === undefined) return
    pending.status = 'finished'
    this.#dropFinishedPrefix()
  }

  /** Forgets the pending records at and after the offset. The caller must move the read position synchronously. */
  dropPendingFrom(offset: Offset): void {
    const entries = this.#pendingOffsets
    while (entries.length > 0 && entries[entries.length - 1]!.offset >= offset) {
      const pending = entries.pop()!
      pending.status = 'dropped'
      this.heldOutputBytes -= pending.output?.bytes ?? 0
    }
    this.newestTimestampMs = null
  }

  /** Gives up on a record: commits do not move past it, and later queued records are dropped to preserve key order. */
  abandon(pending: PendingOffset): void {
    if (pending.status !== 'open') return
    pending.status = 'dropped'
    this.#dropUnstartedRecords(this.#pendingOffsets.indexOf(pending))
  }

  /** Drops the records queued after the last started one. Earlier ones still run, so that all finished work can be committed. */
  beginRevoke(): void {
    this.phase = 'revoking'
    this.#dropUnstartedRecords(
      this.#pendingOffsets.findLastIndex(({ startedAtMs }) => startedAtMs !== null) + 1,
    )
  }

  updateCommitTarget(): void {
    // A released partition has forgotten its unfinished records, so committing now would skip them.
    if (this.phase === 'released') return
    const { processedPosition } = this
    if (processedPosition !== null && processedPosition.offset !== this.commitTarget?.offset)
      this.commitTarget = processedPosition
  }

  /** Call when a commit of this offset is sent. Returns whether it may move the committed offset backwards. */
  recordCommitSent(offset: Offset): boolean {
    this.#highestSentCommitOffset = Math.max(this.#highestSentCommitOffset, offset)
    return offset < this.#highestSentCommitOffset
  }

  commitSucceeded(position: EpochPosition): void {
    this.committed = position
    this.#highestSentCommitOffset = position.offset
    this.commitError = null
  }

  /** Gives up on the unfinished records of a revoked partition: none of them is started or committed any more. */
  revoke(): void {
    this.isRevoked = true
    for (const pending of this.#pendingOffsets) pending.status = 'dropped'
  }

  release(): void {
    this.phase = 'released'
    this.dropPendingFrom(0)
  }

  #dropFinishedPrefix(): void {
    while (this.#pendingOffsets[0]?.status === 'finished') {
      const { output } = this.#pendingOffsets.shift()!
      if (output === null) continue
      this.heldOutputBytes -= output.bytes
      output.enqueue()
    }
  }

  #dropUnstartedRecords(fromIndex: number): void {
    for (const pending of this.#pendingOffsets.slice(fromIndex))
      if (pending.startedAtMs === null) pending.status = 'dropped'
  }
}

/** Each delivery has its own signal, because handlers' listeners would accumulate on a shared one. */
export function deliverySignal({ owned, pending }: PendingDelivery): AbortSignal {
  pending.abortController ??= new AbortController()
  if (owned.phase === 'released') pending.abortController.abort()
  return pending.abortController.signal
}

export function describePartition({ topic, partition }: TopicPartition): string {
  return `partition ${partition} of topic "${topic}"`
}

export function partitionKeyOf({ topicId, partition }: Omit<AssignedPartition, 'topic'>): PartitionKey {
  return partitionKey(topicId, partition)
}

export function groupByTopic(
  partitions: Iterable<AssignedPartition>,
): readonly { readonly topicId: TopicId; readonly partitions: readonly PartitionIndex[] }[] {
  const byTopic = new Map<TopicId, Set<PartitionIndex>>()
  for (const { topicId, partition } of partitions)
    byTopic.set(topicId, (byTopic.get(topicId) ?? new Set()).add(partition))
  return [...byTopic].map(([topicId, indexes]) => ({ topicId, partitions: [...indexes] }))
}
