// Asks partition leaders about erasures. Erasing a key appends a marker to its topic, which hides the key's earlier records at once. The
// brokers remove the bytes later, and the erasure is complete when all have done so.
//
// Dead letters and their replays are copies of such records in other topics. Until the brokers have removed them (ADR 117), the client must
// not hand them out. A copy is erased if the topic that it came from (its *source*) has a later marker of its key, or if its own topic has
// one.
import { forEachConcurrently } from '../../base/async/concurrency.ts'
import { fromWireError, type ResponseOf } from '../../formats/protocol/api.ts'
import {
  describeErasure,
  type ErasureQuery,
  findErasures,
  groupBySource,
  mayBeErased,
  type RecordCopy,
  searchErased,
} from '../../formats/protocol/erasure.ts'
import { partitionForKey } from '../../formats/record/key-partition.ts'
import { type ErrorName, toVltavaError, VltavaError } from '../../model/errors.ts'
import type { NodeId, Offset, PartitionIndex, TopicId } from '../../model/ids.ts'
import { hasKeyIndex } from '../../model/keys.ts'
import { DEAD_LETTER_SOURCES_MAX } from '../../model/limits.ts'
import { parseCopySources } from '../../model/queues/dead-letter-format.ts'
import { parseResultSource } from '../../model/queues/result-source.ts'
import { checkTopicName } from '../../model/topic-name.ts'
import { ATTEMPT_TIMEOUT_MS, Call, fetchMetadata, fetchTopic, toBroker, toLeader } from '../cluster/call.ts'
import type { ClientContext } from '../cluster/client-context.ts'
import { ClusterView, leaderOf, type TopicView } from '../cluster/cluster-view.ts'
import type { ConsumerRecord } from '../common/records.ts'
import { OneShotReader } from '../session/one-shot-reader.ts'

/** A broker that may still have erased records. */
export interface PendingErasure {
  /** The id of the broker. */
  readonly brokerId: NodeId
  /**
   * `scheduled`: its replica has yet to remove them. `unreachable`: it is down, or could not check its files. `other-file`: they
   * may be in `path`, which is outside the topic's log.
   */
  readonly reason: 'scheduled' | 'unreachable' | 'other-file'
  /** With `other-file`: a file or directory, relative to the broker's data directory. Otherwise null. */
  readonly path: string | null
  /**
   * The topic that has a copy, such as a dead-letter topic or `__vltava_timers`. Absent for the erased topic itself, and for a topic
   * that the caller may not describe.
   */
  readonly topic?: string | undefined
}

/** How far the erasure of a key has come. */
export interface ErasureStatus {
  /** Whether every broker has confirmed that its files no longer have the erased records, or Vltava's copies of them. */
  readonly complete: boolean
  /** The partition of the key. */
  readonly partition: PartitionIndex
  /** The offset of the erasure marker. The key's records before it are erased. */
  readonly offset: Offset
  /** When the key was erased, in milliseconds since 1970; null if retention or compaction has removed the marker. */
  readonly erasedAtMs: number | null
  /** `erasedAtMs` plus the leader's `log.cleaner.erase.max.lag.ms`. */
  readonly dueAtMs: number | null
  /** Empty if the erasure is complete. */
  readonly pending: readonly PendingErasure[]
}

/** Resolves to null if the leader finds no erasure of the key. */
export async function fetchErasureStatus(
  call: Call,
  topic: string,
  query: { readonly key: Uint8Array; readonly offset: Offset | null },
): Promise<ErasureStatus | null> {
  const partition = partitionForKey(query.key, (await fetchTopic(call, topic)).topic.partitions.length)
  const { offset, erasedAtMs, maxLagMs, pending } = await call.exchange(
    toLeader(topic, partition),
    ({ target, send }) => send(describeErasure, { ...target, partition, ...query }),
  )
  if (offset === null) return null
  const times =
    erasedAtMs < 0 ? { erasedAtMs: null, dueAtMs: null } : { erasedAtMs, dueAtMs: erasedAtMs + maxLagMs }
  return { complete: pending.length === 0, partition, offset, ...times, pending }
}

const REQUESTS_IN_FLIGHT_MAX = 8

/**
 * After these errors, a copy counts as not erased. A topic that is gone or has no key index has no markers. And a caller without a
 * permission on the source must still be able to read its dead letters.
 */
