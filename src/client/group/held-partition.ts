// One partition while a consumer holds it: the records that the user has not finished, and from them the position that may
// be committed (TXN-12).
import type { EpochPosition, VltavaError } from '../../model/errors.ts'
import {
  type Offset,
  type PartitionIndex,
  type PartitionKey,
  partitionKey,
  type TopicId,
} from '../../model/ids.ts'
import type { PartitionState } from '../consumer/partition-state.ts'

/** A partition of a topic. */
export interface TopicPartition {
  readonly topic: string
  readonly partition: PartitionIndex
}

/** The next offset to process in a partition, with a leader epoch as in StartPosition. */
export interface TopicPosition extends TopicPartition, EpochPosition {}

/** The id tells a topic from an earlier one of its name. */
export interface AssignedPartition extends TopicPartition {
  readonly topicId: TopicId
}

/** A record or a batch that was taken for the user. */
export interface Work<T = unknown> {
  readonly value: T
  readonly held: HeldPartition
  readonly mark: WorkMark
}

/** The place and time of a work's first record. It holds no record, so finished work frees its memory. */
export interface WorkMark extends EpochPosition {
  readonly timestampMs: number
  /** The order in which the consumer took its work, over all partitions. */
  readonly sequence: number
  /** `dropped`: its end does not move the position any more. The record is read again, unless a seek passed it. */
  status: 'open' | 'finished' | 'dropped'
  /** When the user got it, in monotonic milliseconds; null while it waits for its turn. */
  startedAtMs: number | null
  /** Behind the signal of its handler; null until that asks for one. */
  abort: AbortController | null
}

/** Only `reading` hands out records. `starting`: `onAssigned` runs. `leaving`: the work in progress is ending. */
export type HoldingPhase = 'starting' | 'reading' | 'leaving' | 'gone'

export class HeldPartition implements AssignedPartition {
  readonly topic: string
  readonly topicId: TopicId
  readonly partition: PartitionIndex
  readonly state: PartitionState
  /** In the order of their offsets, from the oldest unfinished one on. */
  readonly #marks: WorkMark[] = []
  phase: HoldingPhase = 'starting'
  /** The position to store. It is stored once `committed` is the same object. */
  wanted: EpochPosition | null
  committed: EpochPosition | null
  /** The highest offset that the coordinator may have. A commit below it must say that it goes back. */
  highestSent: Offset
  /** Whether `run` takes no more of its records for now. */
  isThrottled = false
  /** The highest offset that the user has received, whatever seeks followed. */
  highestStarted: Offset = -1
  /** The record whose failure ended `run`, until the next record is taken; otherwise -1. */
  failedOffset: Offset = -1
  /** A seek forward that takes effect when the reader reaches `fromOffset`, because the records before it must not be skipped. */
  deferredSeek: { readonly fromOffset: Offset; readonly place: EpochPosition } | null = null
  /** Whether `onRevoked` was called for it. */
  isRevoked = false
  /** The coordinator's reason to refuse the newest commit; null when it took it. */
  refusal: VltavaError | null = null
  /** The time in the record that was taken last; null before the first and after a seek. */
  newestTimestampMs: number | null = null

  constructor(assigned: AssignedPartition, state: PartitionState, committed: EpochPosition | null) {
    this.topic = assigned.topic
    this.topicId = assigned.topicId
    this.partition = assigned.partition
    this.state = state
    this.wanted = committed
    this.committed = committed
    this.highestSent = committed?.offset ?? -1
  }

  get oldestUnfinished(): WorkMark | null {
    return this.#marks[0] ?? null
  }

  get newest(): WorkMark | null {
    return this.#marks.at(-1) ?? null
  }

  /** -1 if no work from the oldest unfinished one on has started. */
  get lastStartedOffset(): Offset {
    return this.#marks.findLast(({ startedAtMs }) => startedAtMs !== null)?.offset ?? -1
  }

  /** Works from the oldest unfinished one on, finished ones included: a crash repeats them all. */
  get aheadCount(): number {
    return this.#marks.length
  }

  /** Every record before this position is processed; null while the start is not known. */
  get processed(): EpochPosition | null {
    const { offset, leaderEpoch } = this.#marks[0] ?? this.state.position
    return offset < 0 ? null : { offset, leaderEpoch }
  }

