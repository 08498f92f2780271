// Handles produce requests: it appends each partition's batches, and responds once they are as durable as `acks` requires. With acks=all, a
// batch takes this way, from native-handlers.ts or Kafka's listener:
//
// 1. This file finds the partition (partition/partition-registry.ts) and its leader (partition/partition.ts). Before its append, a
//    partition may have to wait for its log to be created, for the metadata of the client's leader epoch, for the verification of its
//    transaction, and for a turn to decompress (batch-compression.ts). The methods from `#appendWhenHosted` to `#append` are those steps.
//    Usually none of them waits, and the whole request is appended synchronously.
// 2. partition/leader-role.ts validates the batch, and appends it to the log. The top of io/storage/partition-log/partition-log.ts has its
//    way to the disk. An `AppendedPartition` then waits for the commit (partition/delayed-requests.ts).
// 3. The log's `observer.onLogEndAdvanced`, which partition/local-logs.ts wires to `Partition.logEndMoved`, reports that the batch can be
//    read, for a small batch while its write is still in flight. That wakes the followers' fetches, and fetch/fetch-handler.ts and
//    fetch/follower-fetch.ts send them the batch.
// 4. On each follower, following/replica-fetcher.ts gives the response to partition/follower-role.ts, which appends it. The next fetch
//    reports the fsync. If the fsync ends after that fetch has left, a notification reports it.
// 5. fetch/follower-fetch.ts passes that report to partition/leader-role.ts, which also learns of the leader's own fsync. Once all in-sync
//    replicas have fsynced the batch, its state machine moves the high watermark, and its `apply` settles the `AppendedPartition`. The
//    response is sent when every partition has a result.
import { deferred } from '../../base/async/promises.ts'
import { concatBytes, equalNullableBytes } from '../../base/bytes.ts'
import type { Timer } from '../../base/clock.ts'
import type { ChecksumsAndCodecs } from '../../base/cpu.ts'
import type { RequestOf, ResponseOf } from '../../formats/protocol/api.ts'
import type { produce } from '../../formats/protocol/produce.ts'
import { decompressRecords } from '../../formats/record/batch-compression.ts'
import {
  baseOffsetOf,
  batchSizeOf,
  HEADER_BYTES,
  isEmptyBatch,
  isTransactional,
  MAGIC,
  magicOf,
  producerEpochOf,
  producerIdOf,
} from '../../formats/record/batch-format.ts'
import { RecordCursor } from '../../formats/record/batch-reader.ts'
import { type RecordError, refusedRecordsOf } from '../../formats/record/batch-validation.ts'
import type { KeyIndex } from '../../io/storage/keys/key-index.ts'
import type { KeyIndexes } from '../../io/storage/keys/key-indexes.ts'
import type { LeaderAppendResult } from '../../io/storage/partition-log/partition-log.ts'
import { type ErrorName, toVltavaError, VltavaError } from '../../model/errors.ts'
import type { Offset, PartitionKey } from '../../model/ids.ts'
import { RECORD_ERRORS_MAX } from '../../model/limits.ts'
import { MEMORY_BYTES_PER_ITEM } from '../../model/memory-budgets.ts'
import type { TransactionVersion } from '../../model/transactions.ts'
import { ACTIONS } from '../../security/acl/actions.ts'
import {
  authorizeEntriesByTopic,
  type Policy,
  policy,
  throwIfDenied,
} from '../../security/acl/native-policy.ts'
import type { Permissions } from '../../security/acl/permissions.ts'
import type { TopicCounters } from '../common/broker-counters.ts'
import { toPartitionError } from '../common/partition-error.ts'
import { type PendingAck, type WriteListener, WriteWatcher } from '../partition/delayed-requests.ts'
import { enforcedKeyPartition, type LeaderRole } from '../partition/leader-role.ts'
import type { Partition } from '../partition/partition.ts'
import type { HostingContext } from '../partition/partition-registry.ts'
import type { Replica } from '../partition/replica-read.ts'
import type { ConverterName } from '../partition/role-context.ts'
import type { TransactionVerification, VerificationGuard } from '../partition/verification-guards.ts'
import {
  BatchRecompressor,
  DecompressionScheduler,
  type Recompression,
  recompressionFor,
} from './batch-compression.ts'

