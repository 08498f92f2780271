import { TIMER_PAGE_MAX } from '../../../model/limits.ts'
import { checkTopicName } from '../../../model/topic-name.ts'
import type { Call } from '../../cluster/call.ts'
import type { ClientContext } from '../../cluster/client-context.ts'
import { resolveOptions } from '../../common/options.ts'
import { requireTimerId } from '../../producer/timer-record.ts'
import { startCall } from '../admin-call.ts'
import { countPendingTimers, readPendingTimers } from './timer-queries.ts'
import {
  COUNT_TIMERS_OPTIONS,
  type CountTimersOptions,
  LIST_TIMERS_OPTIONS,
  type ListTimersOptions,
  type PendingTimer,
  STREAM_TIMERS_OPTIONS,
  type StreamTimersOptions,
  type TimerCount,
  type TimerList,
} from './timer-types.ts'

/**
 * Lists and counts schedules, and delayed records that are not published yet: `client.admin.timers`. To cancel one, call `cancelTimer` of a
 * typed topic or a producer.
 * @example
 * ```ts
 * import { createClient } from 'vltava/client'
 *
 * await using client = createClient({ bootstrap: '127.0.0.1:7101' })
 * const { timers } = await client.admin.timers.list({ topic: 'emails', limit: 10 })
 * for (const { timerId, dueMs } of timers) console.log(timerId, new Date(dueMs))
 * ```
 */
export class TimerAdmin {
  readonly #context: ClientContext

  constructor(context: ClientContext) {
    this.#context = context
  }

  /**
   * Lists the timers that are due first. Needs `read` on their topics.
   * @throws VltavaError TOPIC_AUTHORIZATION_FAILED for `topic`, or if ACLs hide every topic; UNKNOWN_TOPIC_OR_PARTITION,
   * INVALID_ARGUMENT, INVALID_TOPIC; the last error if a partition of the timer topic fails until `timeoutMs`
   */
  async list(options: ListTimersOptions = {}): Promise<TimerList> {
    const name = 'timers.list'
    const { topic, timerId, schedulesOnly, limit, ...rest } = resolveOptions(
      LIST_TIMERS_OPTIONS,
      options,
      name,
    )
    const call = startCall(this.#context, rest, name)
    const timers: PendingTimer[] = []
    for await (const timer of this.#read(
      () => call,
      { topic, timerId, schedulesOnly, limit: limit + 1 },
      name,
    )) {
      if (timers.length === limit) return { timers, hasMore: true }
      timers.push(timer)
    }
    return { timers, hasMore: false }
  }

  /**
   * Like `list`, but yields any number of timers in bounded memory, and `timeoutMs` applies to each request. A timer that is
   * replaced meanwhile may appear twice, or not at all.
   */
  async *stream(options: StreamTimersOptions = {}): AsyncGenerator<PendingTimer, void> {
    const name = 'timers.stream'
    const { topic, timerId, schedulesOnly, ...rest } = resolveOptions(STREAM_TIMERS_OPTIONS, options, name)
    const nextCall = (): Call => startCall(this.#context, rest, name)
    yield* this.#read(nextCall, { topic, timerId, schedulesOnly, limit: TIMER_PAGE_MAX }, name)
  }

  /**
   * Counts the timers of each topic that has any, sorted by name. It is cheap however many there are. Topics without `describe`
   * permission are left out.
   * @throws VltavaError as `list` does
   */
  async count(options: CountTimersOptions = {}): Promise<readonly TimerCount[]> {
    const { topic, ...rest } = resolveOptions(COUNT_TIMERS_OPTIONS, options, 'timers.count')
    if (topic !== null) checkTopicName(topic)
    return await countPendingTimers(startCall(this.#context, rest, 'timers.count'), topic)
  }

  #read(
    nextCall: () => Call,
    query: {
      readonly topic: string | null
      readonly timerId: string | null
      readonly schedulesOnly: boolean
      readonly limit: number
    },
    name: string,
  ): AsyncGenerator<PendingTimer, void> {
    const { topic, timerId, schedulesOnly, limit } = query
    return readPendingTimers(nextCall, {
      topic: topic === null ? null : checkTopicName(topic),
      id: timerId === null ? null : requireTimerId(timerId, this.#context.environment, name),
      limit: Math.min(limit, TIMER_PAGE_MAX),
      ...(schedulesOnly && { schedulesOnly }),
    })
  }
}
