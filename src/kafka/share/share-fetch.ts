// Serves Kafka's ShareFetch (KIP-932), which both acknowledges earlier records and acquires new ones. The handler applies the
// acknowledgements first, which frees their locks, and acquires records while they are being stored. As in Kafka, the response waits for
// both.
//
// A member's `session` has its partitions at this broker, as in Kafka. `session.locks` acquires records and holds their locks, as it does
// for a native worker.

import { InterruptibleSleep } from '../../base/async/waiting.ts'
import type { ShareMember } from '../../broker/queues/member-session.ts'
import type { ShareFetchPartition, ShareFetchPartitionResult } from '../../broker/queues/share-fetch.ts'
import { shareFetchApi } from '../../formats/kafka-wire/apis/share-groups.ts'
import type { RequestOf, ResponseOf } from '../../formats/kafka-wire/codec/schema.ts'
import type { WireError } from '../../formats/protocol/api.ts'
import { VltavaError } from '../../model/errors.ts'
import { type PartitionKey, partitionKey, type TopicId, type TopicPartition } from '../../model/ids.ts'
import { BATCH_ABSOLUTE_MAX_BYTES, SHARE_FETCH_WAIT_MAX_MS, SHARE_LOCKS_MAX } from '../../model/limits.ts'
import { ACTIONS, checkShareFetch } from '../../security/acl/actions.ts'
import { FINAL_EPOCH, INITIAL_EPOCH } from '../data/fetch-session.ts'
import type { KafkaCall, KafkaRouter } from '../serving/call.ts'
import { KAFKA_ERRORS, toKafkaError } from '../serving/kafka-errors.ts'
import { type Policy, policy, toErrorFields } from '../serving/policy.ts'
import { clamp } from '../serving/request-bounds.ts'
import {
  groupByTopic,
  isFailedWrite,
  type NamedPartition,
  NO_LEADER,
  namedPartitions,
  type PartitionOutcome,
  parseMember,
  SharePartitions,
  toAcknowledgeError,
  toFetchError,
} from './share-partitions.ts'
import type { KafkaShareSession, ShareSessionCache } from './share-session-cache.ts'

type Api = typeof shareFetchApi
type PartitionResponse = NonNullable<NonNullable<ResponseOf<Api>['responses']>[number]['partitions']>[number]

/** By `shareAcquireMode`: batch_optimized and record_limit. */
const ACQUIRE_MODES = ['batch', 'exact'] as const
/** Clients fetch again at once after an error. So a response with nothing but errors waits this long for other records. */
export const ERROR_RESPONSE_DELAY_MS = 250
/**
 * The longest that a fetch waits for a slow read or write. It is below the clients' default `request.timeout.ms`. A client with a shorter
 * timeout disconnects, which ends the fetch before it acquires records.
 */
const SLOW_FETCH_MAX_MS = 25_000

interface Fetched {
  readonly acquired: readonly ShareFetchPartitionResult[]
  readonly failed: readonly (TopicPartition & { readonly error: WireError })[]
}

const NOTHING_FETCHED: Fetched = { acquired: [], failed: [] }

export function addShareFetchHandler(router: KafkaRouter, sessions: ShareSessionCache): void {
  router.handle(shareFetchApi, shareFetchPolicy, (call) => handleShareFetch(call, sessions))
}

/** The handler authorizes each topic, because a request in a session does not name all that it reads. */
const shareFetchPolicy: Policy<Api> = policy(ACTIONS.fetch, ({ request, permissions, serve }) => {
  const denial = ACTIONS.consumeInGroup.check(permissions, request.groupId ?? '')
  return denial === null ? serve() : toErrorFields(denial)
})

async function handleShareFetch(call: KafkaCall<Api>, sessions: ShareSessionCache): Promise<ResponseOf<Api>> {
  const { request, connection } = call
  try {
    const member = parseMember(request)
    const named = namedPartitions(request)
    const acknowledging = named.filter(({ batches }) => batches.length > 0)
    checkRequest(request, acknowledging.length > 0)
    const epoch = request.shareSessionEpoch
    const session =
      epoch === INITIAL_EPOCH ? sessions.open(member, connection) : sessions.resume(member, epoch)
    if (epoch !== FINAL_EPOCH) session.update(named, forgottenPartitions(request))
    return await new ShareFetch(call, member, session).serve(acknowledging)
  } catch (thrown) {
    const error = toKafkaError(thrown, 'shareSession')
    if (error.errorCode === KAFKA_ERRORS.SHARE_SESSION_LIMIT_REACHED)
      await pause(call, clamp(request.maxWaitMs, 0, SHARE_FETCH_WAIT_MAX_MS))
    return error
  }
}

