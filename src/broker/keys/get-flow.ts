// Handles the `get-keys` API: waits as `read` does, then looks up the latest record of each key below the high watermark.

import { forEachConcurrently } from '../../base/async/concurrency.ts'
import { concatBytes } from '../../base/bytes.ts'
import type { RequestOf, ResponseOf } from '../../formats/protocol/api.ts'
import type { getKeys } from '../../formats/protocol/keys.ts'
import { updateCrc } from '../../formats/record/batch-format.ts'
import type { Connection, OutgoingMessage } from '../../io/net/connection.ts'
import type { PendingResponse } from '../../io/net/pending-response.ts'
import { VltavaError } from '../../model/errors.ts'
import type { Offset } from '../../model/ids.ts'
import { BATCH_ABSOLUTE_MAX_BYTES } from '../../model/limits.ts'
import type { OffsetRange } from '../../model/object-storage/offset-ranges.ts'
import type { TopicCounters } from '../common/broker-counters.ts'
import { ConnectionReads, requireReadyReplica, whenReplicaReady } from '../fetch/point-read.ts'
import { readWithinBudget } from '../fetch/response-memory-budget.ts'
import { requireSameLog } from '../partition/replica-read.ts'
import {
  INDEX_WAIT_MAX_MS,
  indexRequiredError,
  type KeyContext,
  LOOKUPS_IN_FLIGHT_MAX,
  logChangedError,
  requireKeyCount,
  requireKeyPartition,
  toLookupError,
} from './key-context.ts'
import type { IndexedReplica } from './key-lookup.ts'

type Request = RequestOf<typeof getKeys>
type Response = Required<OutgoingMessage<ResponseOf<typeof getKeys>>>
type PartitionResponse = ResponseOf<typeof getKeys>['partitions'][number]
type KeyResult = PartitionResponse['keys'][number]

/** The size limit of a response. The first record is returned even if it is larger. */
const RESPONSE_MAX_BYTES = 1024 * 1024
const RESERVED_BYTES_PER_KEY = 32 * 1024
/** The result for a key that did not fit into the response. */
const DEFERRED: KeyResult = { error: null, batchBytes: -1 }

/** A replica at the high watermark at which its keys are read. */
interface Snapshot extends IndexedReplica, OffsetRange {
  readonly lastStableOffset: Offset
  readonly counters: TopicCounters
  /**
   * Throws if a lookup may have missed a record: since the snapshot, the replica's role has ended, the log was truncated, the index has
   * withdrawn entries (which raises its `revision`), or compaction has advanced beyond the snapshot's end.
   */
  requireIntact(): void
}

interface KeyRead {
  readonly snapshot: Snapshot
  readonly key: Uint8Array
  result: KeyResult
  batch: Uint8Array | null
}

interface PreparedPartition extends Omit<PartitionResponse, 'keys'> {
  readonly reads: readonly KeyRead[]
}

export class GetHandler {
  readonly #context: KeyContext
  readonly #connectionReads = new ConnectionReads()

  constructor(context: KeyContext) {
    this.#context = context
  }

