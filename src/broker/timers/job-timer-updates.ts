// Serves `update-job-timers` for one partition of the timer topic: looks up, adds and cancels the timers of delayed jobs that have an id
// (ADR 107). Such a timer holds the job's record until it is due, and is then published to the job's topic, its target. The handler
// responds only with committed state, and only once a write or a check has confirmed that this broker still leads.
//
// Each job carries the random *send id* of the call that sent it, which tells a retry from another job with the same id. A cancellation
// applies only to the job with its send id. An addition replaces an existing timer only if that job was cancelled or has ended
// (`replaces`). The addition's `freeBelow` shows the latter: all jobs with this id below that offset of the target partition have ended.

import { idHeaderOf } from '../../core/keys/index-batches.ts'
import { cancelled, refusalBy, replaces, sendIdOf } from '../../core/timers/publication.ts'
import { packTimers, storedKeyOf, type Timer } from '../../core/timers/stored-timer.ts'
import { readDueTime } from '../../core/timers/timer-headers.ts'
import type { RequestOf, ResponseOf } from '../../formats/protocol/api.ts'
import type { updateJobTimers } from '../../formats/protocol/peer/keys.ts'
import { RecordCursor } from '../../formats/record/batch-reader.ts'
import { partitionForKey } from '../../formats/record/key-partition.ts'
import { VltavaError } from '../../model/errors.ts'
import type { Offset, TopicId } from '../../model/ids.ts'
import { PUBLISHED_TIMER_HEADERS } from '../../model/timers.ts'
import { toPartitionError } from '../common/partition-error.ts'
import { type TimerContext, toTargetTopic } from './timer-context.ts'
import type { TimerShard } from './timer-shard.ts'

type Request = RequestOf<typeof updateJobTimers>
type Addition = NonNullable<Request['operations'][number]['add']>
export type JobTimersResponse = ResponseOf<typeof updateJobTimers>

export async function applyJobTimerUpdates(
  context: TimerContext,
  { log, writer }: TimerShard,
  { topicId, operations }: Request,
  payload: Uint8Array,
): Promise<JobTimersResponse> {
  const { cpu, clock } = context.environment
  const ids = operations.map(({ timerId }) => cpu.encodeUtf8(timerId))
  if (operations.some(({ add }) => add !== null)) await context.timerClock.refresh()
  const read = new Map<Offset, Timer>()
  const findEntries = () => ids.map((id) => log.index.find(topicId, id))
  // The index has only the offsets of timers, so read their records. It can change during a read, so repeat until all are read. There is no
  // await between the last lookup and the append.
  let entries = findEntries()
  for (; ; entries = findEntries()) {
    const unread = entries.flatMap((entry) => (entry === null || read.has(entry.offset) ? [] : entry))
    if (unread.length === 0) break
    const { timers, unreadable } = await log.readTimers(unread)
    if (unreadable.length > 0) throw unreadable[0]!.error
    for (const { entry, timer } of timers) read.set(entry.offset, { ...timer, key: null, value: null })
  }
  // `delayStartMs` is the time as the controllers have confirmed it, or null if they never have.
  const timestampMs = context.timerClock.delayStartMs() ?? Math.max(0, Math.ceil(clock.wallMs()))
  // `shortageFor` says which limit, if any, forbids another timer.
  const shortageFor = writer.admission(log.index)
  const changes: { readonly timer: Timer; readonly timestampMs: number }[] = []
  let payloadEnd = 0
  // Each operation starts from the `existing` job, and applies its cancellation and then its addition. With neither it is a lookup. `timer`
  // is the outcome, which is written only if it differs.
  const results = operations.map(({ add, cancel }, i) => {
    const found = read.get(entries[i]?.offset ?? -1)
    // A timer without `job` is not a delayed job, but an ordinary timer or a schedule with the same id.
    const existing = found?.job === undefined ? null : found
    let timer = existing && cancel ? cancelled(existing, cancel, timestampMs) : existing
    if (add !== null) {
      payloadEnd += add.batchBytes
      try {
        // `kindsOf` also counts the timers of open transactions. null says that this request belongs to no transaction.
        if (log.index.kindsOf(topicId, ids[i]!, null).includes('schedule'))
          throw new VltavaError(
            'INVALID_RECORD',
            `The delayed job would replace the schedule ${JSON.stringify(operations[i]!.timerId)}. Give the job or the schedule another id.`,
          )
        // false says that the new timer is not a schedule, which is a timer that repeats.
        const shortage = shortageFor(topicId, ids[i]!, false)
        if (shortage !== null)
          throw new VltavaError('POLICY_VIOLATION', `The delayed job cannot be stored: ${shortage}.`)
        const added = toTimer(
          context,
          { ...add, topicId, timerId: ids[i]! },
          payload.subarray(payloadEnd - add.batchBytes, payloadEnd),
        )
        if (existing === null || replaces(added, existing)) timer = added
      } catch (thrown) {
        return { error: toPartitionError(thrown), timer: null }
      }
    }
    if (timer !== existing) changes.push({ timer: timer!, timestampMs })
    return { error: null, timer: timer && { ...timer.job!, dueMs: timer.dueMs, sendId: sendIdOf(timer) } }
  })
  // A committed write proves the leadership. Without one, confirm it separately, and wait until the timers that were read are committed.
  if (changes.length > 0) await log.commit(packTimers(changes, cpu).map((builder) => builder.build()))
  else {
    await context.leadership.confirm(log.role)
    await log.whenCommitted(Math.max(0, ...entries.map((entry) => (entry?.offset ?? -1) + 1)))
  }
  // The index has a table for each target topic with timers in this partition.
  return { results, hasTimers: log.index.tables.has(topicId) }
}