const NOTHING_TO_FIND: ReadonlySet<ErrorName> = new Set<ErrorName>([
  'UNKNOWN_TOPIC_OR_PARTITION',
  'TOPIC_AUTHORIZATION_FAILED',
  'INVALID_TOPIC',
  'KEY_INDEX_REQUIRED',
])

interface Copy extends RecordCopy {
  readonly record: ConsumerRecord
}

/** Resolves to null if the topic does not exist, or is hidden from the caller. */
export type TopicLookup = (call: Call, name: string) => Promise<TopicView | null>

/**
 * Returns the records that are erased. It checks each record at its own position, and at the sources that its headers name. For a topic
 * without a key index, no request is sent, apart from those of `lookUp`.
 * @throws VltavaError if the leader of a partition does not respond within the call's timeout
 */
export async function findErasedCopies(
  call: Call,
  records: readonly ConsumerRecord[],
  lookUp: TopicLookup,
): Promise<ReadonlySet<ConsumerRecord>> {
  const copies = records.flatMap((record): Copy[] =>
    [record, ...parseCopySources(record)].map((source) => ({ record, key: record.key, source })),
  )
  return await findErased(call, copies, lookUp)
}

/**
 * Whether the record is the result or the progress of an erased job. If it lacks the job's key, only the brokers find that out.
 * Throws as `findErasedCopies` does.
 */
export async function isErasedResult(call: Call, record: ConsumerRecord): Promise<boolean> {
  // A job is a record of a queue. Its stored results and progress name it as their source, and so are checked like copies of it.
  const job = parseResultSource(record)
  return Boolean(job?.key) && (await findErased(call, [{ ...job!, record }], lookUpTopic)).size > 0
}

/**
 * Whether a record that a worker holds may have been erased by a marker that was deleted since, alone or with its topic. Ask after
 * `findErasedCopies`, because the deletion may come between the two. Throws as that function does.
 * @param topicId tells the record's topic from a later one with its name
 */
export async function mayHaveLostMarker(
  context: ClientContext,
  { topic: name, partition, offset, key }: ConsumerRecord,
  topicId: TopicId,
): Promise<boolean> {
  if (key === null || !mayHaveErasures(context, name)) return false
  const call = new Call(context, context.settings.requestTimeoutMs)
  try {
    const { topic } = await fetchTopic(call, name)
    // The query below names no key. It only gets `deletedMarker`, the offset of the last marker that a request has deleted at this leader.
    // Any earlier record may have been erased.
    if (topic.topicId !== topicId) return true
    return (
      offset < ((await queryLeader(call, topic, partition, { keys: [], records: [] }))?.deletedMarker ?? -1)
    )
  } catch (thrown) {
    if (toVltavaError(thrown).code === 'UNKNOWN_TOPIC_OR_PARTITION') return true
    throw thrown
  }
}

/**
 * Whether the record is a copy that the brokers have removed. A marker is deleted only after its copies, so this still tells of an erasure
 * that `findErasedCopies` has missed. Compaction leaves the same gap, but retention leaves none.
 */
export async function isRemovedCopy(context: ClientContext, record: ConsumerRecord): Promise<boolean> {
  const { topic, partition, offset: from } = record
  const policy = context.metadata.view.topic(topic)?.allConfigs.get('cleanup.policy')
  if (parseCopySources(record).length === 0 || policy?.includes('compact')) return false
  const reader = new OneShotReader(context)
  try {
    const page = await reader.read({ topic, partition, from, limit: 1, isolation: 'read_uncommitted' }, null)
    return page.nextOffset > from && page.records[0]?.offset !== from
  } catch (thrown) {
    if (['OFFSET_OUT_OF_RANGE', 'UNKNOWN_TOPIC_OR_PARTITION'].includes(toVltavaError(thrown).code))
      return false
    throw thrown
  } finally {
    reader.close()
  }
}

/** Whether the topic may have a key index, as far as the client's metadata says. */
export function mayHaveErasures({ metadata }: ClientContext, name: string): boolean {
  const topic = metadata.view.topic(name)
  return topic === null || hasKeyIndex(topic.allConfigs)
}

