// Plans the publication of due timers, and when those that their target did not take get another try. A timer is a stored record that is
// written to its target topic when it is due, in one transaction with the tombstone that ends it (ADR 61). A transaction has at most one
// batch for each partition of a target.
//
// A schedule is a timer that repeats. The same transaction writes its successor, the timer of its next run. Only timers that become jobs
// with an id are published without a transaction (`publishesJob`). The rules for replacing and cancelling those are here too.
import { equalBytes } from '../../base/bytes.ts'
import type { ChecksumsAndCodecs } from '../../base/cpu.ts'
import { BatchBuilder, type RecordInput, recordSizeBytes } from '../../formats/record/batch-builder.ts'
import { HEADER_BYTES, type ProducerHeaderFields, varintBytes } from '../../formats/record/batch-format.ts'
import { partitionForKey } from '../../formats/record/key-partition.ts'
import type { PartitionIndex, TopicId } from '../../model/ids.ts'
import { ID_HEADER } from '../../model/keys.ts'
import { BATCH_ABSOLUTE_MAX_BYTES } from '../../model/limits.ts'
import { CANCELLED_JOB_TIMER_MS, SEND_ID_HEADER } from '../../model/queues/jobs.ts'
import { TIMER_HEADERS } from '../../model/timers.ts'
import { decodeSchedule, idOf, packTimers, type Timer, toPublishedRecord } from './stored-timer.ts'
import { quoted } from './timer-headers.ts'
import type { IndexedTimer } from './timer-table.ts'

/** A timer with its entry in the index. */
export interface DueTimer {
  readonly entry: IndexedTimer
  readonly timer: Timer
  /** Set for a schedule: the timer of its next run. `skippedCount` is the number of due runs that are left out. */
  readonly successor?: Timer
  readonly skippedCount?: number
}

export interface TargetTopic {
  readonly topicId: TopicId
  readonly name: string
  readonly partitionsCount: number
  /** Whether the topic is compacted. */
  readonly needsKeys: boolean
  readonly hasKeyIndex: boolean
  /** The largest batch that the topic is certain to take. */
  readonly batchMaxBytes: number
}

export interface Destination extends TargetTopic {
  /** Why the partition takes no records now; null if it may. */
  unavailableReason(partition: PartitionIndex): string | null
  /** Where the search for a partition begins for records without a key. */
  readonly stickyPartition: PartitionIndex
}

export interface PartitionWrite {
  readonly topicId: TopicId
  readonly partition: PartitionIndex
  readonly timers: readonly DueTimer[]
}

export interface PublicationPlan {
  readonly writes: readonly PartitionWrite[]
  readonly blocked: readonly { readonly timer: DueTimer; readonly reason: string }[]
}

/** Decides the partition of each timer, and keeps their order within it. */
export function planPublication(
  timers: readonly DueTimer[],
  destinationOf: (topicId: TopicId) => Destination,
  cpu: ChecksumsAndCodecs,
): PublicationPlan {
  const writes = new Map<string, PartitionWrite & { readonly timers: DueTimer[] }>()
  const blocked: { timer: DueTimer; reason: string }[] = []
  for (const due of timers) {
    const { timer } = due
    const { topicId } = due.entry
    const destination = destinationOf(topicId)
    const refusal = refusalBy(destination, timer, cpu)
    const partition = choosePartition(timer, destination)
    const reason =
      refusal === null
        ? destination.unavailableReason(partition)
        : describeProblem(timer, refusal.problem, cpu)
    if (reason !== null) {
      blocked.push({ timer: due, reason })
      continue
    }
    const key = `${topicId}/${partition}`
    const write = writes.get(key) ?? { topicId, partition, timers: [] }
    write.timers.push(due)
    writes.set(key, write)
  }
  return { writes: [...writes.values()], blocked }
}

/** Fills one batch with the first of the timers, which `planPublication` has accepted. The rest wait for the next transaction. */
export function fillBatch(
  timers: readonly DueTimer[],
  options: { readonly maxBytes: number; readonly timestampMs: number; readonly cpu: ChecksumsAndCodecs },
): { readonly builder: BatchBuilder; readonly timers: readonly DueTimer[] } {
  const { maxBytes, timestampMs, cpu } = options
  const builder = new BatchBuilder({ cpu, maxBytes })
  for (const { timer } of timers) if (!builder.tryAppend(toPublishedRecord(timer, timestampMs, cpu))) break
  return { builder, timers: timers.slice(0, builder.recordsCount) }
}

/**
 * Builds the batches with the successors of the schedules. With `publisher`, they belong to its transaction, and their sequence numbers
 * follow those of the tombstones of all these timers.
 */
export function buildSuccessors(
  timers: readonly DueTimer[],
  timestampMs: number,
  cpu: ChecksumsAndCodecs,
  publisher?: Pick<ProducerHeaderFields, 'producerId' | 'producerEpoch'>,
): Uint8Array[] {
  const successors = timers
    .filter(({ successor }) => successor !== undefined)
    .map(({ successor }) => ({ timer: successor!, timestampMs }))
  let nextSequence = timers.length
  return packTimers(successors, cpu).map((builder) => {
    if (publisher === undefined) return builder.build()
    const { producerId, producerEpoch } = publisher
    const baseSequence = nextSequence
    nextSequence += builder.recordsCount
    return builder.build({ producerId, producerEpoch, baseSequence, isTransactional: true })
  })
}