  get hasOpenWork(): boolean {
    return this.#marks.some(({ status }) => status === 'open')
  }

  /** Call it in the turn in which the reader moved the position, or a commit could pass the record. */
  begin<T>(value: T, first: EpochPosition & { readonly timestampMs: number }, sequence: number): Work<T> {
    const { offset, leaderEpoch, timestampMs } = first
    // `autoOffsetReset` moves the reader back when the log has lost records. Their marks would let a commit pass the new ones.
    this.forgetFrom(offset)
    this.failedOffset = -1
    const mark: WorkMark = {
      offset,
      leaderEpoch,
      timestampMs,
      sequence,
      status: 'open',
      startedAtMs: null,
      abort: null,
    }
    this.#marks.push(mark)
    this.newestTimestampMs = timestampMs
    return { value, held: this, mark }
  }

  finish(mark: WorkMark): void {
    if (mark.status !== 'open') return
    mark.status = 'finished'
    this.#advance()
  }

  /** Lets the position pass this record, whether or not its handler finishes. */
  skip(offset: Offset): void {
    const mark = this.#marks.find((one) => one.offset === offset)
    if (mark === undefined) return
    mark.status = 'finished'
    this.#advance()
  }

  /** Forgets the work at and after the offset. The caller moves the reader in the same turn. */
  forgetFrom(offset: Offset): void {
    const marks = this.#marks
    while (marks.length > 0 && marks[marks.length - 1]!.offset >= offset) marks.pop()!.status = 'dropped'
    this.newestTimestampMs = null
  }

  /** The position stays at this work. Nothing behind it starts, so no later record of its key overtakes it. */
  giveUp(mark: WorkMark): void {
    if (mark.status !== 'open') return
    mark.status = 'dropped'
    this.#dropUnstarted(this.#marks.indexOf(mark))
  }

  /**
   * Drops the work behind the last started one. The work before it goes on, so that the position gets behind every finished
   * record and the next owner repeats none.
   */
  leave(): void {
    this.phase = 'leaving'
    this.#dropUnstarted(this.#marks.findLastIndex(({ startedAtMs }) => startedAtMs !== null) + 1)
  }

  /** Notes the processed position as the one to store. */
  wantProcessed(): void {
    // A partition that is gone has forgotten its unfinished work.
    if (this.phase === 'gone') return
    const { processed } = this
    if (processed !== null && processed.offset !== this.wanted?.offset) this.wanted = processed
  }

  stored(position: EpochPosition): void {
    this.committed = position
    this.highestSent = position.offset
    this.refusal = null
  }

  /** The time for its work is over: nothing starts, and nothing moves the position. */
  revoke(): void {
    this.isRevoked = true
    for (const mark of this.#marks) mark.status = 'dropped'
  }

  end(): void {
    this.phase = 'gone'
    this.forgetFrom(0)
  }

  #advance(): void {
    while (this.#marks[0]?.status === 'finished') this.#marks.shift()
  }

  #dropUnstarted(fromIndex: number): void {
    for (const mark of this.#marks.slice(fromIndex)) if (mark.startedAtMs === null) mark.status = 'dropped'
  }
}

/** Each work has its own signal. On a shared one, the listeners of the handlers would gather. */
export function signalOf({ held, mark }: Work): AbortSignal {
  mark.abort ??= new AbortController()
  if (held.phase === 'gone') mark.abort.abort()
  return mark.abort.signal
}

export function nameOf({ topic, partition }: TopicPartition): TopicPartition {
  return { topic, partition }
}

export function describePartition({ topic, partition }: TopicPartition): string {
  return `partition ${partition} of topic "${topic}"`
}

export function keyOf({ topicId, partition }: Omit<AssignedPartition, 'topic'>): PartitionKey {
  return partitionKey(topicId, partition)
}

/** The partitions as requests name them. */
export function partitionSetOf(
  partitions: Iterable<AssignedPartition>,
): readonly { readonly topicId: TopicId; readonly partitions: readonly PartitionIndex[] }[] {
  const byTopic = new Map<TopicId, Set<PartitionIndex>>()
  for (const { topicId, partition } of partitions)
    byTopic.set(topicId, (byTopic.get(topicId) ?? new Set()).add(partition))
  return [...byTopic].map(([topicId, indexes]) => ({ topicId, partitions: [...indexes] }))
}
