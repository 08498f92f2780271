// Writes due timers (delayed records) to their target topics, and ends them in the timer topic. A timer that repeats is a *schedule*, and
// is replaced by its *successor*, the timer of its next run. Ordinary timers are published in a transaction. Jobs with an id need none,
// because the id makes their append idempotent.
//
// `log` is this leader's partition of the timer topic. Its `commitCopies` appends and indexes batches before it returns, and resolves once
// they are committed. A timer's `entry` is its entry in that index.

import { AdaptiveTimeout } from '../../base/async/deadlines.ts'
import { concatBytes } from '../../base/bytes.ts'
import {
  buildSuccessors,
  type DueTimer,
  fillBatch,
  type PartitionWrite,
  toJobBatch,
} from '../../core/timers/publication.ts'
import { buildTombstones, packTimers } from '../../core/timers/stored-timer.ts'
import { fromWireError } from '../../formats/protocol/api.ts'
import { append } from '../../formats/protocol/keys.ts'
import { VltavaError } from '../../model/errors.ts'
import { APPEND_TIMEOUT_MAX_MS } from '../../model/keys.ts'
import { RESPONSE_GRACE_MS } from '../cluster/peers.ts'
import type { Publisher } from './publisher-pool.ts'
import type { TimerContext } from './timer-context.ts'
import type { TimerLog } from './timer-log.ts'

interface Publication {
  /** The transactional id, with its producer id and epoch, under which the broker publishes. */
  readonly publisher: Publisher
  readonly writes: readonly (PartitionWrite & { readonly maxBytes: number })[]
  readonly timeoutMs: number
  readonly timestampMs: () => number
}

export interface WriteResult extends PartitionWrite {
  readonly error: VltavaError | null
}

interface BuiltWrite extends PartitionWrite {
  readonly batch: Uint8Array
}

/**
 * Publishes due timers in one transaction, which the caller ends:
 *
 * 1. Add the partitions to the transaction.
 * 2. Replicate the timers' tombstones in the timer topic, which proves that this broker still leads. The successor of a schedule is in the
 *    same transaction, so it exists exactly if the run was published.
 * 3. Write the records to their targets.
 *
 * A commit then ends the timers, and an abort makes them pending again. Throws if the coordinator or the timer topic fails; a target's
 * failure is a result.
 */
export async function writeTransaction(
  context: TimerContext,
  log: TimerLog,
  { publisher, writes, timeoutMs, timestampMs: readTime }: Publication,
): Promise<readonly WriteResult[]> {
  const { cpu, clock } = context.environment
  const { transactionalId, producerId, producerEpoch } = publisher
  // In transaction version 2 (KIP-890), `verify` adds a partition to the transaction. Adding all partitions at once costs the coordinator
  // one write, instead of one for each leader. The guard becomes invalid if the transaction's marker arrives meanwhile, so that nothing is
  // appended after that marker.
  const guard = log.role.verificationGuards.acquire(publisher, async () => {
    await Promise.all([log.role, ...writes].map((each) => context.verifier.verify(publisher, each, 2)))
  })
  await guard.verification
  guard.requireValid()
  // From here to the append there is no await: a cancellation either is in the index by now, or comes after the tombstone.
  const timestampMs = readTime()
  const built = writes.flatMap(({ topicId, partition, maxBytes, timers: planned }): BuiltWrite[] => {
    // Leave out the timers that may no longer be published, such as those that were cancelled or replaced since the writes were planned.
    const current = planned.filter(({ entry }) => log.mayPublish(entry))
    if (current.length === 0) return []
    const { builder, timers } = fillBatch(current, { maxBytes, timestampMs, cpu })
    const batch = builder.build({ producerId, producerEpoch, baseSequence: 0, isTransactional: true })
    return [{ topicId, partition, timers, batch }]
  })
  if (built.length === 0) return []
  const published = built.flatMap(({ timers }) => timers)
  const storedKeys = published.map(({ timer }) => timer.storedKey)
  const batches = [
    buildTombstones(storedKeys, timestampMs, cpu, publisher),
    ...buildSuccessors(published, timestampMs, cpu, publisher),
  ]
  // Measure this commit, and lengthen the targets' timeout accordingly. If the timer topic is slow, the targets probably are too, and a
  // timeout would waste the whole transaction.
  const timeout = new AdaptiveTimeout(clock)
  await timeout.run(0, () => log.commitCopies(batches))
  const errors = await context.peers.produce(built, {
    transactionalId,
    timeoutMs: timeout.atLeast(timeoutMs),
  })
  return built.map((write, i) => ({ ...write, error: errors[i]! }))
}

/** Even with the longest keys, this number of items fits into the header of a request. */
const ITEMS_PER_REQUEST_MAX = 200
/** The job is appended like a send with an id. It has no condition on the version of its key, or on the end of the log. */
const UNCONDITIONAL = {
  isIdGenerated: false,
  condition: 'none',
  expectedOffset: 0,
  expectedEpoch: -1,
} as const