type Request = RequestOf<typeof produce>
/** Only Kafka's protocol has a field for `recordErrors`. */
type PartitionResponse = ResponseOf<typeof produce>['partitions'][number] & {
  readonly recordErrors?: readonly RecordError[]
}
type Response = { readonly partitions: readonly PartitionResponse[] }

/**
 * How long a batch may wait for this broker to learn its leader epoch. The broker's metadata is usually only milliseconds behind
 * the client's. A broker that has lost the controller must not keep the batch from the next leader.
 */
export const LEADER_EPOCH_WAIT_MAX_MS = 500

const REJECTED_RECORD_ERRORS: ReadonlySet<ErrorName> = new Set([
  'CORRUPT_MESSAGE',
  'INVALID_RECORD',
  'INVALID_TIMESTAMP',
  'MESSAGE_TOO_LARGE',
])

export interface PartitionAppend extends Omit<Request['partitions'][number], 'batchesBytes'> {
  /** The log writes offsets into this buffer and keeps it, without a copy. */
  readonly batches: Uint8Array
  /** Whether more batches are likely to follow at once, and should share a write, fetch and fsync with these. */
  readonly expectsMore?: boolean
  /** Whether the client may reuse sequence numbers. `batches` must then be one batch, and a duplicate is compared with the stored one. */
  readonly mayReuseSequences?: boolean
}

export interface ProduceOptions {
  readonly permissions: Permissions
  /** `permissions` cannot name the sender, because all unrestricted callers share one instance. */
  readonly principal: string
  readonly acks: -1 | 0 | 1
  readonly timeoutMs: number
  /** The caller has checked that the client may write to this id. */
  readonly transactionalId?: string | null
  /** Default 2. */
  readonly transactionVersion?: TransactionVersion
}

/** What the broker's features add to an append. */
interface ProduceFeatures {
  readonly verifier: TransactionVerification
  /** A topic whose limits name a converter takes no records unless that converter is here. */
  readonly converters?: Readonly<Record<ConverterName, BatchConverter>>
  /** Delays responses while a topic's key index is behind its log. If it is absent, producers never wait for an index. */
  readonly backpressure?: IndexBackpressure
}

/** What all produce requests of a broker share. */
interface ProduceContext extends HostingContext, ProduceFeatures {
  readonly scheduler: DecompressionScheduler
  readonly recompressor: BatchRecompressor
}

/** `handle` takes a request of the native protocol. Kafka's listener decodes its own requests, and calls `append`. */
export class ProduceHandler {
  readonly #context: ProduceContext

  constructor(context: HostingContext, features: ProduceFeatures) {
    const { environment } = context
    const scheduler = new DecompressionScheduler(environment.clock)
    this.#context = { ...context, ...features, scheduler, recompressor: new BatchRecompressor(environment) }
  }

  handle(
    request: Request,
    payload: Uint8Array,
    permissions: Permissions,
    principal: string,
  ): Promise<Response> {
    let length = 0
    for (const { batchesBytes } of request.partitions) length += batchesBytes
    if (length !== payload.length) {
      throw new VltavaError(
        'INVALID_REQUEST',
        `The payload has ${payload.length} bytes, the partitions name ${length}.`,
      )
    }
    let position = 0
    const appends = request.partitions.map(
      ({ topicId, partition, currentLeaderEpoch, pipelined, batchesBytes }) => {
        const batches = payload.subarray(position, position + batchesBytes)
        position += batchesBytes
        return { topicId, partition, currentLeaderEpoch, pipelined, batches }
      },
    )
    const { acks, timeoutMs, transactionalId } = request
    return this.append(appends, { acks, timeoutMs, transactionalId, permissions, principal })
  }

