import type { Timer } from '../../base/clock.ts'
import type { ErrorName } from '../../model/error-codes.ts'
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import { partitionKey } from '../../model/ids.ts'
import { MEMORY_BYTES_PER_ITEM } from '../../model/memory-budgets.ts'
import type { RequestOf, ResponseOf } from '../../protocol/api.ts'
import { wireError } from '../../protocol/error-schema.ts'
import type { produce } from '../../protocol/produce.ts'
import type { LeaderAppendResult } from '../../storage/append/append-queue.ts'
import type { BrokerCounters, TopicCounters } from '../common/broker-counters.ts'
import type { BrokerEnvironment } from '../common/broker-environment.ts'
import { toPartitionError } from '../common/partition-error.ts'
import type { PendingAck } from '../partition/delayed-requests.ts'
import type { LeaderRole } from '../partition/leader-role.ts'
import type { PartitionRegistry } from '../partition/partition-registry.ts'
import { DecompressionScheduler } from './decompression-scheduler.ts'

type Request = RequestOf<typeof produce>
type Response = ResponseOf<typeof produce>
type PartitionResponse = Response['partitions'][number]

/**
 * How long a batch may wait for this broker to learn its leader epoch. The broker's metadata is usually only milliseconds behind
 * the client's. A broker that has lost the controller must not keep the batch from the next leader.
 */
const LEADER_EPOCH_WAIT_MAX_MS = 500

const REJECTED_RECORD_ERRORS: ReadonlySet<ErrorName> = new Set([
  'CORRUPT_MESSAGE',
  'INVALID_RECORD',
  'MESSAGE_TOO_LARGE',
])

export interface PartitionAppend extends Omit<Request['partitions'][number], 'batchesBytes'> {
  /** The log writes offsets into this buffer and keeps it, without a copy. */
  readonly batches: Uint8Array
  /** Whether more batches are likely to follow at once, and should share a write, fetch and fsync with these. */
  readonly expectsMore?: boolean
}

export interface ProduceHandlerOptions {
  readonly environment: BrokerEnvironment
  readonly registry: PartitionRegistry
  readonly counters: BrokerCounters
}

/** Appends record batches, and responds once they are as durable as `acks` requires. */
export class ProduceHandler {
  readonly #options: ProduceHandlerOptions
  readonly #decompressionScheduler: DecompressionScheduler

  constructor(options: ProduceHandlerOptions) {
    this.#options = options
    this.#decompressionScheduler = new DecompressionScheduler(options.environment.clock)
  }

  handle(request: Request, payload: Uint8Array): Promise<Response> {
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
    return this.append(appends, request)
  }

