// Serves `cancel-timer` for one partition of the timer topic. Unlike a cancellation that is produced, it reports whether it was in time.
// That takes no clock: a publication begins with an append to this partition, so the order of the log decides which came first.
import { cancelled, sendIdOf } from '../../core/timers/publication.ts'
import { buildTombstones, packTimers } from '../../core/timers/stored-timer.ts'
import { CANCELLED } from '../../core/timers/timer-table.ts'
import type { RequestOf, ResponseOf } from '../../formats/protocol/api.ts'
import type { cancelPendingTimer } from '../../formats/protocol/timers/timers.ts'
import { VltavaError } from '../../model/errors.ts'
import type { LeaderRole } from '../partition/leader-role.ts'
import type { ReadTimer, TimerLog } from './timer-log.ts'
import type { TimerWriterOptions } from './timer-writer.ts'

export type TimerCancellationResponse = ResponseOf<typeof cancelPendingTimer>

export interface TimerCancellation extends RequestOf<typeof cancelPendingTimer> {
  readonly confirmLeadership: (role: LeaderRole) => Promise<void>
}

export async function cancelTimerInLog(
  options: TimerWriterOptions,
  log: TimerLog,
  { topic, id, dueMs, confirmLeadership }: TimerCancellation,
): Promise<TimerCancellationResponse> {
  const topicId = options.image().topicIds.get(topic)
  if (topicId === undefined)
    throw new VltavaError('UNKNOWN_TOPIC_ID', `This broker knows no topic "${topic}".`)
  const encodedId = options.environment.cpu.encodeUtf8(id)
  let read: ReadTimer | undefined
  // The index can change during a read, so repeat the lookup. There is no await between the last one and the append.
  for (;;) {
    const entry = log.index.find(topicId, encodedId)
    const isPending = entry !== null && (entry.flags & CANCELLED) === 0
    if (!isPending || entry.dueMs !== (dueMs ?? entry.dueMs)) {
      // A deposed leader lacks the newest timers, and a failover could still lose what the index has seen.
      await confirmLeadership(log.role)
      await log.whenCommitted(log.index.endOffset)
      return { outcome: isPending ? 'replaced' : 'not-found' }
    }
    if (read?.entry.offset === entry.offset) return await endTimer(options, log, read)
    const { timers, unreadable } = await log.readTimers([entry])
    if (unreadable.length > 0) throw unreadable[0]!.error
    read = timers[0]
  }
}

/** Also ends a timer whose publication has begun, because that may fail, and would then be repeated. Appends before its first await. */
async function endTimer(
  { environment: { cpu, clock }, timerClock }: TimerWriterOptions,
  log: TimerLog,
  { entry, timer }: ReadTimer,
): Promise<TimerCancellationResponse> {
  const isPublishing = timer.job?.state === 'publishing' || log.index.isBeingPublished(entry)
  const timestampMs = timerClock.delayStartMs() ?? Math.max(0, Math.ceil(clock.wallMs()))
  // A delayed job keeps its send id, so that its status reports the cancellation and a retry of its send stores nothing.
  await log.commit(
    timer.job?.state === 'pending'
      ? packTimers([{ timer: cancelled(timer, sendIdOf(timer), timestampMs), timestampMs }], cpu).map(
          (builder) => builder.build(),
        )
      : [buildTombstones([timer.storedKey], timestampMs, cpu)],
  )
  // A schedule has ended even if one last run follows.
  return { outcome: isPublishing && timer.schedule === undefined ? 'too-late' : 'cancelled' }
}