class ShareFetch {
  readonly #call: KafkaCall<Api>
  readonly #member: ShareMember
  readonly #session: KafkaShareSession
  readonly #partitions: SharePartitions

  constructor(call: KafkaCall<Api>, member: ShareMember, session: KafkaShareSession) {
    this.#call = call
    this.#member = member
    this.#session = session
    this.#partitions = new SharePartitions(call, session.locks)
  }

  async serve(acknowledging: readonly NamedPartition[]): Promise<ResponseOf<Api>> {
    const { request, isThrottled } = this.#call
    const isFinal = request.shareSessionEpoch === FINAL_EPOCH
    const wantsRecords = !isFinal && request.maxRecords > 0 && isThrottled !== true && !this.#session.isEmpty
    const [acknowledged, fetched] = await Promise.all([
      this.#partitions.acknowledge(acknowledging),
      wantsRecords ? this.#fetch() : NOTHING_FETCHED,
    ])
    const acquired = this.#keepOrGiveBack(fetched.acquired, acknowledged)
    const response = this.#toResponse(acknowledged, { ...fetched, acquired })
    if (isFinal) this.#session.close()
    return response
  }

  /**
   * Waits for records in the session's partitions. A partition that fails does not end the wait at once: the others get a short time more,
   * because the client would fetch again immediately.
   */
  async #fetch(): Promise<Fetched> {
    const { clock } = this.#call.broker.environment
    const waitMs = clamp(this.#call.request.maxWaitMs, 0, SHARE_FETCH_WAIT_MAX_MS)
    const deadlineMs = clock.monotonicMs() + waitMs
    const acquired: ShareFetchPartitionResult[] = []
    const failed: Fetched['failed'][number][] = []
    let readable: ShareFetchPartition[] = []
    for (const partition of this.#session.partitions) {
      const error = this.#partitions.check(partition)
      if (error === null) readable.push(this.#withAuthorization(partition))
      else failed.push({ ...partition, error })
    }
    // Each round ends the fetch, with records or because the time is up, or else it removes the partitions that have failed.
    for (let untilMs = deadlineMs; ; ) {
      if (failed.length > 0) untilMs = Math.min(untilMs, clock.monotonicMs() + this.#errorDelayMs(failed))
      const results = await this.#acquire(readable, Math.max(0, Math.ceil(untilMs - clock.monotonicMs())))
      for (const result of results)
        if (result.error === null) acquired.push(result)
        else failed.push({ topicId: result.topicId, partition: result.partition, error: result.error })
      if (results.length === 0 || acquired.length > 0) return { acquired, failed }
      const failedKeys = new Set(results.map(({ topicId, partition }) => partitionKey(topicId, partition)))
      readable = readable.filter(
        ({ topicId, partition }) => !failedKeys.has(partitionKey(topicId, partition)),
      )
    }
  }

  /** How long a response with only errors is held back. It is sent at once if it can point the client to another leader. */
  #errorDelayMs(failed: Fetched['failed']): number {
    const hasRedirect = failed.some(
      (failure) => this.#partitions.redirect(toFetchError(failure.error).errorCode, failure) !== undefined,
    )
    return hasRedirect ? 0 : ERROR_RESPONSE_DELAY_MS
  }

  async #acquire(
    partitions: readonly ShareFetchPartition[],
    maxWaitMs: number,
  ): Promise<readonly ShareFetchPartitionResult[]> {
    const { request, connection } = this.#call
    if (partitions.length === 0) {
      await pause(this.#call, maxWaitMs)
      return []
    }
    const result = await this.#session.locks.fetch(
      {
        partitions,
        maxRecords: Math.min(request.maxRecords, SHARE_LOCKS_MAX),
        maxBytes: clamp(request.maxBytes, 1, BATCH_ABSOLUTE_MAX_BYTES),
        maxWaitMs,
        extraWaitMs: Math.max(0, SLOW_FETCH_MAX_MS - maxWaitMs),
        mode: ACQUIRE_MODES[request.shareAcquireMode]!,
      },
      connection.currentResponse ?? null,
    )
    return result.partitions
  }

