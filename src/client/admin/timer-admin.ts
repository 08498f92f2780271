// `client.admin.timers`. It reads pending timers from the leaders of the timer topic's partitions, and merges their responses.
import { type Api, fromWireError, type RequestOf } from '../../formats/protocol/api.ts'
import { countTimers, listTimers } from '../../formats/protocol/timers.ts'
import { partitionForKey } from '../../formats/record/key-partition.ts'
import type { PartitionIndex } from '../../model/ids.ts'
import { TIMER_PAGE_MAX } from '../../model/limits.ts'
import type { TimerSchedule } from '../../model/timers.ts'
import { checkTopicName, TIMERS_TOPIC } from '../../model/topic-name.ts'
import { type Call, toLeader } from '../cluster/call.ts'
import type { ClientContext } from '../cluster/client-context.ts'
import { COORDINATOR_TIMEOUT_MS } from '../cluster/coordinator.ts'
import { booleanOption, integerOption, type OptionsInput, resolveOptions } from '../common/options.ts'
import { requireTimerId } from '../producer/timer-record.ts'
import { FILTER_OPTION, startCall, TIMEOUT_OPTIONS } from './admin-call.ts'
import { freshestMetadata } from './metadata-freshness.ts'

/** A delayed record that is not published yet, or the next run of a schedule. */
export interface PendingTimer {
  /** The topic that the record will be published to. */
  readonly topic: string
  /** The id with which to cancel or replace the timer. */
  readonly timerId: string
  /** When the record is due, in milliseconds since 1970. */
  readonly dueMs: number
  /** The partition that the sender chose; null if it chose none. */
  readonly partition: PartitionIndex | null
  /** The first 256 bytes of the record's key; null if it has none. */
  readonly key: Uint8Array | null
  /** The size of the record's value; null for a tombstone. */
  readonly valueBytes: number | null
  /** Present if the timer is a schedule. */
  readonly schedule?: TimerSchedule
}

/** The result of `timers.list`. */
export interface TimerList {
  /** The timers, the earliest first. */
  readonly timers: readonly PendingTimer[]
  /** Whether `limit` left some out. */
  readonly hasMore: boolean
}

/** The pending timers of one topic. */
export interface TimerCount {
  /** The topic that the records will be published to. */
  readonly topic: string
  /** The number of pending timers, including the blocked ones. */
  readonly pending: number
  /** The timers that are due, but that the topic does not take. The broker keeps trying. */
  readonly blocked: number
  /** Why one of them was not published; null if none is blocked. */
  readonly blockedReason: string | null
  /** The earliest due time, in milliseconds since 1970. */
  readonly nextDueMs: number
  /** How many of the pending timers are schedules. Absent if none is. */
  readonly schedules?: number
}

const COUNT_TIMERS_OPTIONS = {
  /** Only the timers of this topic. Default (null): all topics that ACLs do not hide. */
  topic: FILTER_OPTION,
  ...TIMEOUT_OPTIONS,
} as const

const STREAM_TIMERS_OPTIONS = {
  /** Only the timers with this id. Default (null): all. */
  timerId: FILTER_OPTION,
  /** Only the schedules. Default: false. */
  schedulesOnly: booleanOption(false),
  ...COUNT_TIMERS_OPTIONS,
} as const

export const LIST_TIMERS_OPTIONS = {
  /** The most timers to return. 1 to 10,000, default 100. */
  limit: integerOption({ min: 1, max: 10_000, fallback: 100 }),
  ...STREAM_TIMERS_OPTIONS,
} as const

/** The options of `timers.count`. All are optional. */
export type CountTimersOptions = OptionsInput<typeof COUNT_TIMERS_OPTIONS>
/** The options of `timers.stream`. All are optional. */
export type StreamTimersOptions = OptionsInput<typeof STREAM_TIMERS_OPTIONS>
/** The options of `timers.list`. All are optional. */
export type ListTimersOptions = OptionsInput<typeof LIST_TIMERS_OPTIONS>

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

