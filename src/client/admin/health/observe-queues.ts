// The queues' part of a health check while a broker is too old to report its problems. A queue that cannot be checked is left out,
// because that broker is a finding anyway.
import type { Call } from '../../cluster/call.ts'
import { attemptWithin } from '../admin-call.ts'
import { fetchQueue } from '../queues/fetch-queue.ts'
import { fetchQueues } from '../queues/queue-admin.ts'
import type { StuckQueue } from './observation.ts'

/** Each queue takes a request to its coordinator, and one from there to the leaders. */
const CONCURRENT_DESCRIPTIONS = 16

/** Returns the queues whose dead letters cannot be written, as far as they are found until the deadline. Sorted by name. */
export async function observeQueues(call: Call): Promise<readonly StuckQueue[]> {
  const stuck: StuckQueue[] = []
  await attemptWithin(call, call.remainingMs, async (part, signal) => {
    const check = async ({ queue }: { readonly queue: string }): Promise<void> => {
      const { response } = await fetchQueue(part, queue)
      const [error] = response.topics.flatMap(({ partitions }) =>
        partitions.flatMap(({ status }) => status?.deadLetterError ?? []),
      )
      if (error !== undefined) stuck.push({ queue, error })
    }
    const queues = await fetchQueues(part)
    for (let i = 0; i < queues.length && !signal.aborted; i += CONCURRENT_DESCRIPTIONS)
      await Promise.allSettled(queues.slice(i, i + CONCURRENT_DESCRIPTIONS).map(check))
  })
  return stuck.toSorted((a, b) => (a.queue < b.queue ? -1 : 1))
}
