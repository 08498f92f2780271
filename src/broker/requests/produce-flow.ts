// Handles produce requests: it appends each partition's batches, and responds once they are as durable as `acks` requires.
//
// Before its append, a partition may have to wait for its log to be created, for the metadata of the client's leader epoch, for the
// verification of its transaction, and for a turn to decompress. The methods from `#appendOnceHosted` to `#append` are those steps.
// Usually none of them waits, and the whole request is appended synchronously. An AppendedPartition then waits for the write, or with
// acks=all for the commit. The response is sent when every partition has a result.

import { deferred } from '../../base/async/deferred.ts'
import { concatBytes } from '../../base/bytes.ts'
import type { Timer } from '../../base/clock.ts'
import type { RequestOf, ResponseOf } from '../../formats/protocol/api.ts'
import type { produce } from '../../formats/protocol/produce.ts'
import { type RecordError, refusedRecordsOf } from '../../formats/record/record-rules.ts'
import type { LeaderAppendResult } from '../../io/storage/partition-log/partition-log.ts'
import type { ErrorName } from '../../model/error-codes.ts'
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import type { Offset, PartitionKey } from '../../model/ids.ts'
import { RECORD_ERRORS_MAX } from '../../model/limits.ts'
import { MEMORY_BYTES_PER_ITEM } from '../../model/memory-budgets.ts'
import { ACTIONS } from '../../security/acl/actions.ts'
import {
  authorizeEntriesByTopic,
  type Policy,
  policy,
  throwIfDenied,
} from '../../security/acl/native-policy.ts'
import type { Permissions } from '../../security/acl/permissions.ts'
import type { BrokerCounters, TopicCounters } from '../common/broker-counters.ts'
import type { BrokerEnvironment } from '../common/broker-environment.ts'
import { toPartitionError } from '../common/partition-error.ts'
import { type PendingAck, type WriteListener, WriteWatcher } from '../partition/delayed-requests.ts'
import { enforcedKeyPartition, type LeaderRole } from '../partition/leader-role.ts'
import type { Partition } from '../partition/partition.ts'
import type { PartitionRegistry } from '../partition/partition-registry.ts'
import type { ConverterName } from '../partition/role-context.ts'
import type { TransactionVerification } from '../partition/verification-guards.ts'
import type { BatchConverter, ConverterAppend } from './batch-converter.ts'
import { BatchRecompressor, type Recompression, recompressionFor } from './batch-recompressor.ts'
import { DecompressionScheduler } from './decompression-scheduler.ts'
import type { IndexBackpressure } from './index-backpressure.ts'
import { requireSameRecords } from './reused-sequence.ts'
import {
  guardAppend,
  isTransactionalAppend,
  type ProduceOptions,
  requireStillGuarded,
  type TransactionalAppend,
} from './transactional-append.ts'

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

export interface ProduceHandlerOptions {
  readonly environment: BrokerEnvironment
  readonly registry: PartitionRegistry
  readonly counters: BrokerCounters
  readonly verifier: TransactionVerification
  /**
   * A converter lets a feature check, rewrite and append the batches of one of its topics. A topic whose limits name a converter takes no
   * records unless that converter is here.
   */
  readonly converters?: Readonly<Record<ConverterName, BatchConverter>>
  /** Delays responses while a topic's key index is behind its log. If it is absent, producers never wait for an index. */
  readonly backpressure?: IndexBackpressure
}

/** What all produce requests of a broker share. */
interface ProduceContext extends ProduceHandlerOptions {
  readonly scheduler: DecompressionScheduler
  readonly recompressor: BatchRecompressor
}

/** `handle` takes a request of the native protocol. Kafka's listener decodes its own requests, and calls `append`. */
export class ProduceHandler {
  readonly #context: ProduceContext

