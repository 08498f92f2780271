// Implements `topic.get()`, which reads the latest record of a key. The `KeyDispatcher` batches and retries such lookups. It calls this
// class to choose the replica for each lookup, by the rules of `client.read()`, to send `get-keys` requests, and to read their responses.
//
// A replica responds only once it has reached certain log *positions*: those of the caller's consistency token (`after`), and the last
// position that this client has written or read in the partition. If a follower fails or stays behind, the lookup goes to the leader.

import { fromWireError, type ResponseOf } from '../../formats/protocol/api.ts'
import { getKeys } from '../../formats/protocol/keys.ts'
import { leaderEpochOf, nextOffsetOf } from '../../formats/record/batch-format.ts'
import { validateFetchedBatch } from '../../formats/record/batch-validation.ts'
import { partitionForKey } from '../../formats/record/key-partition.ts'
import type { Connection } from '../../io/net/connection.ts'
import { type EpochPosition, toVltavaError, VltavaError } from '../../model/errors.ts'
import type { NodeId } from '../../model/ids.ts'
import { CONSISTENCY_TOKEN_EPOCHS_MAX } from '../../model/limits.ts'
import type { ClientContext } from '../cluster/client-context.ts'
import { type BrokerView, leaderOf, type TopicView } from '../cluster/cluster-view.ts'
import { warnIfStateExpires } from '../cluster/topic-warnings.ts'
import type { ConsumerRecord } from '../common/records.ts'
import { BatchCursor } from '../consumer/consumer-batch.ts'
import { hostsOf, type ReadFrom } from '../reads/replica-choice.ts'
import { isTokenError, missingTokenRecordError, REPLICA_WAIT_MAX_MS } from '../reads/replica-read.ts'
import { positionsContradictingMetadata, type TokenPositions } from '../reads/token-positions.ts'
import { ReadRoutingCache } from '../session/read-routing-cache.ts'
import {
  byPartition,
  type KeyApi,
  type KeyCall,
  type MetadataCheck,
  mismatchedResponseError,
  type SentCall,
  type Target,
} from './key-call.ts'
import { fetchFreshTopic, Versions } from './versions.ts'

/** How long a follower may take beyond the request's wait, if the leader can take its place. */
const FOLLOWER_TIMEOUT_MARGIN_MS = 2_000

export interface Lookup extends KeyCall {
  readonly key: Uint8Array
  readonly after: TokenPositions | null
  /** Which replica may serve the lookup. A number is the id of a broker that the caller has named. */
  readonly readFrom: ReadFrom
  readonly linearizable: boolean
  /** Until when the chosen replica may catch up. */
  readonly waitEndMs: number
  /**
   * The failure of a replica that sends the next attempt to the leader. The leader normally serves the lookup in the replica's place. If
   * the caller named the broker, the leader is only asked whether the positions still exist.
   */
  replicaFailure: { readonly broker: BrokerView; readonly error: VltavaError } | null
}

export interface FoundRecord {
  readonly record: ConsumerRecord
  /** The consistency token of the record. A write with `ifVersion` succeeds only while this is the key's latest record. */
  readonly version: string
  /** The replica's high watermark at the lookup. The key has no later record below it. */
  readonly committed: EpochPosition
}

/**
 * One lookup in a request. If neither `succeed` nor `fail` is called, it is sent again without a backoff. The argument `'none'` of `fail`
 * says that the attempt had no effect.
 */
type Sent = SentCall<Lookup, FoundRecord | null>
type PartitionResult = ResponseOf<typeof getKeys>['partitions'][number]

/** Lookups in one partition that wait for the same positions. */
interface Group {
  readonly calls: readonly Sent[]
  readonly target: Target
  /** The last position that this client has written or read in the partition. It is the last entry of `after`. */
  readonly own: EpochPosition | undefined
  readonly after: readonly EpochPosition[]
}

export class GetApi implements KeyApi<Lookup, FoundRecord | null> {
  readonly api = getKeys
  /** While a request with this many calls is in flight, the dispatcher holds further calls back briefly, so that they share a request. */
  readonly lingerCallsMin: number
  readonly #context: ClientContext
  readonly #versions: Versions
  readonly #routing: ReadRoutingCache

  constructor(context: ClientContext, linearizable: boolean) {
    // A linearizable request costs the leader a round trip to each follower, which a larger request spreads over more calls.
    this.lingerCallsMin = linearizable ? 1 : Number.POSITIVE_INFINITY
    this.#context = context
    this.#versions = new Versions(context)
    this.#routing = new ReadRoutingCache(context)
  }

