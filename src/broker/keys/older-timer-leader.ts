// An erasure must first end the timers of its key. During a rolling upgrade, a partition of the timer topic may have a leader that runs
// 0.5.0, which cannot do that. Such a leader can list its timers, so an erasure is refused only if its key has one there.
import { toByteString } from '../../base/byte-string.ts'
import type { RequestOf, ResponseOf } from '../../formats/protocol/api.ts'
import { listTimers } from '../../formats/protocol/timers/timers.ts'
import { VltavaError } from '../../model/errors.ts'
import type { TopicId, TopicPartition } from '../../model/ids.ts'
import { TIMER_LISTED_KEY_MAX_BYTES, TIMER_PAGE_MAX } from '../../model/limits.ts'
import { TIMERS_TOPIC } from '../../model/topic-name.ts'
import type { BrokerContext } from '../feature/broker-feature.ts'

/**
 * Resolves to the refusal of each erasure whose key has a timer in the partition, and to null for the others.
 * @throws VltavaError if the timers cannot be listed by the deadline
 */
export async function refuseKeysWithTimers(
  { environment, peers, newestImage }: BrokerContext,
  timers: TopicPartition,
  erasures: readonly { readonly topicId: TopicId; readonly key: Uint8Array }[],
  deadlineMs: number,
): Promise<(VltavaError | null)[]> {
  const { partition } = timers
  // A listing has only the start of each key. So a long key is refused too if another key with the same start has a timer.
  const nameOf = (topicId: TopicId, key: Uint8Array): string =>
    `${topicId}/${toByteString(key.subarray(0, TIMER_LISTED_KEY_MAX_BYTES))}`
  const withoutTimers = new Set(erasures.map(({ topicId, key }) => nameOf(topicId, key)))
  for (const topicId of new Set(erasures.map((erasure) => erasure.topicId))) {
    const topic = newestImage().topics.get(topicId)?.name
    if (topic === undefined) continue
    let request: RequestOf<typeof listTimers> | null = {
      partition,
      topic,
      id: null,
      after: null,
      limit: TIMER_PAGE_MAX,
    }
    while (request !== null) {
      const timeoutMs = Math.ceil(deadlineMs - environment.clock.monotonicMs())
      if (timeoutMs <= 0)
        throw new VltavaError(
          'REQUEST_TIMED_OUT',
          'Its leader runs an older release, and has too many timers to search.',
        )
      const page: ResponseOf<typeof listTimers> = (
        await peers.toLeader(timers, listTimers, request, { timeoutMs })
      ).body
      for (const { key } of page.timers) if (key !== null) withoutTimers.delete(nameOf(topicId, key))
      request = page.next && { ...request, after: page.next }
    }
  }
  const detail = `The key was not erased: it has delayed records or schedules in partition ${partition} of ${TIMERS_TOPIC}, whose leader runs an older release that cannot end them. Cancel them, or erase the key once that broker is upgraded.`
  return erasures.map(({ topicId, key }) =>
    withoutTimers.has(nameOf(topicId, key)) ? null : new VltavaError('UNSUPPORTED_VERSION', detail),
  )
}