interface PublishedJobs {
  readonly stored: DueTimer[]
  /** The timers whose job was not stored, because its id was taken. */
  readonly duplicates: DueTimer[]
  /** The runs of schedules whose id only a queue without workers keeps taken. Their target still takes other timers. */
  readonly refused: { readonly timer: DueTimer; readonly reason: string }[]
  readonly failed: WriteResult[]
}

/**
 * Publishes due timers as jobs with an id (ADR 107), in three steps:
 *
 * 1. Write the timer again, as a mark that it is being published. This proves that this broker still leads, and rules out a cancellation.
 * 2. Append the job to its target topic. The id makes the append idempotent, so a new leader can repeat it.
 * 3. End the timer, with a tombstone or with the next timer of its schedule.
 *
 * Each of `writes` holds the due timers of one target partition. It throws if the timer topic fails; a target's failure is a result.
 */
export async function publishJobs(
  context: TimerContext,
  log: TimerLog,
  writes: readonly PartitionWrite[],
  { timeoutMs, timestampMs }: { readonly timeoutMs: number; readonly timestampMs: number },
): Promise<PublishedJobs> {
  const { cpu, clock } = context.environment
  const current = writes.map((write) => ({
    ...write,
    timers: write.timers.filter(({ entry }) => log.mayPublish(entry)),
  }))
  const marks = current
    .flatMap(({ timers }) => timers)
    .map(({ timer }) => ({
      timestampMs,
      timer: { ...timer, job: timer.job && ({ ...timer.job, state: 'publishing' } as const) },
    }))
  const timeout = new AdaptiveTimeout(clock)
  const committed = log.commitCopies(packTimers(marks, cpu).map((builder) => builder.build()))
  // The marks are appended by now, so look up the timers' new entries in the index.
  const marked = current.map((write) => ({
    ...write,
    timers: write.timers.map((due) => ({
      ...due,
      entry: log.index.tables.get(write.topicId)!.get(due.entry)!,
    })),
  }))
  const published: PublishedJobs = { stored: [], duplicates: [], refused: [], failed: [] }
  const inFlight = marked.flatMap(({ timers }) => timers)
  // This lists the timers as being published for as long as the callback runs, so that a cancellation can see that it may come too late.
  await log.whilePublishingJobs(inFlight, async () => {
    await timeout.run(0, () => committed)
    const appendTimeoutMs = Math.min(Math.ceil(timeout.atLeast(timeoutMs)), APPEND_TIMEOUT_MAX_MS)
    await Promise.all(marked.map((write) => appendJobs(context, write, appendTimeoutMs, published)))
  })
  await endTimers(context, log, [...published.stored, ...published.duplicates], timestampMs)
  return published
}

/** Writes a tombstone for each timer, or the next timer of its schedule. It leaves alone the timers that were replaced meanwhile. */
export function endTimers(
  { environment: { cpu } }: TimerContext,
  log: TimerLog,
  timers: readonly DueTimer[],
  timestampMs: number,
): Promise<void> {
  const current = timers.filter(({ entry }) => log.mayPublish(entry))
  const keys = current.filter(({ successor }) => successor === undefined).map(({ timer }) => timer.storedKey)
  const tombstones = keys.length === 0 ? [] : [buildTombstones(keys, timestampMs, cpu)]
  return log.commitCopies([...tombstones, ...buildSuccessors(current, timestampMs, cpu)])
}

async function appendJobs(
  { environment, peers }: TimerContext,
  write: PartitionWrite,
  timeoutMs: number,
  published: PublishedJobs,
): Promise<void> {
  const { topicId, partition } = write
  for (let start = 0; start < write.timers.length; start += ITEMS_PER_REQUEST_MAX) {
    const timers = write.timers.slice(start, start + ITEMS_PER_REQUEST_MAX)
    try {
      const batches = timers.map(({ timer }) => toJobBatch(timer, environment.cpu))
      const items = timers.map(({ timer: { key, job } }, i) => ({
        ...UNCONDITIONAL,
        key,
        batchBytes: batches[i]!.length,
        // Earlier jobs with this id, whose records lie below `freeBelow`, have ended, and do not make this one a duplicate. A timer without
        // `job` has no such offset, so there the id is free once every queue has finished the earlier job.
        job: { isUntilFinished: job === undefined, delay: null, freeBelow: job?.freeBelow ?? null },
      }))
      const request = { timeoutMs, partitions: [{ topicId, partition, currentLeaderEpoch: -1, items }] }
      const options = { timeoutMs: timeoutMs + RESPONSE_GRACE_MS, payload: [concatBytes(batches)] }
      const [response] = (await peers.toLeader(write, append, request, options)).body.partitions
      if (response!.error !== null) throw fromWireError(response!.error)
      for (const [i, { error, outcome, idleQueue }] of response!.items.entries())
        if (error !== null && idleQueue !== undefined)
          published.refused.push({ timer: timers[i]!, reason: fromWireError(error).message })
        else if (error !== null)
          published.failed.push({ ...write, timers: [timers[i]!], error: fromWireError(error) })
        else published[outcome === 'stored' ? 'stored' : 'duplicates'].push(timers[i]!)
    } catch (error) {
      if (!(error instanceof VltavaError)) throw error
      published.failed.push({ ...write, timers: write.timers.slice(start), error })
      return
    }
  }
}