/**
 * The partitions of the timer topic; empty before the first delayed record. Throws any error of the `target` topic, and an error of the
 * timer topic that is retriable or comes from ACLs.
 */
export async function timerPartitions(call: Call, target: string | null): Promise<readonly PartitionIndex[]> {
  const { topics } = await freshestMetadata(call, target === null ? [TIMERS_TOPIC] : [target, TIMERS_TOPIC])
  for (const topic of topics) {
    const error = topic.error && fromWireError(topic.error)
    if (!error) continue
    if (topic.name === target || error.retriable || error.code === 'TOPIC_AUTHORIZATION_FAILED') throw error
  }
  return topics.find(({ name }) => name === TIMERS_TOPIC)?.partitions.map(({ partition }) => partition) ?? []
}

export function askLeader<Request extends { readonly partition: PartitionIndex }, Response>(
  call: Call,
  api: Api<Request, Response>,
  body: NoInfer<Request>,
): Promise<Response> {
  return call.send(api, body, toLeader(TIMERS_TOPIC, body.partition, COORDINATOR_TIMEOUT_MS))
}

/** The topics with pending timers, sorted by name. */
export async function countPendingTimers(call: Call, target: string | null = null): Promise<TimerCount[]> {
  const partitions = await timerPartitions(call, target)
  const responses = await Promise.all(
    partitions.map((partition) => askLeader(call, countTimers, { partition })),
  )
  const counts = new Map<string, TimerCount>()
  for (const one of responses.flatMap(({ targets }) => targets)) {
    if (target !== null && one.topic !== target) continue
    const sum = counts.get(one.topic)
    const schedules = (one.schedules ?? 0) + (sum?.schedules ?? 0)
    counts.set(one.topic, {
      topic: one.topic,
      pending: one.pending + (sum?.pending ?? 0),
      blocked: one.blocked + (sum?.blocked ?? 0),
      blockedReason: one.blockedReason ?? sum?.blockedReason ?? null,
      nextDueMs: Math.min(one.nextDueMs, sum?.nextDueMs ?? one.nextDueMs),
      ...(schedules > 0 && { schedules }),
    })
  }
  return [...counts.values()].sort((a, b) => (a.topic < b.topic ? -1 : 1))
}

type PageRequest = Omit<RequestOf<typeof listTimers>, 'after'>

/**
 * Yields the pending timers by due time. It holds one page of each partition.
 * @param nextCall gives each request its deadline
 */
async function* readPendingTimers(
  nextCall: () => Call,
  query: Omit<PageRequest, 'partition'>,
): AsyncGenerator<PendingTimer, void> {
  const call = nextCall()
  const all = await timerPartitions(call, query.topic)
  const { cpu } = call.context.environment
  const partitions =
    query.id === null || all.length === 0 ? all : [partitionForKey(cpu.encodeUtf8(query.id), all.length)]
  const readers = partitions.map((partition) => readPartition(nextCall, { ...query, partition }))
  const heads = await Promise.all(readers.map(async (reader) => (await reader.next()).value))
  for (;;) {
    let earliest = -1
    for (const [i, head] of heads.entries())
      if (head !== undefined && (earliest < 0 || head.dueMs < heads[earliest]!.dueMs)) earliest = i
    if (earliest < 0) return
    yield heads[earliest]!
    heads[earliest] = (await readers[earliest]!.next()).value
  }
}

async function* readPartition(
  nextCall: () => Call,
  request: PageRequest,
): AsyncGenerator<PendingTimer, undefined> {
  let after: RequestOf<typeof listTimers>['after'] = null
  do {
    const body: RequestOf<typeof listTimers> = { ...request, after }
    const { timers, next } = await askLeader(nextCall(), listTimers, body)
    for (const { topic, id, schedule, ...rest } of timers)
      yield { topic, timerId: id, ...rest, ...(schedule && { schedule }) }
    after = next
  } while (after !== null)
}
