// Looks up the offsets of partitions at their leaders.

import type { Infer } from '../../base/schema.ts'
import { fromWireError } from '../../formats/protocol/api.ts'
import { listOffsets, type shiftSchema } from '../../formats/protocol/fetch.ts'
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import type { LeaderEpoch, Offset, PartitionIndex } from '../../model/ids.ts'
import type { IsolationLevel } from '../../model/transactions.ts'
import type { BlockingTransaction } from '../common/records.ts'
import { ATTEMPT_TIMEOUT_MS, type Call, fetchTopic, type TopicSnapshot, toBroker } from './call.ts'
import { type BrokerView, leaderOf, noLeaderError, type TopicView } from './cluster-view.ts'
import type { LogBounds, OffsetSpec } from './start-position.ts'

/** The offsets of one partition, as its leader reports them. */
export interface PartitionOffsets extends LogBounds {
  /** Where read_committed consumers stop: the first offset of the oldest open transaction, or else the high watermark. */
  readonly lastStableOffset: Offset
  /** The current leader epoch. */
  readonly leaderEpoch: LeaderEpoch
  /** The offset after the leader's last record, committed or not. */
  readonly logEndOffset: Offset
  /** With read_uncommitted: the transaction that holds `lastStableOffset` back, if there is one. */
  readonly openTransaction?: Omit<BlockingTransaction, 'transactionalId'> | undefined
}

/** The offsets of a partition after a count of records, which the leader may not have completed. */
export interface CountedOffsets extends PartitionOffsets {
  readonly counted?:
    | { readonly offset: Offset; readonly records: number; readonly isComplete: boolean }
    | undefined
}

/** A query that counts: it moves from an offset by `count` records, skipping markers and aborted records as a consumer would. */
type Shift = Infer<typeof shiftSchema> & { readonly type: 'shift' }

type OffsetQueries = ReadonlyMap<PartitionIndex, OffsetSpec | Shift>
export type OffsetResults = ReadonlyMap<PartitionIndex, CountedOffsets | VltavaError>

/** The queries for the end offsets of all partitions. */
export function endOffsetQueries({ partitions }: TopicView): OffsetQueries {
  return new Map(partitions.map(({ partition }) => [partition, { type: 'latest' }]))
}

/**
 * Queries the partition leaders, without retries. Rejects only with ABORTED: each partition gets offsets or an error. A leader reads only so
 * much for one request, so a long count of records takes several. They may use half of the call's time, and the result is then an estimate.
 */
export async function queryOffsets(
  call: Call,
  snapshot: TopicSnapshot,
  queries: OffsetQueries,
  isolation?: IsolationLevel,
): Promise<OffsetResults> {
  const reservedMs = call.remainingMs / 2
  const results = new Map<PartitionIndex, CountedOffsets | VltavaError>()
  let remaining = queries
  do {
    const unfinished = new Map<PartitionIndex, Shift>()
    for (const [partition, result] of await queryOffsetsOnce(call, snapshot, remaining, isolation)) {
      results.set(partition, result)
      const rest = result instanceof VltavaError ? null : restOfCount(remaining.get(partition)!, result)
      if (rest !== null) unfinished.set(partition, rest)
    }
    remaining = unfinished
  } while (remaining.size > 0 && call.remainingMs > reservedMs)
  return results
}

/**
 * The query that continues an incomplete count; null if there is none, or if it has made no progress. The first query may also be `latest`
 * with `minus`, which counts backward from the end.
 */
function restOfCount(query: OffsetSpec | Shift, { counted }: CountedOffsets): Shift | null {
  if (counted === undefined || counted.isComplete) return null
  const { fromOffset, untilOffset = 0, minus, count = minus! } = query as Partial<Shift> & { minus?: number }
  if (counted.offset === fromOffset) return null
  return { type: 'shift', fromOffset: counted.offset, untilOffset, count: count - counted.records }
}