  #withAuthorization(target: TopicPartition): ShareFetchPartition {
    const { permissions } = this.#call
    return { ...target, authorize: () => checkShareFetch(permissions, this.#member.groupId, target.topicId) }
  }

  /**
   * Gives the acquired records back if storing the acknowledgements has failed, without counting their delivery. The records waited for
   * that write, and a new leader may have handed them to other members by now. Returns the records that the response may still carry.
   */
  #keepOrGiveBack(
    acquired: Fetched['acquired'],
    acknowledged: readonly PartitionOutcome[],
  ): Fetched['acquired'] {
    if (!acknowledged.some(({ error }) => error !== null && isFailedWrite(error))) return acquired
    const { process } = this.#call.broker.environment
    for (const { topicId, partition, lockId, acquired: ranges } of acquired) {
      const returned = ranges.map(
        ({ firstOffset, lastOffset }) => ({ firstOffset, lastOffset, type: 'return', lockId }) as const,
      )
      // The response does not wait for another write that may fail. The records are unlocked in either case.
      this.#session.locks
        .acknowledge({ topicId, partition }, returned)
        .catch((error: unknown) => process.fail('returning acquired records stopped', error))
    }
    return []
  }

  #toResponse(acknowledged: readonly PartitionOutcome[], { acquired, failed }: Fetched): ResponseOf<Api> {
    const responses = new Map<PartitionKey, readonly [TopicId, PartitionResponse]>()
    const report = ({ topicId, partition }: TopicPartition, fields: PartitionResponse): void => {
      const key = partitionKey(topicId, partition)
      const known = responses.get(key)?.[1] ?? { partitionIndex: partition, currentLeader: NO_LEADER }
      responses.set(key, [topicId, { ...known, ...fields }])
    }
    const leader = (errorCode: number, partition: TopicPartition): PartitionResponse => {
      const currentLeader = this.#partitions.redirect(errorCode, partition)
      return currentLeader === undefined ? {} : { currentLeader }
    }
    for (const result of acquired)
      report(result, { records: result.batches, acquiredRecords: result.acquired })
    for (const failure of failed) {
      const error = toFetchError(failure.error)
      report(failure, { ...error, ...leader(error.errorCode, failure) })
    }
    // Java fails the acknowledgements of a partition that the response leaves out.
    for (const outcome of acknowledged) {
      const error = outcome.error && toAcknowledgeError(outcome.error)
      report(outcome, {
        acknowledgeErrorCode: error?.errorCode,
        acknowledgeErrorMessage: error?.errorMessage,
        ...(error && leader(error.errorCode, outcome)),
      })
    }
    const locked = acquired.length > 0 ? acquired : acknowledged
    return {
      acquisitionLockTimeoutMs: this.#partitions.lockDurationMs(
        locked.length > 0 ? locked : this.#session.partitions,
      ),
      responses: groupByTopic(responses.values()),
      nodeEndpoints: this.#partitions.hints.nodeEndpoints,
    }
  }
}

function checkRequest(request: RequestOf<Api>, hasAcknowledgements: boolean): void {
  const { shareSessionEpoch, shareAcquireMode, isRenewAck, maxWaitMs, minBytes, maxBytes, maxRecords } =
    request
  if (shareSessionEpoch === INITIAL_EPOCH && hasAcknowledgements)
    throw new VltavaError('INVALID_REQUEST', 'The ShareFetch that opens a share session cannot acknowledge.')
  if (ACQUIRE_MODES[shareAcquireMode] === undefined)
    throw new VltavaError('INVALID_REQUEST', `shareAcquireMode is 0 or 1, got ${shareAcquireMode}.`)
  if (maxRecords < 0) throw new VltavaError('INVALID_REQUEST', `maxRecords is 0 or more, got ${maxRecords}.`)
  // The renewed locks could expire again while the fetch waits.
  if (isRenewAck && (maxWaitMs !== 0 || minBytes !== 0 || maxBytes !== 0 || maxRecords !== 0))
    throw new VltavaError(
      'INVALID_REQUEST',
      'A ShareFetch with isRenewAck must have 0 in maxWaitMs, minBytes, maxBytes and maxRecords.',
    )
}

function* forgottenPartitions({ forgottenTopicsData }: RequestOf<Api>): Iterable<TopicPartition> {
  for (const { topicId, partitions } of forgottenTopicsData)
    for (const partition of partitions) yield { topicId, partition }
}

/** Ends early if the connection closes. */
async function pause({ broker, connection }: KafkaCall<Api>, delayMs: number): Promise<void> {
  if (delayMs <= 0) return
  const sleep = new InterruptibleSleep(broker.environment.clock)
  const stopWatching = connection.onClose(() => sleep.stop())
  await sleep.sleep(delayMs)
  stopWatching()
}
