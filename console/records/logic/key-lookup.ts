// Uses a topic's key index for the key of a search. The client's own `get` batches and follows tokens, which the page has no use
// and no room for.
import type { ConsumerRecord, PartitionIndex } from '../../../src/client/browser.ts'
import { Call, fetchTopic, type TopicSnapshot } from '../../../src/client/cluster/call.ts'
import type { ClientContext } from '../../../src/client/cluster/client-context.ts'
import { leaderOf, noLeaderError } from '../../../src/client/cluster/cluster-view.ts'
import { recordToken, topicIdentity } from '../../../src/client/common/token.ts'
import { fromWireError } from '../../../src/formats/protocol/api.ts'
import { getKeys } from '../../../src/formats/protocol/keys.ts'
import { leaderEpochOf } from '../../../src/formats/record/batch-format.ts'
import { readRecords } from '../../../src/formats/record/batch-reader.ts'
import { partitionForKey } from '../../../src/formats/record/key-partition.ts'
import { hasKeyIndex, LOOKUP_KEY_MAX_BYTES } from '../../../src/model/keys.ts'
import { byteForms } from './filter.ts'

const TIMEOUT_MS = 6_000

export interface KeyQuery {
  readonly context: ClientContext
  readonly topic: string
  /** As typed. */
  readonly key: string
}

export interface IndexedKey extends TopicSnapshot {
  /** The keys that the typed text can mean. */
  readonly keys: readonly Uint8Array[]
  /** The partition of each. */
  readonly partitions: readonly PartitionIndex[]
}

export interface LatestRecord {
  readonly record: ConsumerRecord
  readonly version: string
}

/** Null if the topic has no index, or the key is too long for a request. */
export async function locateKey({ context, topic, key }: KeyQuery): Promise<IndexedKey | null> {
  const keys = byteForms(key)
  if (key === '' || keys.some(({ length }) => length > LOOKUP_KEY_MAX_BYTES)) return null
  const found = await fetchTopic(new Call(context, TIMEOUT_MS), topic)
  if (!hasKeyIndex(found.topic.configs)) return null
  return {
    ...found,
    keys,
    partitions: keys.map((bytes) => partitionForKey(bytes, found.topic.partitions.length)),
  }
}

/** One attempt for the first form of the key that has a value. Null if the index cannot be used. */
export async function getLatest(query: KeyQuery): Promise<LatestRecord | 'absent' | null> {
  const located = await locateKey(query)
  if (located === null) return null
  const { context } = query
  const { view, topic, keys } = located
  for (const [i, partition] of located.partitions.entries()) {
    const leader = leaderOf(view, topic, partition)
    if (leader === null) throw noLeaderError(view, topic.name, partition)
    const currentLeaderEpoch = topic.partitions[partition]!.leaderEpoch
    const partitions = [
      { topicId: topic.topicId, partition, currentLeaderEpoch, after: [], keys: [keys[i]!] },
    ]
    const connection = await context.connections.dial(leader)
    const { body, payload } = await connection.request(
      getKeys,
      { maxWaitMs: 0, partitions, linearizable: true },
      { timeoutMs: TIMEOUT_MS },
    )
    const result = body.partitions[0]!
    const error = result.error ?? result.keys[0]!.error
    if (error !== null) throw fromWireError(error)
    if (result.keys[0]!.batchBytes === 0) continue
    if (payload.length === 0) throw new Error('The broker is too busy to return the record.')
    const record = {
      ...readRecords(payload, context.environment)[0]!,
      topic: topic.name,
      partition,
      leaderEpoch: leaderEpochOf(payload, 0),
    }
    return { record, version: recordToken(record, topicIdentity(view.clusterId!, topic)) }
  }
  return 'absent'
}