  /**
   * Returns the broker to ask. If the lookup contradicts the cached metadata, it returns a function that checks the latest metadata
   * instead.
   */
  route(lookup: Lookup, topic: TopicView): Target | MetadataCheck {
    const { view } = this.#context.metadata
    const { key, after, readFrom, replicaFailure } = lookup
    warnIfStateExpires(this.#context.warnings, topic)
    if (after !== null) {
      const mismatched = positionsContradictingMetadata(after, topic, view.clusterId!)
      if (mismatched.length > 0) return () => fetchFreshTopic(this.#context, lookup, mismatched)
    }
    const partition = partitionForKey(key, topic.partitions.length)
    const leader = leaderOf(view, topic, partition)
    if (readFrom === 'leader' || (replicaFailure !== null && leader !== null))
      return { topic, partition, broker: leader }
    lookup.replicaFailure = null
    if (typeof readFrom !== 'number')
      return { topic, partition, broker: this.#routing.chooseReplica(topic, partition, readFrom) ?? leader }
    if (hostsOf(view, topic.partitions[partition]!.replicas).includes(readFrom))
      return { topic, partition, broker: view.broker(readFrom) }
    return async () => {
      const fresh = await fetchFreshTopic(this.#context, lookup, [])
      // A standby is a node that copies every partition, but is in no list of replicas.
      if (!view.broker(readFrom)?.isStandby) requireReplica(fresh, key, readFrom)
    }
  }

  /** Decides what follows a failed attempt. `repeat` sends the lookup again without a backoff, which here means to the leader. */
  afterFailure(lookup: Lookup, error: VltavaError, target: Target): 'fail' | 'back-off' | 'repeat' {
    if (isTokenError(error)) return 'fail'
    const { readFrom, replicaFailure } = lookup
    const { broker, topic, partition } = target
    const isBehind = error.code === 'REPLICA_BEHIND'
    const isWaitOver = this.#context.environment.clock.monotonicMs() >= lookup.waitEndMs
    // A damaged log gets repaired.
    const retry = error.retriable || error.code === 'CORRUPT_MESSAGE' ? 'back-off' : 'fail'
    if (readFrom === 'leader') return isBehind && isWaitOver ? 'fail' : retry
    // The caller has named a broker, so no other may serve the lookup. Retries end with the wait, unless the error only means that the
    // client's leader epoch is outdated.
    if (typeof readFrom === 'number') {
      // Only the leader can tell a lost record from one that is still replicating.
      lookup.replicaFailure = isBehind && replicaFailure === null ? { broker: broker!, error } : null
      if (lookup.replicaFailure !== null) return 'repeat'
      return isWaitOver && error.code !== 'FENCED_LEADER_EPOCH' ? 'fail' : retry
    }
    // The client has chosen the replica. A follower that is merely behind gets until the end of the wait. After any other failure of a
    // follower, the leader takes its place.
    if (broker === null || isLeader(target) || (isBehind && !isWaitOver)) return retry
    lookup.replicaFailure = { broker, error }
    return leaderOf(this.#context.metadata.view, topic, partition) === null ? retry : 'repeat'
  }

  async send(connection: Connection, calls: readonly Sent[], remainingMs: number): Promise<() => void> {
    // A caller's token gets an entry of its own, so that a bad one fails no other call.
    const groups = [
      ...byPartition(calls.filter(({ call }) => call.after === null)),
      ...calls.filter(({ call }) => call.after !== null).map((sent) => [sent]),
    ].map((group) => this.#toGroup(group))
    const partitions = groups.map(({ calls: group, target: { topic, partition }, after }) => ({
      topicId: topic.topicId,
      partition,
      currentLeaderEpoch: topic.partitions[partition]!.leaderEpoch,
      after,
      keys: group.map(({ call }) => call.key),
    }))
    const { maxWaitMs, timeoutMs } = this.#timesOf(calls, remainingMs)
    const linearizable = calls.some(({ call }) => call.linearizable) || undefined
    const { body, payload } = await connection.request(
      getKeys,
      { maxWaitMs, partitions, linearizable },
      { timeoutMs },
    )
    const results = body.partitions
    if (
      results.length !== groups.length ||
      results.reduce((sum, one) => sum + payloadBytesOf(one), 0) !== payload.length
    )
      throw mismatchedResponseError(getKeys.name)
    return () => {
      let position = 0
      for (const [i, result] of results.entries()) {
        this.#reportGroup(groups[i]!, result, payload.subarray(position))
        position += payloadBytesOf(result)
      }
    }
  }

  #timesOf(
    calls: readonly Sent[],
    remainingMs: number,
  ): { readonly maxWaitMs: number; readonly timeoutMs: number } {
    const { environment, settings } = this.#context
    const nowMs = environment.clock.monotonicMs()
    let maxWaitMs = REPLICA_WAIT_MAX_MS
    let timeoutMs = Math.min(remainingMs, REPLICA_WAIT_MAX_MS + settings.requestTimeoutMs)
    for (const { call, target } of calls) {
      // The broker may wait for a quarter of a call's remaining time. A follower that the client has chosen times out after half of it,
      // which leaves the other half for the leader.
      const halfLeftMs = (call.limits.deadlineMs - nowMs) / 2
      maxWaitMs = Math.min(maxWaitMs, call.waitEndMs - nowMs, halfLeftMs / 2)
      if (typeof call.readFrom !== 'number' && !isLeader(target))
        timeoutMs = Math.min(timeoutMs, halfLeftMs, REPLICA_WAIT_MAX_MS + FOLLOWER_TIMEOUT_MARGIN_MS)
    }
    return { maxWaitMs: Math.max(0, Math.ceil(maxWaitMs)), timeoutMs: Math.max(1, Math.ceil(timeoutMs)) }
  }

  #toGroup(calls: readonly Sent[]): Group {
    const { call, target } = calls[0]!
    const given = call.after?.forPartition(target.topic.topicId, target.partition) ?? []
    const own = this.#context.lastPositions.get(target.topic.topicId, target.partition)
    const after = own === undefined ? given : [...given, own].slice(-CONSISTENCY_TOKEN_EPOCHS_MAX)
    return { calls, target, own, after }
  }

  /**
   * Settles the group's lookups. Each position has a verdict: the replica has `met` it or is `behind`, or the record is `lost` or was never
   * written. A key with a negative `batchBytes` and no error did not fit into the response, and is requested again.
   */
  #reportGroup({ calls, target, own, after }: Group, result: PartitionResult, payload: Uint8Array): void {
    const { lastPositions } = this.#context
    const { verdicts, committed, keys } = result
    const missing = verdicts.findIndex((verdict) => verdict === 'lost' || verdict === 'unwritten')
    const position = after[missing]
    if (position !== undefined && position === own) {
      // The caller did not name this position, so its loss is no error. The calls are sent again without it.
      lastPositions.forget(target.topic.topicId, target.partition, own)
      return
    }
    let error = result.error === null ? null : fromWireError(result.error)
    if (position !== undefined)
      error = missingTokenRecordError(position, { committed, isLost: verdicts[missing] === 'lost' })
    if (verdicts.includes('behind')) error ??= new VltavaError('REPLICA_BEHIND')
    if (keys.length !== calls.length) error ??= mismatchedResponseError(getKeys.name)
    if (error !== null) {
      for (const sent of calls) sent.fail(error, 'none')
      return
    }
    let start = 0
    for (const [i, { error: keyError, batchBytes }] of keys.entries()) {
      if (keyError !== null) calls[i]!.fail(fromWireError(keyError), 'none')
      else if (batchBytes >= 0)
        this.#reportKey(calls[i]!, payload.subarray(start, start + batchBytes), committed)
      start += Math.max(0, batchBytes)
    }
  }

  /** An empty `batch` means that the key has no record. The lookup then resolves to null, as it does for a tombstone. */
  #reportKey(sent: Sent, batch: Uint8Array, committed: EpochPosition): void {
    const { call, target } = sent
    if (call.replicaFailure !== null) {
      const { broker, error } = call.replicaFailure
      // The leader has shown that the positions exist, so the named broker is merely behind. The caller gets that broker's error.
      if (typeof call.readFrom === 'number' && call.readFrom !== target.broker!.brokerId) {
        sent.fail(error, 'none')
        return
      }
      // Only now that the leader has served the same call is the replica known to be the cause.
      if (error.code !== 'SERVER_BUSY' && error.code !== 'KEY_IN_TRANSACTION')
        this.#routing.avoidReplica(broker)
    }
    this.#context.lastPositions.advance(target.topic.topicId, target.partition, committed)
    try {
      sent.succeed(batch.length === 0 ? null : this.#decode(batch, target, committed))
    } catch (thrown) {
      sent.fail(toVltavaError(thrown), 'none')
    }
  }

  #decode(bytes: Uint8Array, target: Target, committed: EpochPosition): FoundRecord | null {
    const { cpu } = this.#context.environment
    validateFetchedBatch(bytes, 0, cpu)
    const leaderEpoch = leaderEpochOf(bytes, 0)
    const slice = {
      bytes,
      firstOffset: 0,
      nextOffset: nextOffsetOf(bytes, 0),
      leaderEpoch,
      topic: target.topic.name,
      partition: target.partition,
      decompressed: undefined,
      highWatermark: committed.offset,
    }
    const cursor = new BatchCursor(slice, cpu)
    if (!cursor.next()) throw mismatchedResponseError(getKeys.name)
    const record = cursor.record()
    if (record.value === null) return null
    const version = this.#versions.format(target, { offset: record.offset + 1, leaderEpoch })
    return { record, version, committed }
  }
}

function isLeader({ topic, partition, broker }: Target): boolean {
  return broker?.brokerId === topic.partitions[partition]!.leader
}

function payloadBytesOf({ keys }: PartitionResult): number {
  return keys.reduce((sum, { batchBytes }) => sum + Math.max(0, batchBytes), 0)
}

function requireReplica({ name, partitions }: TopicView, key: Uint8Array, brokerId: NodeId): void {
  const { partition, replicas } = partitions[partitionForKey(key, partitions.length)]!
  if (replicas.includes(brokerId)) return
  const detail = `Broker ${brokerId} has no replica of topic "${name}" partition ${partition}; read from one of ${replicas.join(', ')}.`
  throw new VltavaError('NOT_LEADER_OR_FOLLOWER', detail)
}
