// Serves the lookups of offsets: `handle` for the native protocol, and `findOffset` and `endOfEpoch` for Kafka's protocol and for queues.
// The types with `local`, `tiered` and `upload` in their names ask for the bounds between the replica's disk and the object store.
//
// A `role` is one leadership of a partition on this broker, and `hasEnded` once that is over. A `bound` names the field of `role.bounds` at
// which the caller's reads end: `lastStableOffset` for read_committed, which is the default, and otherwise `highWatermark`.

import type { Clock } from '../../base/clock.ts'
import { type EpochEnd, startOfLaterEpochs } from '../../core/log/epoch-history.ts'
import { lacksRemoteEpochs } from '../../core/log/remote-part.ts'
import type { RequestOf, ResponseOf } from '../../formats/protocol/api.ts'
import type { listOffsets } from '../../formats/protocol/fetch.ts'
import type { TimestampAndOffset } from '../../io/storage/partition-log/timestamp-lookup.ts'
import { VltavaError } from '../../model/errors.ts'
import { type LeaderEpoch, type Offset, partitionKey } from '../../model/ids.ts'
import type { IsolationLevel } from '../../model/transactions.ts'
import { toPartitionError } from '../common/partition-error.ts'
import { ErasureLookup, unerased } from '../key-filter/unerased-log.ts'
import { toConsumerError } from '../object-storage/reads/remote-reads.ts'
import {
  estimatedEnd,
  HIDDEN_READ_MAX_BYTES,
  HIDDEN_SCAN_MAX_BYTES,
  mayHaveGapsFrom,
  ScanQueue,
  type Walk,
  type Walked,
  walkRecords,
} from '../partition/hidden-offsets.ts'
import { type LeaderRole, recoveredEndOffset } from '../partition/leader-role.ts'
import type { HostingContext, PartitionRegistry } from '../partition/partition-registry.ts'
import {
  blockingTransaction,
  type ConsumerBound,
  consumerBound,
  type Replica,
  type ReplicaBounds,
} from '../partition/replica-read.ts'
import {
  findMaxTimestamp,
  SEARCH_ATTEMPTS_MAX,
  searchOvertakenError,
  timestampSearchFor,
} from '../partition/timestamp-search.ts'

type Request = RequestOf<typeof listOffsets>
type PartitionRequest = Request['partitions'][number]
type Response = ResponseOf<typeof listOffsets>
type PartitionResponse = Response['partitions'][number]
type TargetPartition = Omit<PartitionRequest, 'spec'>

interface SearchedLog {
  readonly role: LeaderRole
  /** The leader's log as consumers read it: without the records of erased keys. */
  readonly readable: Replica
}

/** Kafka's lookup by time ends at the last stable offset. This one goes on, so that a reader gets no record from before the time. */
interface StartByTime {
  readonly type: 'start-by-time'
  readonly timestampMs: number
}

export type OffsetSpec =
  | PartitionRequest['spec']
  | StartByTime
  | { readonly type: 'max-timestamp' | 'earliest-local' | 'latest-tiered' | 'earliest-pending-upload' }

/** The longest that a lookup, and the requests behind it on a Kafka connection, wait for the log of a new partition. */
const LOG_CREATION_WAIT_MS = 2_000
/** What the partitions of one request may read together to count their records. */
const REQUEST_SCAN_MAX_BYTES = 4 * HIDDEN_SCAN_MAX_BYTES

/** Looks up the earliest or latest offset, or the offset for a timestamp, in partitions that this broker leads. */
export class ListOffsetsHandler {
  readonly #registry: PartitionRegistry
  readonly #clock: Clock
  readonly #scans = new ScanQueue()
  readonly #erasures = new ErasureLookup()

  constructor({ environment, registry }: HostingContext) {
    this.#clock = environment.clock
    this.#registry = registry
  }

  async handle(request: Request): Promise<Response> {
    return {
      partitions: await Promise.all(
        request.partitions.map((partition) => this.#handlePartition(partition, request)),
      ),
    }
  }

  /**
   * Returns an offset with its leader epoch. The timestamp is -1 unless the lookup is by time.
   * Metadata names the leader of a new partition before its log exists, and librdkafka hands NOT_LEADER_OR_FOLLOWER to the
   * application instead of retrying, so this waits for the log.
   * @param timeoutMs the longest wait for the object store
   */
  async findOffset(
    target: TargetPartition,
    spec: OffsetSpec,
    isolation?: IsolationLevel,
    timeoutMs?: number,
  ): Promise<(TimestampAndOffset & { readonly leaderEpoch: LeaderEpoch }) | null> {
    const key = partitionKey(target.topicId, target.partition)
    await this.#registry.whenLogCreated(key, LOG_CREATION_WAIT_MS, 'read')
    const role = this.#requireLeader(target)
    const found = await this.#lookUp(
      this.#searchedLog(target, role),
      spec,
      consumerBound(isolation),
      timeoutMs,
    )
    if (role.hasEnded) throw new VltavaError('NOT_LEADER_OR_FOLLOWER')
    return found === null ? null : { ...found, leaderEpoch: role.log.epochs.epochAt(found.offset) }
  }