/** Like `queryOffsets`, with a single request to each leader. */
export async function queryOffsetsOnce(
  call: Call,
  snapshot: TopicSnapshot,
  queries: OffsetQueries,
  isolation?: IsolationLevel,
): Promise<OffsetResults> {
  const { view, topic } = snapshot
  const results = new Map<PartitionIndex, CountedOffsets | VltavaError>()
  const byLeader = new Map<BrokerView, PartitionIndex[]>()
  for (const partition of queries.keys()) {
    const leader = leaderOf(view, topic, partition)
    const outdated = staleLeaderError(call, topic, partition, topic.partitions[partition]?.leaderEpoch)
    if (outdated !== null) {
      results.set(partition, outdated)
    } else if (leader === null) {
      results.set(partition, noLeaderError(view, topic.name, partition))
    } else {
      byLeader.set(leader, [...(byLeader.get(leader) ?? []), partition])
    }
  }
  await Promise.all(
    [...byLeader].map(async ([leader, partitions]) => {
      const responses = await queryLeader(call, leader, { snapshot, queries, partitions, isolation })
      for (const [i, partition] of partitions.entries()) {
        const response = responses[i]!
        const epoch = response instanceof VltavaError ? undefined : response.leaderEpoch
        results.set(partition, staleLeaderError(call, topic, partition, epoch) ?? response)
      }
    }),
  )
  call.abort.throwIfAborted()
  return results
}

/**
 * Retries `queryOffsets` with fresh metadata until all partitions succeed. Throws a non-retriable error, or the last attempt's.
 * @param args `isolation`: default read_committed, with which `highWatermark` is the last stable offset
 */
export function fetchOffsets(
  call: Call,
  topic: string,
  args: { readonly queriesFor: (topic: TopicView) => OffsetQueries; readonly isolation?: IsolationLevel },
): Promise<ReadonlyMap<PartitionIndex, CountedOffsets>> {
  return call.retry(async () => {
    const snapshot = await fetchTopic(call, topic)
    const results = await queryOffsets(call, snapshot, args.queriesFor(snapshot.topic), args.isolation)
    const errors = [...results.values()].filter((result) => result instanceof VltavaError)
    const error = errors.find(({ retriable }) => !retriable) ?? errors[0]
    return error ?? (results as ReadonlyMap<PartitionIndex, CountedOffsets>)
  })
}

/**
 * Returns FENCED_LEADER_EPOCH if the client already knows a later leader epoch than `epoch`, since a deposed leader may report stale
 * offsets. It is checked before the request and again after it, because newer metadata can arrive meanwhile.
 */
function staleLeaderError(
  { view }: Call,
  topic: TopicView,
  partition: PartitionIndex,
  epoch: LeaderEpoch | undefined,
): VltavaError | null {
  const known = view.topic(topic.name)
  if (epoch === undefined || known === null || known.topicId !== topic.topicId) return null
  const newest = known.partitions[partition]?.leaderEpoch ?? -1
  if (epoch >= newest) return null
  const detail = `Partition ${partition} of topic "${topic.name}" has a leader of epoch ${newest}; one of epoch ${epoch} does not count.`
  return new VltavaError('FENCED_LEADER_EPOCH', detail)
}

async function queryLeader(
  call: Call,
  leader: BrokerView,
  args: {
    readonly snapshot: TopicSnapshot
    readonly queries: OffsetQueries
    readonly isolation: IsolationLevel | undefined
    readonly partitions: readonly PartitionIndex[]
  },
): Promise<readonly (CountedOffsets | VltavaError)[]> {
  const { snapshot, queries, partitions, isolation } = args
  const { topicId, partitions: views } = snapshot.topic
  const body = {
    partitions: partitions.map((partition) => ({
      topicId,
      partition,
      currentLeaderEpoch: views[partition]!.leaderEpoch,
      ...toWireQuery(queries.get(partition)!),
    })),
    isolation,
  }
  try {
    const timeoutMs = Math.min(call.context.settings.requestTimeoutMs, ATTEMPT_TIMEOUT_MS)
    const response = await call.send(listOffsets, body, toBroker(leader, timeoutMs))
    if (response.partitions.length !== partitions.length) {
      const detail = `The answer is about ${response.partitions.length} partitions, not ${partitions.length}.`
      throw new VltavaError('PROTOCOL_VIOLATION', detail)
    }
    return response.partitions.map((result) =>
      result.error === null
        ? { ...result, lastStableOffset: result.lastStableOffset ?? result.highWatermark }
        : fromWireError(result.error),
    )
  } catch (thrown) {
    const error = toVltavaError(thrown)
    return partitions.map(() => error)
  }
}

function toWireQuery(query: OffsetSpec | Shift): {
  readonly spec: OffsetSpec
  readonly shift?: Infer<typeof shiftSchema>
} {
  if (query.type !== 'shift') return { spec: query }
  const { type: _type, ...shift } = query
  return { spec: { type: 'latest' }, shift }
}
