// Finds the schedules that the deletion of a user will end. The brokers end them by themselves, so a partition of the timer topic that
// does not respond only shortens the list: it must not keep anybody from revoking a user's access.
import { listTimers } from '../../../formats/protocol/timers/timers.ts'
import { VltavaError } from '../../../model/errors.ts'
import type { PartitionIndex } from '../../../model/ids.ts'
import { TIMER_PAGE_MAX } from '../../../model/limits.ts'
import type { Call } from '../../cluster/call.ts'
import { attemptWithin } from '../admin-call.ts'
import { askLeader, timerPartitions } from './timer-queries.ts'
import type { PendingTimer } from './timer-types.ts'

/** The longest delay of the deletion, unless half of the call's time is less. */
const SEARCH_MAX_MS = 5_000
/** The search stops at this many schedules, which bounds the memory of the result. */
const SCHEDULES_MAX = 10_000

/** The result of `users.delete`. */
export interface DeletedUser {
  /** The schedules that have ended with the user, as they were just before the deletion. */
  readonly schedules: readonly PendingTimer[]
  /** false if `schedules` may lack some, because a broker did not list them in time, ACLs hid them, or there were over 10,000. */
  readonly isComplete: boolean
}

/** @throws VltavaError UNSUPPORTED_VERSION if a broker would keep a schedule running; ABORTED, CLOSED */
export async function findUserSchedules(call: Call, name: string): Promise<DeletedUser> {
  const principal = `User:${name}`
  const schedules: PendingTimer[] = []
  const surviving: PendingTimer[] = []
  const search = async (part: Call, partition: PartitionIndex): Promise<boolean> => {
    const query = { partition, topic: null, id: null, limit: TIMER_PAGE_MAX, schedulesOnly: true, principal }
    for (let page = await askLeader(part, listTimers, { ...query, after: null }); ; ) {
      const found = page.endsWithUser ? schedules : surviving
      for (const { id, ...timer } of page.timers)
        if (timer.schedule?.principal === principal) found.push({ ...timer, timerId: id } as PendingTimer)
      if (page.next === null || found.length > SCHEDULES_MAX) return page.next === null && found === schedules
      page = await askLeader(part, listTimers, { ...query, after: page.next })
    }
  }
  const outcome = await attemptWithin(call, Math.min(SEARCH_MAX_MS, call.remainingMs / 2), async (part) => {
    const partitions = await timerPartitions(part, null)
    const results = await Promise.allSettled(partitions.map((partition) => search(part, partition)))
    return results.every((result) => result.status === 'fulfilled' && result.value)
  })
  const [survivor] = surviving
  if (survivor !== undefined)
    throw new VltavaError(
      'UNSUPPORTED_VERSION',
      `User ${JSON.stringify(name)} was not deleted: its schedule ${JSON.stringify(survivor.timerId)} of topic ${survivor.topic} is on a broker whose release would keep it running. Cancel the user's schedules, which "vltava timer list --schedules" shows, or upgrade the brokers.`,
    )
  return { schedules: schedules.toSorted((a, b) => a.dueMs - b.dueMs), isComplete: outcome === true }
}