  constructor(options: ProduceHandlerOptions) {
    const { environment } = options
    const scheduler = new DecompressionScheduler(environment.clock)
    this.#context = { ...options, scheduler, recompressor: new BatchRecompressor(environment) }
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

/** One produce request. Its partitions share one promise, one timer for the deadline, and a count of missing results. */
class ProduceOperation {
  readonly acks: Request['acks']
  readonly #options: ProduceContext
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

  constructor(options: ProduceContext, request: ProduceOptions) {
    const { acks, timeoutMs } = request
    this.#request = request
    this.acks = acks
    this.#options = options
    this.#timeoutMs = timeoutMs
    this.#deadlineMs = options.environment.clock.monotonicMs() + timeoutMs
  }

  /** Appends in one synchronous loop, so that the partitions can share a write. */
  run(appends: readonly PartitionAppend[]): Promise<Response> {
    if (appends.length === 0) return Promise.resolve({ partitions: [] })
    this.#appends = appends
    this.#responses = new Array(appends.length)
    this.#pendingCount = appends.length
    this.#options.environment.listenerCapacity?.memoryPool?.hold(this.#objectsBytes)
    for (let index = 0; index < appends.length; index++) this.#appendOnceHosted(appends[index]!, index)
    return this.#result.promise
  }

  /** Records the result of one partition. Each partition calls either this or `fail`, exactly once. */
  complete(index: number, response: PartitionResponse): void {
    this.#responses[index] = response
    if (--this.#pendingCount > 0) return
    this.#deadlineTimer?.cancel()
    this.#options.environment.listenerCapacity?.memoryPool?.free(this.#objectsBytes)
    this.#result.resolve({ partitions: this.#responses })
    this.#handOverMessage()
  }

  /** Tells the pool of receive buffers that only the batches of the request's message are still needed, until they are written. */
  #handOverMessage(): void {
    let batchesBytes = 0
    for (const { batches } of this.#appends) batchesBytes += batches.length
    this.#options.environment.listenerCapacity?.receiveBuffers?.handOver(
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

  #appendOnceHosted(target: PartitionAppend, index: number): void {
    const { registry } = this.#options
    const key = registry.keyOf(target.topicId, target.partition)
    const logCreated = registry.whenLogCreated(key, this.#timeoutMs)
    if (logCreated === null) this.#appendOnceEpochKnown(key, target, index)
    else logCreated.then(this.#appendOnceEpochKnown.bind(this, key, target, index)).catch(this.#result.reject)
  }

  #appendOnceEpochKnown(key: PartitionKey, target: PartitionAppend, index: number): void {
    let partition: Partition
    try {
      partition = this.#options.registry.require(key)
    } catch (thrown) {
      this.fail(index, thrown)
      return
    }
    const counters = this.#options.counters.topic(target.topicId)
    counters.produceRequests++
    const append = { target, index, partition, counters, transaction: null }
    const waitMs = Math.min(this.#timeoutMs, LEADER_EPOCH_WAIT_MAX_MS)
    const epochKnown = partition.whenEpochKnown(target.currentLeaderEpoch, waitMs)
    if (epochKnown === null) this.#appendOnceVerified(append)
    else epochKnown.then(this.#appendOnceVerified.bind(this, append)).catch(this.#result.reject)
  }

  /**
   * A transaction may write to a partition only after its coordinator has confirmed that. All batches of the transaction wait for the
   * same confirmation, so they resume in order (TX-03).
   */
  #appendOnceVerified(append: HostedAppend): void {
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
        this.#options.verifier,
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
    const { scheduler, recompressor } = this.#options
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
      const recompressed = this.#options.recompressor.recompress(role, request, recompression)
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
      this.#options.recompressor.holdGrowth(batches.length - target.batches.length, appended.written)
    if (appended.isDuplicate && target.mayReuseSequences === true)
      requireSameRecords(role, batches, appended, this.#options.environment.cpu)
        .then(this.#onAppended.bind(this, append, role, appended))
        .catch(this.#reject.bind(this, append))
    else this.#onAppended(append, role, appended)
  }

  #converterOf({ limits }: LeaderRole): BatchConverter | null {
    if (!limits.converter) return null
    const converter = this.#options.converters?.[limits.converter]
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

  #awaitAcks(partition: AppendedPartition, written: Promise<void>): void {
    const notified = this.#writes.watch(written, partition)
    if (notified !== this.#lastWriteNotified) notified.catch(this.#result.reject)
    this.#lastWriteNotified = notified
    if (this.acks !== -1) return
    this.#appended.push(partition)
    this.#deadlineTimer ??= this.#startDeadlineTimer()
    partition.awaitCommit()
  }

  #startDeadlineTimer(): Timer {
    const { clock } = this.#options.environment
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
}

interface HostedAppend {
  readonly target: PartitionAppend
  /** The position in the request. */
  readonly index: number
  readonly partition: Partition
  readonly counters: TopicCounters
  readonly transaction: TransactionalAppend | null
}

function requireWritableLeader({ partition, target, transaction }: HostedAppend): LeaderRole {
  const role = partition.requireLeader()
  if (role.isInternal)
    throw new VltavaError('INVALID_TOPIC', 'The topic is internal: only brokers write to it.')
  role.checkEpoch(target.currentLeaderEpoch)
  if (transaction !== null) requireStillGuarded(transaction)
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
