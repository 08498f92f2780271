// This room answers the requests of clients beside fetches, with one file for each API. This file appends what producers send.
import type { Timer } from '../../base/clock.ts'
import type { ErrorName } from '../../model/error-codes.ts'
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import { partitionKey } from '../../model/ids.ts'
import { ITEM_BYTES } from '../../model/memory-budgets.ts'
import type { RequestOf, ResponseOf } from '../../protocol/api.ts'
import { wireError } from '../../protocol/error-schema.ts'
import type { produce } from '../../protocol/produce.ts'
import type { LeaderAppended } from '../../storage/append/append-queue.ts'
import type { BrokerCounters, TopicCounters } from '../common/broker-counters.ts'
import type { BrokerEnvironment } from '../common/broker-environment.ts'
import { partitionErrorOf } from '../common/partition-error.ts'
import type { PendingAck } from '../partition/delayed-requests.ts'
import type { LeaderRole } from '../partition/leader-role.ts'
import type { PartitionRegistry } from '../partition/partition-registry.ts'
import { ExpansionTurns } from './expansion-turns.ts'

type Request = RequestOf<typeof produce>
type Response = ResponseOf<typeof produce>
type PartitionResponse = Response['partitions'][number]

/**
 * How long a batch may wait until this broker knows its leader epoch. Metadata is usually a few milliseconds behind that of the
 * client. A broker that the controller does not reach must not hold the batch back from the next leader.
 */
const EPOCH_WAIT_MAX_MS = 500

/** Errors in the records themselves. */
const REJECTING: ReadonlySet<ErrorName> = new Set(['CORRUPT_MESSAGE', 'INVALID_RECORD', 'MESSAGE_TOO_LARGE'])

export interface PartitionAppend extends Omit<Request['partitions'][number], 'batchesBytes'> {
  /** The log stamps and keeps these very bytes. */
  readonly batches: Uint8Array
  /** Whether more batches are likely to follow at once, with which these should share their write, fetch and fsync. */
  readonly expectsMore?: boolean
}

export interface ProduceFlowOptions {
  readonly environment: BrokerEnvironment
  readonly registry: PartitionRegistry
  readonly counters: BrokerCounters
}

/** Appends record batches, and answers when they are as safe as `acks` asks. */
export class ProduceFlow {
  readonly #options: ProduceFlowOptions
  readonly #turns: ExpansionTurns

  constructor(options: ProduceFlowOptions) {
    this.#options = options
    this.#turns = new ExpansionTurns(options.environment.clock)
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

  /** The results come in the order of the appends. */
  append(
    appends: readonly PartitionAppend[],
    { acks, timeoutMs }: Pick<Request, 'acks' | 'timeoutMs'>,
  ): Promise<Response> {
    const deadline = new ProduceDeadline(this.#options.environment, timeoutMs)
    const responses = appends.map((target) => this.#append(target, acks, deadline))
    // The listener counts the batches. For small ones, the objects that wait with them take many times as much.
    const intake = this.#options.environment.listenerCapacity?.intake
    const objectsBytes = appends.length * ITEM_BYTES.append
    intake?.hold(objectsBytes)
    return Promise.all(responses)
      .then((partitions) => ({ partitions }))
      .finally(() => {
        deadline.cancel()
        intake?.free(objectsBytes)
      })
  }

  async #append(
    target: PartitionAppend,
    acks: Request['acks'],
    deadline: ProduceDeadline,
  ): Promise<PartitionResponse> {
    const { batches } = target
    let counted: TopicCounters | null = null
    try {
      const key = partitionKey(target.topicId, target.partition)
      const logCreated = this.#options.registry.whenLogCreated(key, deadline.timeoutMs)
      if (logCreated !== null) await logCreated
      const partition = this.#options.registry.require(key)
      counted = this.#options.counters.topic(target.topicId)
      counted.produceRequests++
      const { currentLeaderEpoch } = target
      const epochKnown = partition.whenEpochKnown(
        currentLeaderEpoch,
        Math.min(deadline.timeoutMs, EPOCH_WAIT_MAX_MS),
      )
      if (epochKnown !== null) await epochKnown
      const topicCounters = counted
      return await this.#turns.run(key, batches, async () => {
        const role = partition.requireLeader()
        if (role.isInternal)
          throw new VltavaError('INVALID_TOPIC', 'The topic is internal: only brokers write to it.')
        role.checkEpoch(currentLeaderEpoch)
        if (target.expectsMore === true) role.log.gatherAppends()
        // No await from here: the role that was checked is the one that appends.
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
          replicas: role.core.holdersOf(appended.endOffset),
          producerEvicted: false,
        }
      })
    } catch (thrown) {
      if (counted !== null) countFailure(counted, thrown, batches.length)
      return failedResponse(thrown)
    }
  }

  #whenCommitted(role: LeaderRole, appended: LeaderAppended, deadline: ProduceDeadline): Promise<void> {
    return new Promise((resolve, reject) => {
      // The original of a duplicate may be of an earlier epoch, whose records are final once this one's start is committed (REP-46).
      const endOffset = Math.max(appended.endOffset, role.core.leaderEpochStartOffset)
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
      deadline.onDue(() => {
        if (settled) return
        role.pendingAcks.remove(ack)
        ack.settle(
          new VltavaError(
            'REQUEST_TIMED_OUT',
            `Written, but not acknowledged in time: ${role.describeMissing(endOffset)}.`,
          ),
        )
      })
      // A failed write never becomes visible to the high watermark; without this the request would wait in vain.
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
  // Clients of 0.2.0 would keep their producer id after UNKNOWN_PRODUCER_ID, and be refused again and again.
  const error = producerEvicted
    ? wireError('INVALID_PRODUCER_EPOCH', thrown.message)
    : partitionErrorOf(thrown)
  return { error, baseOffset: 0, leaderEpoch: 0, logStartOffset: 0, replicas: [], producerEvicted }
}

function countFailure(counted: TopicCounters, thrown: unknown, bytes: number): void {
  counted.failedProduceRequests++
  const { code } = toVltavaError(thrown)
  if (REJECTING.has(code)) counted.bytesRejected += bytes
}

/** The deadline of a produce request. Its timer starts only when a partition waits. */
class ProduceDeadline {
  readonly timeoutMs: number
  readonly #environment: BrokerEnvironment
  readonly #startedAtMs: number
  readonly #callbacks: (() => void)[] = []
  #timer: Timer | null = null

  constructor(environment: BrokerEnvironment, timeoutMs: number) {
    this.#environment = environment
    this.timeoutMs = timeoutMs
    this.#startedAtMs = environment.clock.monotonicMs()
  }

  /** The time that a batch has waited for its leader epoch counts as well. */
  onDue(callback: () => void): void {
    const { clock } = this.#environment
    this.#callbacks.push(callback)
    const leftMs = Math.max(0, this.timeoutMs - (clock.monotonicMs() - this.#startedAtMs))
    this.#timer ??= clock.setTimer(leftMs, () => {
      for (const due of this.#callbacks) due()
    })
  }

  cancel(): void {
    this.#timer?.cancel()
  }
}