  /** The results are in the order of `appends`. Once they are known, the message that holds the batches may be reused. */
  append(appends: readonly PartitionAppend[], options: ProduceOptions): Promise<Response> {
    const response = new ProduceOperation(this.#context, options).run(appends)
    const { backpressure } = this.#context
    return options.acks === 0 || !backpressure
      ? response
      : backpressure.delay(response, appends, options.timeoutMs)
  }
}

interface HostedAppend {
  readonly target: PartitionAppend
  /** The position in the request. */
  readonly index: number
  readonly partition: Partition
  readonly counters: TopicCounters
  readonly transaction: TransactionalAppend | null
}

/** One produce request. Its partitions share one promise, one timer for the deadline, and a count of missing results. */
class ProduceOperation {
  readonly acks: Request['acks']
  readonly #context: ProduceContext
  readonly #request: ProduceOptions
  readonly #timeoutMs: number
  /** The timeout runs from the arrival of the request, so it includes the wait for the leader epoch. */
  readonly #deadlineMs: number
  readonly #result = deferred<Response>()
  readonly #writes = new WriteWatcher()
  readonly #appended: AppendedPartition[] = []
  #appends: readonly PartitionAppend[] = []
  #responses: PartitionResponse[] = []
  #pendingCount = 0
  #recordErrorsLeft = RECORD_ERRORS_MAX
  #lastWriteNotified: Promise<void> | null = null
  #deadlineTimer: Timer | null = null

  constructor(context: ProduceContext, request: ProduceOptions) {
    const { acks, timeoutMs } = request
    this.#request = request
    this.acks = acks
    this.#context = context
    this.#timeoutMs = timeoutMs
    this.#deadlineMs = context.environment.clock.monotonicMs() + timeoutMs
  }

  /** Appends in one synchronous loop, so that the partitions can share a write. */
  run(appends: readonly PartitionAppend[]): Promise<Response> {
    if (appends.length === 0) return Promise.resolve({ partitions: [] })
    this.#appends = appends
    this.#responses = new Array(appends.length)
    this.#pendingCount = appends.length
    this.#context.environment.listenerCapacity?.memoryPool?.hold(this.#objectsBytes)
    for (let index = 0; index < appends.length; index++) this.#appendWhenHosted(appends[index]!, index)
    return this.#result.promise
  }

