// Sends the client's appends: writes that the leader deduplicates by their id, and stores only if their condition holds. The
// `KeyDispatcher` queues and retries them. This class routes each *item* (the records of one append, with their id and condition) to its
// leader, sends `append` requests, and turns the outcomes into receipts and errors. Erasures of keys take the same path.
//
// A key's *version* is the log position of its latest record. A *call number* is a random number that a call stores in its batch, as the
// base sequence. An item's `earlier` is a previous item of the same call whose outcome is unknown, such as a round of an `update`. A *job*
// is a record for a queue (a share group), and a delayed one waits outside the log until it is due.

import { concatBytes, toByteString } from '../../base/bytes.ts'
import { fromWireError, type RequestOf, type ResponseOf } from '../../formats/protocol/api.ts'
import { eraseKeys } from '../../formats/protocol/erasure.ts'
import { read } from '../../formats/protocol/fetch.ts'
import { append } from '../../formats/protocol/keys.ts'
import {
  baseOffsetOf,
  baseSequenceOf,
  HEADER_BYTES,
  leaderEpochOf,
} from '../../formats/record/batch-format.ts'
import { partitionForKey } from '../../formats/record/key-partition.ts'
import type { Connection } from '../../io/net/connection.ts'
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import type { Offset, PartitionIndex } from '../../model/ids.ts'
import { idleQueueError } from '../../model/queues/jobs.ts'
import type { ClientContext } from '../cluster/client-context.ts'
import { leaderOf, type TopicView } from '../cluster/cluster-view.ts'
import { brokerTimeoutMs } from '../cluster/retry.ts'
import { requirePartitionExists } from '../cluster/start-position.ts'
import { warnIfStateExpires } from '../cluster/topic-warnings.ts'
import type { Receipt } from '../common/records.ts'
import { requireSameCluster } from '../common/token.ts'
import { BatchReceipt } from '../producer/producer-batch.ts'
import type { AppendItem } from './append-item.ts'
import {
  byPartition,
  type KeyApi,
  type MetadataCheck,
  mismatchedResponseError,
  type SentCall,
  type Target,
} from './key-call.ts'
import { fetchFreshTopic, Versions, versionError } from './versions.ts'

/** The receipt of the last record of an append. Its timestamp is the leader's time, and its `replicas` are empty. */
export interface AppendReceipt extends Receipt {
  /** The offset of the first record. */
  readonly firstOffset: Offset
  /** The version of the last record, for `ifVersion`. */
  readonly version: string
  /** Whether another call had already stored your `id`. The receipt is then that call's. */
  readonly duplicate: boolean
  /**
   * Set if the job or its original is delayed: when it is due, and the values by which `topic.job()` finds it. `sendId` tells it from
   * other jobs with the same id and encoded key. The offsets are then -1, and there is no version or token.
   */
  readonly delayed?: {
    readonly dueMs: number
    readonly id: string
    readonly key: string | null
    readonly sendId?: string
  }
}

type Sent = SentCall<AppendItem, AppendReceipt>
type Response = { readonly body: ResponseOf<typeof append> }
type WireTarget = Omit<RequestOf<typeof append>['partitions'][number], 'items'>
type WireItem = RequestOf<typeof append>['partitions'][number]['items'][number]
type ItemResult = ResponseOf<typeof append>['partitions'][number]['items'][number]

export class AppendApi implements KeyApi<AppendItem, AppendReceipt> {
  readonly api = append
  readonly #context: ClientContext
  readonly #versions: Versions

  constructor(context: ClientContext) {
    this.#context = context
    this.#versions = new Versions(context)
  }