  /** The end of the largest epoch at or below the given one; null if the log does not know the epoch yet. */
  endOfEpoch(target: TargetPartition, leaderEpoch: LeaderEpoch): EpochEnd | null {
    const { log } = this.#requireLeader(target)
    return log.epochs.endOffsetFor(leaderEpoch, log.logEndOffset)
  }

  #requireLeader({ topicId, partition, currentLeaderEpoch }: TargetPartition): LeaderRole {
    const role = this.#registry.require(partitionKey(topicId, partition)).requireLeader()
    role.checkEpoch(currentLeaderEpoch)
    return role
  }

  #searchedLog({ topicId, partition: index }: TargetPartition, role: LeaderRole): SearchedLog {
    const partition = this.#registry.require(partitionKey(topicId, index))
    return { role, readable: unerased(role, partition, this.#erasures) }
  }

  /**
   * Like `lookUpOffset`, but it also serves the flag `atRecovery` of a lookup of the latest offset. That flag asks where the log ended
   * right after the last forced recovery, so that a reader who starts there skips no record that was written since. The result is still no
   * higher than the ordinary latest offset. In a cluster without a forced recovery, the flag has no effect.
   */
  #lookUp(...args: Parameters<typeof lookUpOffset>): ReturnType<typeof lookUpOffset> {
    const [{ role }, spec] = args
    const { recovery } = this.#registry.appliedImage
    const lookup = lookUpOffset(...args)
    if (spec.type !== 'latest' || spec.atRecovery !== true || recovery === undefined) return lookup
    return lookup.then((end) => {
      requireEpochsFrom(role, recovery.leaderEpoch - 1)
      return {
        offset: Math.min(end!.offset, recoveredEndOffset(role, recovery.leaderEpoch)),
        timestampMs: -1,
      }
    })
  }

  /**
   * A *walk* counts the records that a consumer would get from an offset on, which offsets alone do not tell because of markers, aborts and
   * compaction. Walks that need reads run one at a time. One that needs the object store throws `wouldWait`, and is repeated outside that
   * queue.
   */
  #walk({ role, readable }: SearchedLog, walk: Walk): Promise<Walked> {
    const { fromOffset, untilOffset, count } = walk
    const lowestOffset = Math.min(fromOffset, Math.max(untilOffset, fromOffset - count))
    const run = (): Promise<Walked> => walkRecords(readable, walk)
    if (!mayHaveGapsFrom(readable, lowestOffset)) return run()
    return this.#scans.run(run).catch((thrown: unknown) => {
      const { remoteReads } = role
      if (remoteReads === undefined || thrown !== remoteReads.wouldWait) throw thrown
      return remoteReads.withMemory(HIDDEN_READ_MAX_BYTES, () =>
        walkRecords(readable, { ...walk, waitsForStore: true }),
      )
    })
  }

  /**
   * Looks up the offset of the spec. If the request has a *shift*, it then moves by a number of records, which takes a walk. A null
   * `offset` means that no record matches the timestamp. `counted` reports the walk if the request names a shift, or if the walk hit its
   * limit, so that `offset` is only an estimate.
   */
  async #handlePartition(
    request: PartitionRequest,
    { isolation, partitions }: Request,
  ): Promise<PartitionResponse> {
    try {
      const role = this.#requireLeader(request)
      const { spec } = request
      const bound = consumerBound(isolation)
      const boundsBefore = role.bounds
      const searchedEndOffset = boundsBefore[bound]
      const lookup: OffsetSpec = spec.type === 'timestamp' ? { ...spec, type: 'start-by-time' } : spec
      const log = this.#searchedLog(request, role)
      let offset = (await this.#lookUp(log, lookup, bound))?.offset ?? null
      // Without an offset, the consumer would start at the last stable offset, before records that are too old.
      if (offset === null && searchedEndOffset < boundsBefore.highWatermark)
        offset = Math.max(boundsBefore.highWatermark, role.log.logStartOffset)
      const shift = offset === null ? undefined : requestedShift(request, offset, role.bounds)
      let counted: Walked | undefined
      if (shift !== undefined) {
        const maxBytes = Math.min(HIDDEN_SCAN_MAX_BYTES, REQUEST_SCAN_MAX_BYTES / partitions.length)
        const walk = { ...shift, isolation: bound, maxBytes }
        const walked = await this.#walk(log, walk)
        offset = estimatedEnd(walk, walked)
        if (request.shift !== undefined || !walked.isComplete)
          counted = { offset: walked.offset, records: walked.records, isComplete: walked.isComplete }
      }
      if (role.hasEnded) throw new VltavaError('NOT_LEADER_OR_FOLLOWER')
      const { leaderEpoch, bounds } = role
      const { logStartOffset, lastStableOffset, logEndOffset } = bounds
      // If no record matches the timestamp, the consumer starts at the high watermark of this response. Report the end of the search as
      // that, or the consumer would skip the records that were committed during the search.
      const highWatermark = offset === null ? Math.max(searchedEndOffset, logStartOffset) : bounds[bound]
      const epochEnd = request.endOfEpoch !== undefined && {
        epochEndOffset: findEpochEnd(role, request.endOfEpoch),
      }
      const response = {
        error: null,
        offset,
        leaderEpoch,
        logStartOffset,
        highWatermark,
        logEndOffset,
        ...epochEnd,
        ...(counted && { counted }),
      }
      if (lastStableOffset >= highWatermark) return response
      const openTransaction = blockingTransaction(role.log, bounds, this.#clock.wallMs())
      return { ...response, lastStableOffset, openTransaction }
    } catch (thrown) {
      const error = toPartitionError(toConsumerError(thrown))
      return { error, offset: null, leaderEpoch: 0, logStartOffset: 0, highWatermark: 0, logEndOffset: 0 }
    }
  }
}

/** The shift that the request asks for, cut to the log. `minus` is a shift backward from the offset that the lookup has found. */
function requestedShift(
  { shift, spec }: PartitionRequest,
  foundOffset: Offset,
  { logStartOffset, highWatermark }: ReplicaBounds,
): PartitionRequest['shift'] {
  const inLog = (offset: Offset): Offset => Math.max(logStartOffset, Math.min(highWatermark, offset))
  if (shift !== undefined)
    return { fromOffset: inLog(shift.fromOffset), untilOffset: inLog(shift.untilOffset), count: shift.count }
  if (spec.type !== 'latest' || spec.minus === undefined) return undefined
  return { fromOffset: inLog(foundOffset), untilOffset: logStartOffset, count: spec.minus }
}

/**
 * After a failover, the new leader's high watermark may be below offsets that the old leader acknowledged. Until it reaches the
 * start of the new leader epoch, "latest" and timestamp lookups may be unavailable (REP-32).
 */
async function lookUpOffset(
  { role, readable }: SearchedLog,
  spec: OffsetSpec,
  bound: ConsumerBound,
  timeoutMs?: number,
): Promise<TimestampAndOffset | null> {
  const { log, stateMachine } = role
  // These four need no high watermark.
  if (spec.type === 'earliest') return { offset: log.logStartOffset, timestampMs: -1 }
  if (spec.type === 'earliest-local') return { offset: log.localLogStartOffset, timestampMs: -1 }
  if (spec.type === 'latest-tiered')
    return log.remoteRange && { offset: log.remoteRange.endOffset - 1, timestampMs: -1 }
  if (spec.type === 'earliest-pending-upload')
    return { offset: log.remoteRange?.endOffset ?? log.logStartOffset, timestampMs: -1 }
  const isCertain = role.highWatermark >= stateMachine.leaderEpochStartOffset
  const isByTime = spec.type === 'timestamp' || spec.type === 'start-by-time'
  if (!isByTime && !isCertain) throw offsetNotAvailableError(role)
  if (spec.type === 'latest') return { offset: role.bounds[bound], timestampMs: -1 }
  const find = timestampSearchFor(bound)
  const searchBound = spec.type === 'start-by-time' ? 'highWatermark' : bound
  for (let attempt = 0; attempt < SEARCH_ATTEMPTS_MAX; attempt++) {
    const { logStartOffset } = log
    const search = { endOffset: role.bounds[searchBound], timeoutMs }
    const found = await (isByTime
      ? find(readable, { ...search, timestampMs: spec.timestampMs })
      : findMaxTimestamp(readable, search))
    if (found === null && !isCertain) throw offsetNotAvailableError(role)
    // If retention deleted the match during the search, a record beyond the searched range may have taken its place.
    if (found !== null || log.logStartOffset === logStartOffset) return found
  }
  throw searchOvertakenError()
}

/** The offset at which the first leader epoch after `epoch` starts, or the log end offset if there is none. */
function findEpochEnd(role: LeaderRole, epoch: LeaderEpoch): Offset {
  requireEpochsFrom(role, epoch)
  return startOfLaterEpochs(role.log.epochs.entries, epoch) ?? role.log.logEndOffset
}

/** Throws if the history of the epoch may be in the object store, and the leader has not loaded it yet. */
function requireEpochsFrom({ log }: LeaderRole, epoch: LeaderEpoch): void {
  if (lacksRemoteEpochs(log) && epoch < log.epochs.entries[0]!.epoch)
    throw new VltavaError(
      'OFFSET_NOT_AVAILABLE',
      'The leader has yet to load its older epochs from the object store.',
    )
}

function offsetNotAvailableError(role: LeaderRole): VltavaError {
  const { leaderEpochStartOffset } = role.stateMachine
  return new VltavaError(
    'OFFSET_NOT_AVAILABLE',
    `The new leader has confirmed offsets up to ${role.highWatermark} of ${leaderEpochStartOffset} only; try again.`,
  )
}