export function describeProblem(timer: Timer, problem: string, cpu: ChecksumsAndCodecs): string {
  const kind = timer.schedule === undefined ? 'timer' : 'schedule'
  return `The ${kind} ${quoted(cpu.decodeUtf8(idOf(timer)))} ${problem}.`
}

function choosePartition({ partition, key }: Timer, destination: Destination): PartitionIndex {
  const { partitionsCount, stickyPartition } = destination
  if (partition !== null) return partition
  if (key !== null) return partitionForKey(key, partitionsCount)
  for (let step = 0; step < partitionsCount; step++) {
    const candidate = (stickyPartition + step) % partitionsCount
    if (destination.unavailableReason(candidate) === null) return candidate
  }
  return stickyPartition
}

export interface Refusal {
  readonly code: 'INVALID_RECORD' | 'MESSAGE_TOO_LARGE' | 'TOPIC_AUTHORIZATION_FAILED' | 'POLICY_VIOLATION'
  /** Worded to follow "Record 0 of the batch" or "The timer". */
  readonly problem: string
}

/** An upper bound of what publishing adds to a record: the batch header, and two headers of which one has the id. */
const PUBLISHING_MAX_BYTES = HEADER_BYTES + 512

/**
 * Checks whether a target topic would accept the record that a timer publishes: its partition, its key and its size. The check runs when
 * the timer is written, and again when it is due, since the topic's configs may have changed.
 */
export function refusalBy(target: TargetTopic, timer: Timer, cpu: ChecksumsAndCodecs): Refusal | null {
  const { name, partitionsCount, batchMaxBytes } = target
  const { partition, key, value, headers } = timer
  if (partition !== null && partition >= partitionsCount)
    return invalid(`names partition ${partition}, but ${name} has ${partitionsCount} partitions`)
  if (target.hasKeyIndex && key !== null && partition !== null) {
    const expected = partitionForKey(key, partitionsCount)
    if (partition !== expected)
      return invalid(
        `names partition ${partition}, but ${name} has a key index, and the key belongs in partition ${expected}. Leave the partition out`,
      )
  }
  if (target.needsKeys && key === null)
    return invalid(
      `has no key, but ${name} is compacted and needs a key; a Kafka producer gives it in the header ${TIMER_HEADERS.key}`,
    )
  if (recordSizeBytes({ key, value, headers, timestampMs: 0 }) + PUBLISHING_MAX_BYTES <= batchMaxBytes)
    return null
  const sizeBytes = batchBytesOf(toPublishedRecord(timer, 0, cpu), cpu)
  if (sizeBytes <= batchMaxBytes) return null
  const problem = `makes a batch of ${sizeBytes} bytes, but ${name} takes at most ${batchMaxBytes}. Make it smaller, or raise max.message.bytes`
  return { code: 'MESSAGE_TOO_LARGE', problem }
}

export function invalid(problem: string): Refusal {
  return { code: 'INVALID_RECORD', problem }
}

/** The exact size of a batch with only this record. */
function batchBytesOf({ key, value, headers = [] }: RecordInput, cpu: ChecksumsAndCodecs): number {
  const fieldBytes = (field: Uint8Array | null): number =>
    field === null ? 1 : varintBytes(field.length) + field.length
  // The attributes, the timestamp delta and the offset delta take a byte each.
  let bodyBytes = 3 + fieldBytes(key) + fieldBytes(value) + varintBytes(headers.length)
  for (const header of headers) bodyBytes += fieldBytes(cpu.encodeUtf8(header.key)) + fieldBytes(header.value)
  return HEADER_BYTES + varintBytes(bodyBytes) + bodyBytes
}

/**
 * Whether the timer is published as a job with an id (ADR 107). Such timers need no transaction, because the id makes a repeated append
 * harmless. There are two kinds: a delayed job, and a schedule that skips a run while the previous one is unfinished.
 *
 * An id can be used again once its job has ended. So each send also has a send id, which tells a retry of that send from a new job with the
 * same id. The timer of a delayed job has `freeBelow`, the offset in the target partition below which the id was found to be free.
 */
export function publishesJob({ job, schedule }: Timer, cpu: ChecksumsAndCodecs): boolean {
  return schedule === undefined
    ? job !== undefined
    : decodeSchedule(schedule.definition, cpu).skipIfUnfinished === true
}

export function sendIdOf({ headers }: Timer): Uint8Array {
  return headers.findLast(({ key }) => key === SEND_ID_HEADER)!.value!
}

/**
 * Whether a delayed job's timer replaces the existing one with its id. A retry of the same send does not, or it would undo a cancellation.
 * Another send does if the existing job was cancelled, or if it found the id free at a later offset.
 */