  #appendWhenHosted(target: PartitionAppend, index: number): void {
    const { registry } = this.#context
    const key = registry.keyOf(target.topicId, target.partition)
    const logCreated = registry.whenLogCreated(key, this.#timeoutMs)
    if (logCreated === null) this.#appendWhenEpochKnown(key, target, index)
    else logCreated.then(this.#appendWhenEpochKnown.bind(this, key, target, index)).catch(this.#result.reject)
  }

  #appendWhenEpochKnown(key: PartitionKey, target: PartitionAppend, index: number): void {
    let partition: Partition
    try {
      partition = this.#context.registry.require(key)
    } catch (thrown) {
      this.fail(index, thrown)
      return
    }
    const counters = this.#context.counters.topic(target.topicId)
    counters.produceRequests++
    const append = { target, index, partition, counters, transaction: null }
    const waitMs = Math.min(this.#timeoutMs, LEADER_EPOCH_WAIT_MAX_MS)
    const epochKnown = partition.whenEpochKnown(target.currentLeaderEpoch, waitMs)
    if (epochKnown === null) this.#appendWhenVerified(append)
    else epochKnown.then(this.#appendWhenVerified.bind(this, append)).catch(this.#result.reject)
  }

  /**
   * A transaction may write to a partition only after its coordinator has confirmed that. All batches of the transaction wait for the
   * same confirmation, so they resume in order (TX-03).
   */
  #appendWhenVerified(append: HostedAppend): void {
    const { batches } = append.target
    if (!isTransactionalAppend(batches)) {
      this.#appendInTurn(append)
      return
    }
    try {
      const transaction = guardAppend(
        requireWritableLeader(append),
        batches,
        this.#request,
        this.#context.verifier,
      )
      const { verification } = transaction.guard
      const resume = (): void => this.#appendInTurn({ ...append, transaction })
      if (verification === null) resume()
      else verification.then(resume).catch((thrown: unknown) => this.#reject(append, thrown))
    } catch (thrown) {
      this.#reject(append, thrown)
    }
  }

  /** Batches that must be decompressed or converted can take long, so they wait for their turn in the scheduler. */
  #appendInTurn(append: HostedAppend): void {
    const { scheduler, recompressor } = this.#context
    const { key } = append.partition
    const { batches } = append.target
    try {
      if (scheduler.isExempt(key, batches) && recompressionOf(append) === null && !hasConverter(append))
        this.#append(append, null)
      else {
        scheduler.run(key, {
          batches,
          mayUseThread: () => recompressor.mayUseThread(recompressionOf(append)),
          run: () => this.#runTurn(append),
        })
      }
    } catch (thrown) {
      this.#reject(append, thrown)
    }
  }

  /** Recompresses the batches if the topic demands it, and appends them. Returns a promise while a thread compresses them. */
  #runTurn(append: HostedAppend): Promise<void> | undefined {
    const { target, counters } = append
    try {
      const recompression = hasConverter(append) ? null : recompressionOf(append)
      if (recompression === null) {
        this.#append(append, null)
        return undefined
      }
      const request = { batches: target.batches, acks: this.acks, counters }
      const role = requireWritableLeader(append)
      const { limits } = role
      const recompressed = this.#context.recompressor.recompress(role, request, recompression)
      if (recompressed instanceof Promise) {
        return recompressed
          .then((batches) => {
            const leader = requireWritableLeader(append)
            // The topic may have begun to get a key index during the compression. Each key must then be in its right partition, which the
            // earlier validation did not check.
            if (enforcedKeyPartition(leader.limits) && !enforcedKeyPartition(limits))
              leader.validate(batches, this.acks)
            this.#append(append, batches)
          })
          .catch((thrown: unknown) => this.#reject(append, thrown))
      }
      this.#append(append, recompressed)
    } catch (thrown) {
      this.#reject(append, thrown)
    }
    return undefined
  }

  /**
   * Appends the batches of one partition, and starts the wait for their acknowledgement. It looks up the leader itself, because the
   * leadership may have ended during an earlier step. It has no closures, whose context every append would have to allocate.
   * @param recompressed validated batches that replace those of the request
   */
  #append(append: HostedAppend, recompressed: Uint8Array | null): void {
    const { target, transaction } = append
    const role = requireWritableLeader(append)
    const converter = this.#converterOf(role)
    if (target.expectsMore === true) role.log.coalesceAppends()
    if (converter !== null) {
      const result = converter.append(role, toConverterAppend(append, role, this.#request))
      if (result instanceof Promise)
        result.then(this.#onAppended.bind(this, append, role)).catch(this.#reject.bind(this, append))
      else this.#onAppended(append, role, result)
      return
    }
    const batches = recompressed ?? target.batches
    if (recompressed === null) role.validate(batches, this.acks)
    const appended = role.appendValidated(batches, this.acks, target.pipelined, transaction?.version)
    if (recompressed !== null)
      this.#context.recompressor.holdGrowth(batches.length - target.batches.length, appended.written)
    if (appended.isDuplicate && target.mayReuseSequences === true)
      requireSameRecords(role, batches, appended, this.#context.environment.cpu)
        .then(this.#onAppended.bind(this, append, role, appended))
        .catch(this.#reject.bind(this, append))
    else this.#onAppended(append, role, appended)
  }

  #converterOf({ limits }: LeaderRole): BatchConverter | null {
    if (!limits.converter) return null
    const converter = this.#context.converters?.[limits.converter]
    if (converter === undefined) throw new VltavaError('INVALID_TOPIC')
    return converter
  }

  #onAppended(
    { target, index, counters }: HostedAppend,
    role: LeaderRole,
    appended: LeaderAppendResult,
  ): void {
    if (!appended.isDuplicate) counters.messagesIn += appended.endOffset - appended.baseOffset
    counters.bytesIn += target.batches.length
    this.#awaitAcks(new AppendedPartition(this, index, role, appended, counters), appended.written)
  }

  /**
   * The outcome of the write reaches the partition as `onWriteSucceeded` or `onWriteFailed`. With acks=all it also waits for its commit.
   */
  #awaitAcks(partition: AppendedPartition, written: Promise<void>): void {
    const notified = this.#writes.watch(written, partition)
    // Partitions that share a write get the same promise, which needs only one handler.
    if (notified !== this.#lastWriteNotified) notified.catch(this.#result.reject)
    this.#lastWriteNotified = notified
    if (this.acks !== -1) return
    this.#appended.push(partition)
    this.#deadlineTimer ??= this.#startDeadlineTimer()
    partition.awaitCommit()
  }

  #startDeadlineTimer(): Timer {
    const { clock } = this.#context.environment
    return clock.setTimer(this.#deadlineMs - clock.monotonicMs(), () => {
      // A partition that is appended after the deadline needs a new timer.
      this.#deadlineTimer = null
      for (const partition of this.#appended) partition.expire()
    })
  }

  #reject({ target, index, counters }: HostedAppend, thrown: unknown): void {
    counters.failedProduceRequests++
    if (REJECTED_RECORD_ERRORS.has(toVltavaError(thrown).code))
      counters.bytesRejected += target.batches.length
    this.fail(index, thrown)
  }

  /** Records the result of one partition. Each partition calls either this or `fail`, exactly once. */
  complete(index: number, response: PartitionResponse): void {
    this.#responses[index] = response
    if (--this.#pendingCount > 0) return
    this.#deadlineTimer?.cancel()
    this.#context.environment.listenerCapacity?.memoryPool?.free(this.#objectsBytes)
    this.#result.resolve({ partitions: this.#responses })
    this.#handOverMessage()
  }

  /** Tells the pool of receive buffers that only the batches of the request's message are still needed, until they are written. */
  #handOverMessage(): void {
    let batchesBytes = 0
    for (const { batches } of this.#appends) batchesBytes += batches.length
    this.#context.environment.listenerCapacity?.receiveBuffers?.handOver(
      this.#appends[0]!.batches,
      batchesBytes,
    )
  }

  fail(index: number, thrown: unknown): void {
    try {
      const recordErrors = refusedRecordsOf(thrown)?.errors.slice(0, this.#recordErrorsLeft) ?? []
      this.#recordErrorsLeft -= recordErrors.length
      this.complete(index, { ...failedResponse(thrown), recordErrors })
    } catch (assertionError) {
      this.#result.reject(assertionError)
    }
  }

  /** The request's objects count against the memory pool too: with small batches they take many times the batch bytes. */
  get #objectsBytes(): number {
    return this.#responses.length * MEMORY_BYTES_PER_ITEM.append
  }
}

/** A partition of a request whose batches are appended, and wait for their write or, with acks=all, for their commit. */
class AppendedPartition implements PendingAck, WriteListener {
  readonly endOffset: Offset
  readonly #operation: ProduceOperation
  readonly #index: number
  readonly #role: LeaderRole
  readonly #appended: LeaderAppendResult
  readonly #counters: TopicCounters
  #isSettled = false

  constructor(
    operation: ProduceOperation,
    index: number,
    role: LeaderRole,
    appended: LeaderAppendResult,
    counters: TopicCounters,
  ) {
    // If the batch is a producer's retry, the stored original may be from an earlier leader epoch. So the response also waits until
    // the start of this epoch is committed (REP-46).
    this.endOffset = Math.max(appended.endOffset, role.stateMachine.leaderEpochStartOffset)
    this.#operation = operation
    this.#index = index
    this.#role = role
    this.#appended = appended
    this.#counters = counters
  }

  awaitCommit(): void {
    if (this.endOffset <= this.#role.highWatermark) this.settle(null)
    else this.#role.pendingAcks.add(this)
  }

  /**
   * Completes a partition with acks 0 or 1. But if the leader's own fsync is all that a commit needs, `holdUntilReadable` delays an acks=1
   * response until that fsync, so that a read after the response finds the records.
   */
  onWriteSucceeded(): void {
    if (this.#operation.acks === 1 && this.#role.holdUntilReadable(this)) return
    if (this.#operation.acks !== -1) this.settle(null)
  }

  /** After a failed write the high watermark never reaches the offset, so an acks=all request fails now too. */
  onWriteFailed(error: unknown): void {
    this.#role.pendingAcks.remove(this)
    this.#fail(error)
  }

  expire(): void {
    if (this.#isSettled) return
    this.#role.pendingAcks.remove(this)
    const awaited = this.#role.describeAwaitedReplicas(this.endOffset)
    this.#fail(new VltavaError('REQUEST_TIMED_OUT', `Written, but not acknowledged in time: ${awaited}.`))
  }

  settle(error: VltavaError | null): void {
    if (error !== null) this.#fail(error)
    if (this.#isSettled) return
    this.#isSettled = true
    const appended = this.#appended
    this.#operation.complete(this.#index, {
      error: null,
      baseOffset: appended.baseOffset,
      leaderEpoch: appended.leaderEpoch,
      logStartOffset: this.#role.log.logStartOffset,
      replicas: this.#role.stateMachine.replicasCaughtUpTo(appended.endOffset),
      producerEvicted: false,
      logAppendTimeMs: appended.logAppendTimeMs ?? -1,
      invalidTimestamp: false,
      allRecordsInvalid: false,
    })
  }

  #fail(thrown: unknown): void {
    if (this.#isSettled) return
    this.#isSettled = true
    this.#counters.failedProduceRequests++
    this.#operation.fail(this.#index, thrown)
  }
}

function failedResponse(thrown: unknown): PartitionResponse {
  const code = thrown instanceof VltavaError ? thrown.code : null
  return {
    error: toPartitionError(thrown),
    baseOffset: 0,
    leaderEpoch: 0,
    logStartOffset: 0,
    replicas: [],
    producerEvicted: code === 'UNKNOWN_PRODUCER_ID',
    logAppendTimeMs: -1,
    invalidTimestamp: code === 'INVALID_TIMESTAMP',
    allRecordsInvalid: refusedRecordsOf(thrown)?.isWholeBatch ?? false,
  }
}

function requireWritableLeader({ partition, target, transaction }: HostedAppend): LeaderRole {
  const role = partition.requireLeader()
  if (role.isInternal)
    throw new VltavaError('INVALID_TOPIC', 'The topic is internal: only brokers write to it.')
  role.checkEpoch(target.currentLeaderEpoch)
  if (transaction?.role.hasEnded)
    throw new VltavaError('NOT_LEADER_OR_FOLLOWER', undefined, { definite: true })
  transaction?.guard.requireValid()
  return role
}

function hasConverter({ partition }: HostedAppend): boolean {
  return Boolean(partition.leader?.limits.converter)
}

function toConverterAppend(append: HostedAppend, role: LeaderRole, request: ProduceOptions): ConverterAppend {
  return {
    batches: append.target.batches,
    acks: request.acks,
    isPipelined: append.target.pipelined,
    transactionVersion: append.transaction?.version,
    permissions: request.permissions,
    principal: request.principal,
    requireWritable() {
      if (requireWritableLeader(append) !== role)
        throw new VltavaError('NOT_LEADER_OR_FOLLOWER', undefined, { definite: true })
    },
  }
}

function recompressionOf({ partition: { leader }, target }: HostedAppend): Recompression | null {
  return leader ? recompressionFor(leader.limits, target.batches) : null
}

interface TransactionalAppend {
  /** The guard holds only in this leadership. */
  readonly role: LeaderRole
  readonly guard: VerificationGuard
  readonly version: TransactionVersion
}

/** Checks only the first batch, because the log refuses a batch with a producer id unless it is the only one. */
function isTransactionalAppend(batches: Uint8Array): boolean {
  return batches.length >= HEADER_BYTES && isTransactional(batches, 0) && magicOf(batches, 0) === MAGIC
}

/**
 * Before a leader appends a transaction's first batch, the coordinator must confirm the transaction (KIP-890). This returns the
 * transaction's guard, and starts that verification if necessary. The caller awaits `guard.verification`, and calls `requireWritableLeader`
 * right before the append. The transaction's marker invalidates the guard, so a batch is never appended after it.
 */
function guardAppend(
  role: LeaderRole,
  batch: Uint8Array,
  { acks, transactionalId = null, transactionVersion: version = 2 }: ProduceOptions,
  verifier: TransactionVerification,
): TransactionalAppend {
  if (transactionalId === null)
    throw new VltavaError(
      'TRANSACTIONAL_ID_AUTHORIZATION_FAILED',
      'A request with a transactional batch must name its transactional id.',
    )
  // A failover could lose an acknowledged batch, and the rest of the transaction would still commit.
  if (acks !== -1)
    throw new VltavaError('INVALID_REQUEST', `A transactional batch needs acks=all, got acks=${acks}.`)
  const producer = {
    transactionalId,
    producerId: producerIdOf(batch, 0),
    producerEpoch: producerEpochOf(batch, 0),
  }
  const verify = (): Promise<void> => verifier.verify(producer, role, version).catch(throwAsProduceError)
  return { role, version, guard: role.verificationGuards.acquire(producer, verify) }
}

/** Producers expect no coordinator errors in a produce response. All of them retry NOT_ENOUGH_REPLICAS. */
function throwAsProduceError(error: unknown): never {
  if (!(error instanceof VltavaError)) throw error
  if (error.code === 'PRODUCER_FENCED') throw new VltavaError('INVALID_PRODUCER_EPOCH', error.message)
  if (error.code === 'COORDINATOR_NOT_AVAILABLE') throw new VltavaError('NOT_ENOUGH_REPLICAS', error.message)
  throw error
}

/**
 * Tells a producer's retry from other records under the same sequence numbers. After a failed send, kafkajs reuses its numbers, although
 * the batch may have been stored. Taking the next batch for a duplicate would acknowledge records that are not in the log.
 *
 * Compares a batch with the stored one that has its sequence numbers. Records that the log no longer has count as equal. Timestamps are
 * ignored, because some clients set them anew for each attempt.
 * @throws VltavaError OUT_OF_ORDER_SEQUENCE_NUMBER if the records differ, and the errors of a read
 */
async function requireSameRecords(
  replica: Replica,
  batch: Uint8Array,
  { baseOffset, written }: LeaderAppendResult,
  cpu: ChecksumsAndCodecs,
): Promise<void> {
  await written
  if (baseOffset < replica.log.logStartOffset) return
  const read = { offset: baseOffset, isolation: 'logEndOffset', maxBytes: 1, atLeastOneBatch: true } as const
  const [part] = (await replica.read({ ...read, waitsForStore: true })).batches
  if (part === undefined || baseOffsetOf(part, 0) !== baseOffset || isEmptyBatch(part, 0)) return
  const storedBatch = part.subarray(0, batchSizeOf(part, 0))
  const stored = new RecordCursor(storedBatch, decompressRecords(storedBatch, cpu))
  const sent = new RecordCursor(batch, decompressRecords(batch, cpu))
  let index = -1
  // Compaction may have removed stored records, so `sent` is moved on to the position of each one that is left.
  while (stored.next()) {
    while (index < stored.offset - baseOffset && sent.next()) index++
    if (!isSameRecord(stored, sent, cpu))
      throw new VltavaError(
        'OUT_OF_ORDER_SEQUENCE_NUMBER',
        `The producer has used these sequence numbers for other records, which are stored at offset ${baseOffset}. Create a new producer.`,
      )
  }
}

function isSameRecord(a: RecordCursor, b: RecordCursor, cpu: ChecksumsAndCodecs): boolean {
  const [ours, theirs] = [a.headers(cpu), b.headers(cpu)]
  return (
    equalNullableBytes(a.key(), b.key()) &&
    equalNullableBytes(a.value(), b.value()) &&
    ours.length === theirs.length &&
    ours.every(({ key, value }, i) => key === theirs[i]!.key && equalNullableBytes(value, theirs[i]!.value))
  )
}

/**
 * Lets a feature take over the appends to one of its topics, so that the produce path need not know the feature. The topic's limits name
 * the converter. It checks each produced batch, changes it into the form that the topic stores, and appends it. The only converter is that
 * of the timer topic.
 */
export interface BatchConverter {
  /** Appends in the order of the calls, even if it returns a promise. */
  append(role: LeaderRole, append: ConverterAppend): LeaderAppendResult | Promise<LeaderAppendResult>
}

export interface ConverterAppend {
  /** The producer's permissions. A record can name another topic, as a timer names its target, and the converter must authorize that. */
  readonly permissions: Permissions
  readonly principal: string
  readonly batches: Uint8Array
  readonly acks: -1 | 0 | 1
  /** Whether the producer sent these batches while earlier ones were still unacknowledged. The log needs it to check their sequence. */
  readonly isPipelined: boolean
  readonly transactionVersion: TransactionVersion | undefined
  /** Throws if the leadership or the transaction has ended. Call it immediately before the append. */
  readonly requireWritable: () => void
}

/**
 * The lag that an index may have before responses are delayed. It catches up with this number of records in one step, and a lower limit
 * would make it write more and smaller files.
 */
const INDEX_LAG_MAX_RECORDS = 1_000
/** Far below the timeouts of clients and transactions. */
const INDEX_DELAY_MAX_MS = 5_000

/**
 * Slows down producers that outrun a key index (ADR 88). It delays only responses: the records are appended and replicated as always, so
 * neither their order nor a follower depends on it. An index needs nothing from a request, so the wait cannot deadlock.
 */
export class IndexBackpressure {
  readonly #context: HostingContext
  readonly #indexes: KeyIndexes
  /** The size of the requests whose responses are delayed. They still count against the request memory of all clients. */
  #heldBytes = 0

  constructor(context: HostingContext, indexes: KeyIndexes) {
    this.#indexes = indexes
    this.#context = context
  }

  /**
   * Delays a produce response until its key indexes are at most INDEX_LAG_MAX_RECORDS behind. It waits only for an index that is *outrun*,
   * which means that it lags because records arrive too fast. Slower producers would not help an index that is being rebuilt, or a full
   * disk. The delay ends after half of the request's timeout or INDEX_DELAY_MAX_MS, whichever is less. Call it when the request arrives. A
   * request that also has a partition without an index is never delayed.
   */
  delay(
    response: Promise<Response>,
    appends: readonly PartitionAppend[],
    timeoutMs: number,
  ): Promise<Response> {
    const { registry, environment } = this.#context
    const indexes: KeyIndex[] = []
    let sizeBytes = 0
    for (const { topicId, partition, batches } of appends) {
      const index = registry.find(registry.keyOf(topicId, partition))?.keyIndex
      if (!index) return response
      indexes.push(index)
      sizeBytes += batches.length
    }
    const deadlineMs = environment.clock.monotonicMs() + Math.min(INDEX_DELAY_MAX_MS, timeoutMs / 2)
    return response.then((result) => {
      const behind = indexes.filter((index) => index.isOutrun && index.lag > INDEX_LAG_MAX_RECORDS)
      // A client must learn of an error at once, or it would keep sending to a former leader.
      if (behind.length === 0 || result.partitions.some(({ error }) => error !== null)) return result
      return this.#hold(behind, sizeBytes, deadlineMs).then(() => result)
    })
  }

  async #hold(behind: readonly KeyIndex[], sizeBytes: number, deadlineMs: number): Promise<void> {
    const { environment } = this.#context
    const requestMemory = environment.listenerCapacity?.memoryPool.memory
    // Delayed requests may hold only half of the request memory. The other half is for the producers of other topics.
    if (requestMemory !== undefined && this.#heldBytes + sizeBytes > requestMemory.limitBytes / 2) return
    const targets = behind.map((index) => ({ index, offset: index.log.logEndOffset - INDEX_LAG_MAX_RECORDS }))
    this.#heldBytes += sizeBytes
    for (const { index, offset } of targets) await this.#indexes.whenCaughtUp(index, offset, deadlineMs)
    this.#heldBytes -= sizeBytes
  }
}

export const producePolicy: Policy<typeof produce> = policy(
  ACTIONS.produce,
  async ({ body, payload, check, permissions, serve }) => {
    if (body.transactionalId !== null)
      throwIfDenied(ACTIONS.writeTransaction.check(permissions, body.transactionalId))
    const { denials, allowed, merge } = authorizeEntriesByTopic(check, body.partitions)
    const request = { ...body, partitions: allowed }
    if (allowed.length === denials.length) return await serve(request)
    let end = 0
    const batches = body.partitions.flatMap(({ batchesBytes }, i) => {
      end += batchesBytes
      return denials[i] === null ? [payload.subarray(end - batchesBytes, end)] : []
    })
    const served = await serve(request, concatBytes(batches))
    const blank = {
      baseOffset: 0,
      leaderEpoch: 0,
      logStartOffset: 0,
      replicas: [],
      producerEvicted: false,
      logAppendTimeMs: -1,
      invalidTimestamp: false,
      allRecordsInvalid: false,
    }
    return { body: { partitions: merge(served.body.partitions, (error) => ({ ...blank, error })) } }
  },
)
