// Reads pending timers from the leaders of the timer topic's partitions, and merges their responses.

import type { Api, RequestOf } from '../../../formats/protocol/api.ts'
import { fromWireError } from '../../../formats/protocol/error-schema.ts'
import { countTimers, listTimers } from '../../../formats/protocol/timers/timers.ts'
import { partitionForKey } from '../../../formats/record/key-partition.ts'
import type { PartitionIndex } from '../../../model/ids.ts'
import { TIMERS_TOPIC } from '../../../model/topic-name.ts'
import { type Call, toLeader } from '../../cluster/call.ts'
import { COORDINATOR_TIMEOUT_MS } from '../../cluster/coordinator.ts'
import { freshestMetadata } from '../metadata-freshness.ts'
import type { PendingTimer, TimerCount } from './timer-types.ts'

/** Empty before the first delayed record. Throws if ACLs hide them, or if the target topic is hidden or missing. */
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
export async function* readPendingTimers(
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