export function replaces(added: Timer, existing: Timer): boolean {
  if (equalBytes(sendIdOf(added), sendIdOf(existing))) return false
  return existing.job!.state === 'cancelled' || existing.job!.freeBelow < added.job!.freeBelow
}

/**
 * The timer in its cancelled form, which keeps only the send id, so that a late retry is recognised. Returns the timer unchanged if it
 * belongs to another send, or is no longer pending.
 */
export function cancelled(timer: Timer, sendId: Uint8Array, nowMs: number): Timer {
  if (timer.job?.state !== 'pending' || !equalBytes(sendIdOf(timer), sendId)) return timer
  const headers = [{ key: SEND_ID_HEADER, value: sendId }]
  const job = { ...timer.job, state: 'cancelled' } as const
  return { ...timer, dueMs: nowMs + CANCELLED_JOB_TIMER_MS, key: null, value: null, headers, job }
}

/**
 * The batch that publishes the timer as a job. The run of a schedule has the schedule's id, and its due time as its send id, so a new
 * leader does not repeat it.
 */
export function toJobBatch(timer: Timer, cpu: ChecksumsAndCodecs): Uint8Array {
  const headers =
    timer.schedule === undefined
      ? timer.headers
      : [
          ...timer.headers.filter(({ key }) => key !== ID_HEADER && key !== SEND_ID_HEADER),
          { key: ID_HEADER, value: idOf(timer) },
          { key: SEND_ID_HEADER, value: cpu.encodeUtf8(String(timer.dueMs)) },
        ]
  const record = toPublishedRecord({ ...timer, headers }, timer.dueMs, cpu)
  const expectedBytes = HEADER_BYTES + recordSizeBytes(record)
  const builder = new BatchBuilder({ cpu, maxBytes: BATCH_ABSOLUTE_MAX_BYTES, expectedBytes })
  builder.tryAppend(record)
  return builder.build()
}

const RETRY_MIN_MS = 250
const RETRY_MAX_MS = 30_000
/** A retry reads all blocked timers again. Waiting this long for each of them keeps that to a small part of the time. */
const RETRY_MS_PER_TIMER = 0.1
/**
 * The first timeout of a write is short, because other targets wait for a shared transaction. It doubles after each failure, or a slow
 * target would never be fast enough.
 */
const WRITE_TIMEOUT_MIN_MS = 2_000
const WRITE_TIMEOUT_MAX_MS = 16_000

/**
 * Decides when the blocked timers of one target topic get another try. A timer is blocked if it is due, but its target did not take it.
 * The first `onBlocked` starts a wait until `retryAtMs`, and `onRetry` ends it. The next retry needs a round that has caught up.
 *
 * Ordinary timers are published in transactions, which healthy targets share. A failed write aborts the whole transaction, so this class
 * also decides whether the target must get transactions of its own.
 */
export class TargetBackoff {
  /** Why the last timer was blocked. */
  reason = ''
  /** The partitions whose write failed since the last retry, and why. */
  readonly failedPartitions = new Map<PartitionIndex, string>()
  #failedWrites = 0
  #retries = 0
  #blockedAtMs: number | null = null
  #isCaughtUp = true

  /** A failed write aborts its transaction, so a target that has had one gets transactions of its own. */
  get isSuspect(): boolean {
    return this.#failedWrites > 0
  }

  get writeTimeoutMs(): number {
    return Math.min(WRITE_TIMEOUT_MIN_MS * 2 ** this.#failedWrites, WRITE_TIMEOUT_MAX_MS)
  }

  /** Whether there is nothing left to remember, provided that no timer is blocked. */
  get isSettled(): boolean {
    return this.#isCaughtUp && this.#blockedAtMs === null
  }

  onBlocked(reason: string, nowMs: number): void {
    this.reason = reason
    this.#blockedAtMs ??= nowMs
  }

  onWriteFailed(partition: PartitionIndex, reason: string): void {
    // Count at most one failure between two retries, however many partitions fail.
    if (this.failedPartitions.size === 0) this.#failedWrites++
    this.failedPartitions.set(partition, reason)
  }

  /** Call after a round of publishing. `isCaughtUp` says whether the round took all due timers of the target. */
  onRound(isCaughtUp: boolean): void {
    this.#isCaughtUp = isCaughtUp
  }

  /**
   * When to retry the blocked timers. It is Infinity while the target has a backlog of due timers: the blocked ones are the oldest, and
   * retrying them would keep the rest from ever being tried.
   * @param hasTargetChanged whether its leaders, replicas or configs have changed since the first timer was blocked.
   */
  retryAtMs(blockedCount: number, hasTargetChanged: boolean): number {
    if (this.#blockedAtMs === null || !this.#isCaughtUp) return Number.POSITIVE_INFINITY
    if (hasTargetChanged) return this.#blockedAtMs
    const backoffMs = Math.min(RETRY_MIN_MS * 2 ** this.#retries, RETRY_MAX_MS)
    return this.#blockedAtMs + Math.max(backoffMs, blockedCount * RETRY_MS_PER_TIMER)
  }

  onRetry(): void {
    this.#retries++
    this.#blockedAtMs = null
    this.#isCaughtUp = false
    this.failedPartitions.clear()
  }
}