  async handle(request: Request, connection: Connection, response: PendingResponse): Promise<Response> {
    const { partitions } = request
    const keyCount = partitions.reduce((sum, { keys }) => sum + keys.length, 0)
    requireKeyCount(keyCount)
    const prepared = await Promise.all(
      partitions.map((target) => this.#prepare(target, request, connection).catch(failedPartition)),
    )
    const maxBytes = Math.min(RESPONSE_MAX_BYTES, (keyCount + 1) * RESERVED_BYTES_PER_KEY)
    const options = {
      budget: this.#context.budget,
      connection,
      response,
      priority: 'tailing',
      maxBytes,
    } as const
    return await this.#connectionReads.enqueue(connection, () =>
      readWithinBudget(options, () => this.#readAll(prepared, maxBytes, request)),
    )
  }

  /**
   * Waits until the replica has the records of the client's token (`after`), and its key index has reached the high watermark. Then takes
   * the snapshot for the partition's keys. `verdicts` says for each position of the token whether the replica has it; unless all are `met`,
   * no key is read. A `linearizable` request first proves that this broker is still the leader.
   */
  async #prepare(
    target: Request['partitions'][number],
    { maxWaitMs, linearizable }: Request,
    connection: Connection,
  ): Promise<PreparedPartition> {
    const { registry, indexes, environment, leadership } = this.#context
    const { currentLeaderEpoch, after } = target
    const partition = registry.require(registry.keyOf(target.topicId, target.partition))
    // Pose as a read of the last record, because such a read waits until a new leader knows how much is committed.
    const request = {
      currentLeaderEpoch,
      after,
      maxWaitMs,
      from: { type: 'last', count: 1 },
      isolation: 'read_uncommitted',
    } as const
    await whenReplicaReady(partition, request, { clock: environment.clock, connection })
    const leader = linearizable === true ? partition.requireLeader() : null
    if (leader !== null) await leadership.confirm(leader)
    const index = partition.keyIndex
    const deadlineMs = environment.clock.monotonicMs() + INDEX_WAIT_MAX_MS
    if (index !== null)
      while (index.coveredBelow < partition.highWatermark) await indexes.whenAdvanced(index, deadlineMs)
    if (leader?.hasEnded) throw new VltavaError('NOT_LEADER_OR_FOLLOWER')
    const { replica, tokenCheckResults: verdicts } = requireReadyReplica(partition, request)
    if (index === null) throw indexRequiredError(this.#context, target, 'get')
    const { log, bounds, truncations } = replica
    const endOffset = bounds.highWatermark
    const committed = { offset: endOffset, leaderEpoch: log.epochs.epochAt(endOffset - 1) }
    if (verdicts.some((verdict) => verdict !== 'met')) return { error: null, verdicts, committed, reads: [] }
    const { revision } = index
    const { compactedBelow } = log.compaction
    // A follower may have copied a compacted part that ends beyond its high watermark. A key's record may have been removed there in favor
    // of a later one that the lookup does not reach, so the key would look absent.
    if (partition.leader === null && compactedBelow > endOffset)
      throw new VltavaError('REPLICA_BEHIND', 'The replica has not yet copied the compacted part of the log.')
    const requireIntact = (): void => {
      requireSameLog(replica, { truncations })
      if (revision !== index.revision || log.compaction.compactedBelow > Math.max(endOffset, compactedBelow))
        throw logChangedError()
    }
    const snapshot = {
      replica,
      index,
      startOffset: bounds.logStartOffset,
      endOffset,
      lastStableOffset: bounds.lastStableOffset,
      requireIntact,
      counters: this.#context.counters.topic(target.topicId),
    }
    return {
      error: null,
      verdicts,
      committed,
      reads: target.keys.map((key) => ({ snapshot, key, result: DEFERRED, batch: null })),
    }
  }

  /** Looks up the keys until the response is full. `batchBytes` is 0 for an absent or deleted key, and -1 for one that was not read. */
  async #readAll(
    prepared: readonly PreparedPartition[],
    maxBytes: number,
    { linearizable }: Request,
  ): Promise<Response> {
    const { lookup, environment } = this.#context
    const allReads = prepared.flatMap(({ reads }) => reads)
    let sizeBytes = 0
    let isFull = false
    await forEachConcurrently(allReads, LOOKUPS_IN_FLIGHT_MAX, async (read) => {
      if (isFull) return
      const { snapshot, key } = read
      const { log } = snapshot.replica
      try {
        requireKeyPartition(this.#context, log, key)
        const found = await lookup.latestRecord(snapshot, key, snapshot.endOffset, snapshot.lastStableOffset)
        snapshot.requireIntact()
        // The key may only seem absent: since the snapshot, it may have got a newer record, and retention may have deleted the older one.
        if (found === null && log.logStartOffset > snapshot.startOffset) throw logChangedError()
        const batch = found === null || found.cursor.valueBytes < 0 ? null : found.batch
        const batchBytes = batch?.length ?? 0
        if (batchBytes > BATCH_ABSOLUTE_MAX_BYTES) throw tooLargeError(batchBytes)
        isFull ||= sizeBytes > 0 && sizeBytes + batchBytes > maxBytes
        if (isFull) return
        sizeBytes += batchBytes
        read.batch = batch && updateCrc(batch, environment.cpu)
        read.result = { error: null, batchBytes }
        snapshot.counters.keyLookups++
        snapshot.counters.messagesOut += batch === null ? 0 : 1
        snapshot.counters.bytesOut += batchBytes
      } catch (thrown) {
        read.result = { error: toLookupError(thrown), batchBytes: -1 }
      }
    })
    const partitions = prepared.map(({ error, verdicts, committed, reads }) => ({
      error,
      verdicts,
      committed,
      keys: reads.map(({ result }) => result),
    }))
    const batches = allReads.map(({ batch }) => batch).filter((batch) => batch !== null)
    return { body: { partitions, linearizable }, payload: batches.length === 0 ? [] : [concatBytes(batches)] }
  }
}

function failedPartition(thrown: unknown): PreparedPartition {
  return { error: toLookupError(thrown), verdicts: [], committed: { offset: 0, leaderEpoch: -1 }, reads: [] }
}

function tooLargeError(sizeBytes: number): VltavaError {
  return new VltavaError(
    'MESSAGE_TOO_LARGE',
    `The key's record has ${sizeBytes} bytes uncompressed; get returns at most ${BATCH_ABSOLUTE_MAX_BYTES}. Read it with a consumer.`,
  )
}
