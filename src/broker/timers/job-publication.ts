// Publishes due timers as jobs with an id, without a transaction (ADR 107). There are three steps:
//
// 1. Write the timer again, as a mark that it is being published. This proves that this broker still leads, and rules out a cancellation.
// 2. Append the job to its target topic. The id makes the append idempotent, so a new leader can repeat it.
// 3. End the timer, with a tombstone or with the next timer of its schedule.
import { AdaptiveTimeout } from '../../base/async/adaptive-timeout.ts'
import { concatBytes } from '../../base/bytes.ts'
import {
  buildSuccessors,
  type DueTimer,
  type PartitionWrite,
  toJobBatch,
} from '../../core/timers/publication.ts'
import { buildTombstones, packTimers } from '../../core/timers/stored-timer.ts'
import { fromWireError } from '../../formats/protocol/error-schema.ts'
import { append } from '../../formats/protocol/keys/key-apis.ts'
import { VltavaError } from '../../model/errors.ts'
import { APPEND_TIMEOUT_MAX_MS } from '../../model/keys.ts'
import { RESPONSE_GRACE_MS } from '../cluster/peers.ts'
import type { FeatureContext } from '../feature/broker-feature.ts'
import type { TimerLog } from './timer-log.ts'
import type { WriteResult } from './timer-transaction.ts'

/** Even with the longest keys, this number of items fits into the header of a request. */
const ITEMS_PER_REQUEST_MAX = 200
/** The job is appended like a send with an id. It has no condition on the version of its key, or on the end of the log. */
const UNCONDITIONAL = {
  isIdGenerated: false,
  condition: 'none',
  expectedOffset: 0,
  expectedEpoch: -1,
} as const

export interface PublishedJobs {
  readonly stored: DueTimer[]
  /** The timers whose job was not stored, because its id was taken. */
  readonly duplicates: DueTimer[]
  /** The runs of schedules whose id only a queue without workers keeps taken. Their target still takes other timers. */
  readonly refused: { readonly timer: DueTimer; readonly reason: string }[]
  readonly failed: WriteResult[]
}

/**
 * Runs the three steps. Each of `writes` holds the due timers of one target partition, and `log` is their partition of the timer topic. It
 * throws if the timer topic fails; a target's failure is a result.
 */
export async function publishJobs(
  context: FeatureContext,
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
  const marked = current.map((write) => ({
    ...write,
    timers: write.timers.map((due) => ({
      ...due,
      entry: log.index.tables.get(write.topicId)!.get(due.entry)!,
    })),
  }))
  const published: PublishedJobs = { stored: [], duplicates: [], refused: [], failed: [] }
  const inFlight = marked.flatMap(({ timers }) => timers)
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
  { environment: { cpu } }: FeatureContext,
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
  { environment, peers }: FeatureContext,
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