  /** The results are in the order of `appends`. */
  append(
    appends: readonly PartitionAppend[],
    { acks, timeoutMs }: Pick<Request, 'acks' | 'timeoutMs'>,
  ): Promise<Response> {
    const deadline = new ProduceDeadline(this.#options.environment, timeoutMs)
    const responses = appends.map((target) => this.#append(target, acks, deadline))
    // Charge the request objects to the memory pool too: with small batches they take many times the batch bytes.
    const memoryPool = this.#options.environment.listenerCapacity?.memoryPool
    const objectsBytes = appends.length * MEMORY_BYTES_PER_ITEM.append
    memoryPool?.hold(objectsBytes)
    return Promise.all(responses)
      .then((partitions) => ({ partitions }))
      .finally(() => {
        deadline.cancel()
        memoryPool?.free(objectsBytes)
      })
  }

  async #append(
    target: PartitionAppend,
    acks: Request['acks'],
    deadline: ProduceDeadline,
  ): Promise<PartitionResponse> {
    const { batches } = target
    let counters: TopicCounters | null = null
    try {
      const key = partitionKey(target.topicId, target.partition)
      const logCreated = this.#options.registry.whenLogCreated(key, deadline.timeoutMs)
      if (logCreated !== null) await logCreated
      const partition = this.#options.registry.require(key)
      counters = this.#options.counters.topic(target.topicId)
      counters.produceRequests++
      const { currentLeaderEpoch } = target
      const epochKnown = partition.whenEpochKnown(
        currentLeaderEpoch,
        Math.min(deadline.timeoutMs, LEADER_EPOCH_WAIT_MAX_MS),
      )
      if (epochKnown !== null) await epochKnown
      const topicCounters = counters
      return await this.#decompressionScheduler.run(key, batches, async () => {
        const role = partition.requireLeader()
        if (role.isInternal)
          throw new VltavaError('INVALID_TOPIC', 'The topic is internal: only brokers write to it.')
        role.checkEpoch(currentLeaderEpoch)
        if (target.expectsMore === true) role.log.coalesceAppends()
        // There has been no await since the checks above, so the leadership that they checked is still current.
        const appended = role.append(batches, acks, target.pipelined)
        if (!appended.isDuplicate) topicCounters.messagesIn += appended.endOffset - appended.baseOffset
        topicCounters.bytesIn += batches.length
        if (acks === -1) await this.#whenCommitted(role, appended, deadline)
        else await appended.written
        return {
          error: null,
          baseOffset: appended.baseOffset,
          leaderEpoch: appended.leaderEpoch,
          logStartOffset: role.log.logStartOffset,
          replicas: role.stateMachine.replicasCaughtUpTo(appended.endOffset),
          producerEvicted: false,
        }
      })
    } catch (thrown) {
      if (counters !== null) countFailure(counters, thrown, batches.length)
      return failedResponse(thrown)
    }
  }

  #whenCommitted(role: LeaderRole, appended: LeaderAppendResult, deadline: ProduceDeadline): Promise<void> {
    return new Promise((resolve, reject) => {
      // A duplicate's original may be from an earlier leader epoch, so also wait until this epoch's start is committed (REP-46).
      const endOffset = Math.max(appended.endOffset, role.stateMachine.leaderEpochStartOffset)
      let settled = false
      const ack: PendingAck = {
        endOffset,
        settle(error) {
          if (settled) return
          settled = true
          if (error === null) resolve()
          else reject(error)
        },
      }
      role.pendingAcks.add(ack)
      deadline.onExpired(() => {
        if (settled) return
        role.pendingAcks.remove(ack)
        ack.settle(
          new VltavaError(
            'REQUEST_TIMED_OUT',
            `Written, but not acknowledged in time: ${role.describeAwaitedReplicas(endOffset)}.`,
          ),
        )
      })
      // After a failed write the high watermark never reaches the offset, so fail the request now.
      appended.written.catch((error: unknown) => {
        role.pendingAcks.remove(ack)
        ack.settle(toVltavaError(error))
      })
      role.pendingAcks.release(role.highWatermark)
    })
  }
}

function failedResponse(thrown: unknown): PartitionResponse {
  const producerEvicted = thrown instanceof VltavaError && thrown.code === 'UNKNOWN_PRODUCER_ID'
  // Send INVALID_PRODUCER_EPOCH instead: after UNKNOWN_PRODUCER_ID, 0.2.0 clients keep their id and are rejected forever.
  const error = producerEvicted
    ? wireError('INVALID_PRODUCER_EPOCH', thrown.message)
    : toPartitionError(thrown)
  return { error, baseOffset: 0, leaderEpoch: 0, logStartOffset: 0, replicas: [], producerEvicted }
}

function countFailure(counters: TopicCounters, thrown: unknown, bytes: number): void {
  counters.failedProduceRequests++
  const { code } = toVltavaError(thrown)
  if (REJECTED_RECORD_ERRORS.has(code)) counters.bytesRejected += bytes
}

/** The deadline of a produce request. Its timer starts only when a partition waits. */
class ProduceDeadline {
  readonly timeoutMs: number
  readonly #environment: BrokerEnvironment
  readonly #startedAtMs: number
  readonly #expiryCallbacks: (() => void)[] = []
  #timer: Timer | null = null

  constructor(environment: BrokerEnvironment, timeoutMs: number) {
    this.#environment = environment
    this.timeoutMs = timeoutMs
    this.#startedAtMs = environment.clock.monotonicMs()
  }

  /** The timeout runs from the arrival of the request, so it includes the wait for the leader epoch. */
  onExpired(callback: () => void): void {
    const { clock } = this.#environment
    this.#expiryCallbacks.push(callback)
    const leftMs = Math.max(0, this.timeoutMs - (clock.monotonicMs() - this.#startedAtMs))
    this.#timer ??= clock.setTimer(leftMs, () => {
      for (const due of this.#expiryCallbacks) due()
    })
  }

  cancel(): void {
    this.#timer?.cancel()
  }
}