/** For a caller that uses the topic, and so keeps its metadata fresh. */
export const lookUpTopic: TopicLookup = async (call, name) =>
  call.view.topic(name) ?? (await fetchTopicIfVisible(call, name))

async function findErased(
  call: Call,
  copies: readonly Copy[],
  lookUp: TopicLookup,
): Promise<ReadonlySet<ConsumerRecord>> {
  const names = new Set(copies.filter(mayBeErased).map(({ source }) => source.topic))
  const indexed = new Map<string, TopicView>()
  await forEachConcurrently([...names], REQUESTS_IN_FLIGHT_MAX, async (name) => {
    const topic = await lookUp(call.renewed(), name)
    if (topic !== null && hasKeyIndex(topic.allConfigs)) indexed.set(name, topic)
  })
  const groups = groupBySource(copies, (name, key) => {
    const topic = indexed.get(name)
    return topic === undefined ? null : partitionForKey(key, topic.partitions.length)
  })
  const erased = new Set<ConsumerRecord>()
  await forEachConcurrently(groups, REQUESTS_IN_FLIGHT_MAX, async (group) => {
    const topic = indexed.get(group.topic)
    if (topic === undefined || group.partition >= topic.partitions.length) return
    // This generator yields the queries for one source partition, takes their responses, and returns the erased copies.
    const search = searchErased(group)
    let step = search.next()
    while (!step.done) {
      const response = await queryLeader(call.renewed(), topic, group.partition, step.value)
      if (response === null) return
      step = search.next(response)
    }
    for (const { record } of step.value) erased.add(record)
  })
  return erased
}

async function fetchTopicIfVisible(call: Call, name: string): Promise<TopicView | null> {
  try {
    const response = await fetchMetadata(call, [checkTopicName(name)])
    const error = response.topics[0]?.error
    if (error) throw fromWireError(error)
    const view = new ClusterView()
    view.applyResponse(response, call.context.environment.clock.monotonicMs(), () => true)
    return view.topic(name)
  } catch (thrown) {
    if (NOTHING_TO_FIND.has(toVltavaError(thrown).code)) return null
    throw thrown
  }
}

/** Fetches each topic once. */
export function cachingTopicLookup(known: TopicView): TopicLookup {
  const topics = new Map([[known.name, Promise.resolve<TopicView | null>(known)]])
  return (call, name) => {
    const topic = topics.get(name) ?? fetchTopicIfVisible(call, name)
    if (topics.size < DEAD_LETTER_SOURCES_MAX) topics.set(name, topic)
    return topic
  }
}

/** Resolves to null if there is nothing to find, which the errors in `NOTHING_TO_FIND` mean. */
async function queryLeader(
  call: Call,
  topic: TopicView,
  partition: PartitionIndex,
  query: ErasureQuery,
): Promise<ResponseOf<typeof findErasures> | null> {
  try {
    return await call.exchange(toKnownLeader(topic, partition), ({ target, send }) =>
      send(findErasures, { ...target, partition, ...query }),
    )
  } catch (thrown) {
    const cause = toVltavaError(thrown)
    if (NOTHING_TO_FIND.has(cause.code)) return null
    if (cause.code === 'ABORTED' || cause.code === 'CLOSED') throw cause
    const detail = `Partition ${partition} of "${topic.name}" must confirm that the records of dead letters or results are not erased. ${cause.message}`
    throw new VltavaError(cause.code, detail, { cause, definite: true })
  }
}

/**
 * A route whose first attempt goes to the cached leader, so that only retries fetch metadata. A worker may make this check for every
 * replayed record, and a metadata request each time would add a round trip.
 */
function toKnownLeader(topic: TopicView, partition: PartitionIndex): ReturnType<typeof toLeader> {
  let isFirst = true
  return {
    attempt(call, use) {
      const leader = isFirst ? leaderOf(call.view, topic, partition) : null
      isFirst = false
      if (leader === null) return toLeader(topic.name, partition, ATTEMPT_TIMEOUT_MS).attempt(call, use)
      const target = { topicId: topic.topicId, currentLeaderEpoch: topic.partitions[partition]!.leaderEpoch }
      return toBroker(leader, Math.min(ATTEMPT_TIMEOUT_MS, call.remainingMs)).attempt(
        call,
        (connection, ms) => use(connection, ms, target),
      )
    },
  }
}
