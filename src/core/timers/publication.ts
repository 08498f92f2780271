// Plans the publication of due timers. A timer is a stored record that is written to its target topic when it is due, in one transaction
// with the tombstone that ends it (ADR 61). A transaction has at most one batch for each partition of a target.
//
// A schedule is a timer that repeats. The same transaction writes its successor, the timer of its next run. Only timers that become jobs
// with an id are published without a transaction (job-timer.ts).
import type { ChecksumsAndCodecs } from '../../base/cpu.ts'
import { BatchBuilder } from '../../formats/record/batch-builder.ts'
import type { ProducerHeaderFields } from '../../formats/record/batch-sequence.ts'
import { partitionForKey } from '../../formats/record/key-partition.ts'
import type { PartitionIndex, TopicId } from '../../model/ids.ts'
import { quoted } from './due-time.ts'
import { idOf, packTimers, type Timer, toPublishedRecord } from './stored-timer.ts'
import { refusalBy, type TargetTopic } from './target-topic.ts'
import type { IndexedTimer } from './timer-table.ts'

/** A timer with its entry in the index. */
export interface DueTimer {
  readonly entry: IndexedTimer
  readonly timer: Timer
  /** Set for a schedule: the timer of its next run. `skippedCount` is the number of due runs that are left out. */
  readonly successor?: Timer
  readonly skippedCount?: number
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