/** @param batch the job's record, which the leader of the job's partition has validated */
function toTimer(
  { environment: { cpu }, timerClock, image }: TimerContext,
  {
    topicId,
    timerId,
    delay,
    freeBelow,
  }: Addition & { readonly topicId: TopicId; readonly timerId: Uint8Array },
  batch: Uint8Array,
): Timer {
  const topic = image().topics.get(topicId)
  if (topic === undefined)
    throw new VltavaError(
      'COORDINATOR_NOT_AVAILABLE',
      'The leader of the timers does not know the topic yet.',
    )
  const nowMs = timerClock.delayStartMs()
  if (nowMs === null)
    throw new VltavaError(
      'COORDINATOR_NOT_AVAILABLE',
      'A delay cannot begin until most controllers agree on the time. Check that they run and that their clocks are right.',
    )
  // `readDueTime` checks a given time against the longest delay. It returns the time, or a text that states the problem.
  const dueMs = delay.dueMs === null ? nowMs + delay.delayMs : readDueTime(String(delay.dueMs), null, nowMs)
  if (typeof dueMs === 'string') throw new VltavaError('INVALID_RECORD', `The delayed job ${dueMs}.`)
  const cursor = new RecordCursor(batch)
  cursor.next()
  const timer: Timer = {
    storedKey: storedKeyOf(cpu.encodeUtf8(topicId), timerId),
    dueMs,
    // A job without a key is partitioned by its id, which is in the header `vltava-id`.
    partition: partitionForKey(cursor.key() ?? idHeaderOf(cursor)!, topic.partitions.length),
    key: cursor.key(),
    value: cursor.value(),
    headers: cursor
      .headers(cpu)
      .filter(({ key }) => key !== PUBLISHED_TIMER_HEADERS.id && key !== PUBLISHED_TIMER_HEADERS.due),
    job: { state: 'pending', freeBelow },
  }
  // Checks whether the target topic would accept the record's partition, key and size.
  const refusal = refusalBy(toTargetTopic(topic), timer, cpu)
  if (refusal !== null) throw new VltavaError(refusal.code, `The delayed job ${refusal.problem}.`)
  return timer
}