  /**
   * Returns the item's partition and leader, or a function that must check fresh metadata before the item is routed again.
   * @param mayBeStored whether an earlier attempt may have appended the item
   */
  route(item: AppendItem, topic: TopicView, mayBeStored: boolean): Target | MetadataCheck {
    const { view } = this.#context.metadata
    const { condition, lastTarget, dependsOn } = item
    if (condition.type === 'version' || condition.type === 'absent')
      warnIfStateExpires(this.#context.warnings, topic)
    // A pinned item stays with the topic and partition of its last attempt. If that attempt may have been stored, only that log can
    // recognize the retry. And an expected end offset above 0 has a meaning only in that log.
    const isPinned =
      lastTarget !== null && (mayBeStored || (condition.type === 'end-offset' && condition.offset > 0))
    if (isPinned && lastTarget.topic.topicId !== topic.topicId) {
      const detail = `Topic "${topic.name}" was deleted and created again. Read it before you append to it.`
      throw new VltavaError('UNKNOWN_TOPIC_ID', detail, { retriable: false })
    }
    const partition = isPinned ? lastTarget.partition : partitionOf(item, topic)
    if (partition >= topic.partitions.length)
      return async () => {
        const { partitions } = await fetchFreshTopic(this.#context, item, [])
        requirePartitionExists(topic.name, partition, partitions.length)
      }
    if (dependsOn !== null) requireSameCluster(dependsOn, view.clusterId!)
    // This throws if the version cannot belong to this partition, and returns a function if only fresh metadata can tell.
    const check =
      condition.type === 'version' ? this.#versions.check(item, condition.version, topic, partition) : null
    if (check !== null) return check
    item.lastTarget = { topic, partition, broker: leaderOf(view, topic, partition) }
    return item.lastTarget
  }

  /** Sends the items in one request. Resolves to a function that reports each item's outcome. */
  async send(connection: Connection, calls: readonly Sent[], remainingMs: number): Promise<() => void> {
    const groups = byPartition(calls)
    const timeoutMs = Math.min(remainingMs, this.#context.settings.requestTimeoutMs)
    const request = calls[0]!.call.isErasure ? requestErasure : requestAppend
    const { body } = await request(connection, groups, timeoutMs)
    const results = body.partitions
    if (
      results.length !== groups.length ||
      results.some(({ error, items }, i) => error === null && items.length !== groups[i]!.length)
    )
      throw mismatchedResponseError(append.name)
    const authors = await findAuthors(connection, groups, results, timeoutMs)
    return () => {
      for (const [i, { error, items }] of results.entries()) {
        const refusal = error === null ? null : fromWireError(error)
        for (const [j, sent] of groups[i]!.entries())
          if (refusal === null) this.#report(sent, items[j]!, authors.get(sent) ?? 'other-call')
          else sent.fail(refusal, 'none')
      }
    }
  }

  /** No retry of the same call could resolve UNSUPPORTED_VERSION, even where a new call can. */
  afterFailure(_: AppendItem, { code, retriable }: VltavaError): 'fail' | 'back-off' {
    return retriable && code !== 'UNSUPPORTED_VERSION' ? 'back-off' : 'fail'
  }

  /**
   * Settles one item by its outcome. `refused` and `unknown` come with the leader's error. `lost` and `unwritten` are about the record that
   * the condition's version names. `stored` and `duplicate` normally give a receipt, and `dueMs` marks that of a delayed job.
   * The second argument of `fail` says what was stored: `none` by this attempt, `never` by any attempt, or `unknown`.
   */
  #report(sent: Sent, result: ItemResult, author: Author): void {
    const { outcome, error, nextOffset: offset, leaderEpoch } = result
    const { topic, partition } = sent.target
    if (outcome === 'refused' || outcome === 'unknown') {
      const cause = error === null ? mismatchedResponseError(append.name) : fromWireError(error)
      sent.fail(cause, outcome === 'refused' ? 'none' : 'unknown')
    } else if (outcome === 'lost') {
      sent.fail(versionError('names a record that was lost in a change of leader', 'TOKEN_TRUNCATED'), 'none')
    } else if (outcome === 'unwritten') {
      sent.fail(versionError('names a record beyond the end of the log'), 'none')
    } else if (result.dueMs !== undefined) {
      sent.succeed(this.#delayedReceipt(sent, result))
    } else if (result.idleQueue !== undefined) {
      // A broker of 0.6.0 calls the job a duplicate even if the queue that keeps its id taken is abandoned.
      sent.fail(idleQueueError(topic.name, result.idleQueue.groupId), 'none')
    } else {
      // A later `get()` of this client returns nothing older than this position.
      this.#context.lastPositions.advance(topic.topicId, partition, { offset, leaderEpoch })
      // In a conflict, the condition has failed. With `isFinal`, no earlier attempt of the item was stored either, and none still can be.
      if (outcome === 'conflict')
        sent.fail(this.#conflictError(sent, result), result.isFinal ? 'never' : 'none')
      else if (author === 'unknown') sent.fail(unknownAuthorError(sent), 'unknown')
      else
        sent.succeed(this.#receipt(sent, author === 'this-call' ? { ...result, outcome: 'stored' } : result))
    }
  }

  #receipt({ call, target }: Sent, result: ItemResult): AppendReceipt {
    const { baseOffset, nextOffset, leaderEpoch, timestampMs, outcome } = result
    const { topic, partition } = target
    const details = {
      clusterId: this.#context.metadata.view.clusterId!,
      topicId: topic.topicId,
      replicas: [],
    }
    const ack = { offset: nextOffset - 1, leaderEpoch, details }
    return Object.assign(new BatchReceipt({ topic: topic.name, partition }, ack, 0, timestampMs), {
      firstOffset: baseOffset,
      version: this.#versions.format(target, { offset: nextOffset, leaderEpoch }),
      // Only this call knows a generated id, so the original is its own.
      duplicate: outcome === 'duplicate' && !call.isIdGenerated,
    })
  }

  #delayedReceipt({ call, target }: Sent, { dueMs, sendId, outcome }: ItemResult): AppendReceipt {
    const delayed = {
      dueMs: dueMs!,
      id: this.#context.environment.cpu.decodeUtf8(call.id),
      key: call.key && toByteString(call.key),
      ...(sendId && { sendId: toByteString(sendId) }),
    }
    const receipt = new BatchReceipt(
      { topic: target.topic.name, partition: target.partition },
      { offset: -1, leaderEpoch: -1 },
      0,
      -1,
    )
    return Object.assign(receipt, {
      firstOffset: -1,
      version: '',
      duplicate: outcome === 'duplicate',
      delayed,
    })
  }

  #conflictError(
    { call: { condition }, target }: Sent,
    { nextOffset: offset, leaderEpoch }: ItemResult,
  ): VltavaError {
    const failed = (found: string): VltavaError =>
      new VltavaError(
        'CONDITION_FAILED',
        `Topic "${target.topic.name}": the condition failed, because ${found}.`,
      )
    if (condition.type === 'end-offset') {
      const found = `partition ${target.partition} ends at offset ${offset}, not ${condition.offset}`
      return Object.assign(failed(found), { endOffset: offset })
    }
    // In a conflict, the offset is that after the key's latest record, or 0 if the key is absent.
    const currentVersion = offset === 0 ? null : this.#versions.format(target, { offset, leaderEpoch })
    const found = currentVersion === null ? 'the key is absent' : `the key has the version ${currentVersion}`
    return Object.assign(failed(found), { currentVersion })
  }
}

function requestAppend(
  connection: Connection,
  groups: readonly Sent[][],
  timeoutMs: number,
): Promise<Response> {
  const partitions = groups.map((group) => toWirePartition(group, toWireItem))
  // One buffer, because each part of a payload is a write to the socket.
  const payload = [concatBytes(groups.flatMap((group) => group.map(({ call }) => call.batch)))]
  return connection.request(
    append,
    { timeoutMs: brokerTimeoutMs(timeoutMs), partitions },
    { payload, timeoutMs },
  )
}

function requestErasure(
  connection: Connection,
  groups: readonly Sent[][],
  timeoutMs: number,
): Promise<Response> {
  const partitions = groups.map((group) =>
    toWirePartition(group, ({ call }) => ({ key: call.key!, id: call.id, callNumber: call.callNumber })),
  )
  return connection.request(eraseKeys, { timeoutMs: brokerTimeoutMs(timeoutMs), partitions }, { timeoutMs })
}

function toWirePartition<Item>(
  group: readonly Sent[],
  toItem: (sent: Sent) => Item,
): WireTarget & { readonly items: Item[] } {
  const { topic, partition } = group[0]!.target
  const currentLeaderEpoch = topic.partitions[partition]!.leaderEpoch
  return { topicId: topic.topicId, partition, currentLeaderEpoch, items: group.map(toItem) }
}

function partitionOf(
  { partition, key, id, isIdGenerated, condition }: AppendItem,
  { name, partitions }: TopicView,
): PartitionIndex {
  if (partition !== undefined) return partition
  if (key === null && condition.type === 'end-offset' && partitions.length > 1) {
    const remedy = isIdGenerated ? 'a key or "partition"' : 'a key'
    const detail = `append: topic "${name}" has ${partitions.length} partitions, so "ifEndOffset" needs ${remedy}.`
    throw new VltavaError('INVALID_ARGUMENT', detail)
  }
  return partitionForKey(key ?? id, partitions.length)
}

function toWireItem({ call: { key, batch, isIdGenerated, condition, job } }: Sent): WireItem {
  const version = condition.type === 'version' ? condition.version : null
  return {
    key,
    batchBytes: batch.length,
    isIdGenerated,
    condition: condition.type,
    expectedOffset: condition.type === 'end-offset' ? condition.offset : (version?.offset ?? 0),
    expectedEpoch: version?.leaderEpoch ?? -1,
    job,
  }
}

/**
 * Who stored the *original*, the record that has an item's id. The leader calls an item a duplicate whenever the log has its id, even if an
 * earlier attempt of the same call put it there. The call number of the original (see `CALL_NUMBER_MAX`) tells the two apart.
 */
type Author = 'this-call' | 'other-call' | 'unknown'

/**
 * Returns the authors of the duplicates that their own calls may have stored. The leader has already decided this for a delayed job.
 * @param groups the items of a request by partition, in the order of `results`
 */
async function findAuthors(
  connection: Connection,
  groups: readonly (readonly Sent[])[],
  results: Response['body']['partitions'],
  timeoutMs: number,
): Promise<ReadonlyMap<Sent, Author>> {
  const authors = new Map<Sent, Author>()
  for (const [i, { error, items }] of results.entries())
    for (const [j, result] of error === null ? items.entries() : []) {
      if (result.outcome !== 'duplicate' || result.dueMs !== undefined) continue
      const sent = groups[i]![j]!
      const { callNumber, earlier, isErasure } = sent.call
      if (callNumber === undefined || !(sent.mayBeStored || earlier !== undefined)) continue
      // A broker of 0.6.0 returns no call number, and stores none in the erasure markers that it builds.
      const stored =
        result.callNumber ?? (isErasure ? -1 : await readCallNumber(connection, sent, result, timeoutMs))
      if (stored === null || (isErasure && stored < 0)) authors.set(sent, 'unknown')
      else authors.set(sent, stored === callNumber ? 'this-call' : 'other-call')
    }
  return authors
}

/** It is retriable, because a repeat of the call gets the receipt. */
function unknownAuthorError({ call }: Sent): VltavaError {
  const detail = `${call.limits.method}: the id is stored, but a response was lost, and release 0.6.0 does not tell whether this call stored it. Repeat the call to get the receipt, and upgrade the cluster.`
  return new VltavaError('UNSUPPORTED_VERSION', detail, { definite: false, retriable: true })
}

/** Resolves to null if the original is gone, or the client may not read it. After a retriable error, the whole request is repeated. */
async function readCallNumber(
  connection: Connection,
  { call, target: { topic, partition } }: Sent,
  { baseOffset, leaderEpoch }: ItemResult,
  timeoutMs: number,
): Promise<number | null> {
  const request = {
    topicId: topic.topicId,
    partition,
    currentLeaderEpoch: topic.partitions[partition]!.leaderEpoch,
    after: [],
    maxWaitMs: 0,
    from: { type: 'place', offset: baseOffset, leaderEpoch: -1 },
    limit: 1,
    maxBytes: call.batch.length,
    isolation: 'read_uncommitted',
  } as const
  try {
    const { payload } = await connection.request(read, request, { timeoutMs })
    const isOriginal =
      payload.length >= HEADER_BYTES &&
      baseOffsetOf(payload, 0) === baseOffset &&
      leaderEpochOf(payload, 0) === leaderEpoch
    return isOriginal ? baseSequenceOf(payload, 0) : null
  } catch (thrown) {
    const cause = toVltavaError(thrown)
    if (!cause.retriable) return null
    // Other items of the request may be stored.
    throw new VltavaError(cause.code, cause.message, { cause, definite: false })
  }
}
