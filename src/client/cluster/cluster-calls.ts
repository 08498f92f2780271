// Metadata, offset and admin requests, retried until they succeed, time out or are aborted.

import { InterruptibleSleep } from '../../base/async/interruptible-sleep.ts'
import { withFreezeAwareDeadline } from '../../base/async/process-freeze-detector.ts'
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import type { LeaderEpoch, Offset, PartitionIndex, TopicId } from '../../model/ids.ts'
import type { IsolationLevel } from '../../model/transactions/transaction.ts'
import type { Connection, ReceivedMessage, RequestOptions } from '../../net/connection.ts'
import { tlsFailureCause } from '../../net/tls.ts'
import type { Api } from '../../protocol/api.ts'
import { fromWireError } from '../../protocol/error-schema.ts'
import { listOffsets } from '../../protocol/list-offsets.ts'
import { type CallAbort, neverAborted } from '../common/abort.ts'
import type { ClientEnvironment, ResolvedClientSettings } from '../common/client-options.ts'
import { closedError } from '../common/options.ts'
import { type AnyBrokerSender, type BrokerRequest, metadataRequest } from './any-broker.ts'
import {
  type BrokerView,
  ClusterView,
  leaderOf,
  type MetadataResponse,
  type TopicView,
  UNKNOWN_TOPIC_WAIT_MS,
  unknownTopicError,
} from './cluster-view.ts'
import type { Connections } from './connections.ts'
import { retryAction, retryDelayMs } from './retry.ts'
import { type LogBounds, type OffsetSpec, requirePartitionExists } from './start-position.ts'

/** The backoff for an unknown topic stops growing at this attempt, since the topic may just have been created. */
const UNKNOWN_TOPIC_BACKOFF_STEPS_MAX = 3

/** Timeout per broker before the next one is tried. */
const ATTEMPT_TIMEOUT_MS = 5_000

export interface ClusterRequestsOptions extends Pick<ClientEnvironment, 'clock' | 'random'> {
  readonly settings: ResolvedClientSettings
  readonly connections: Connections
  readonly anyBroker: AnyBrokerSender
  readonly view: ClusterView
}

/** The offsets of one partition, as its leader reports them. */
export interface PartitionOffsets extends LogBounds {
  /** Where read_committed consumers stop: the first offset of the oldest open transaction, or else the high watermark. */
  readonly lastStableOffset: Offset
  /** The current leader epoch. */
  readonly leaderEpoch: LeaderEpoch
  /** The offset after the leader's last record, committed or not. */
  readonly logEndOffset: Offset
}

/** A topic and the broker list, from the same metadata response. */
export interface TopicSnapshot {
  readonly view: ClusterView
  readonly topic: TopicView
}

export type OffsetQueries = ReadonlyMap<PartitionIndex, OffsetSpec>
export type OffsetResults = ReadonlyMap<PartitionIndex, PartitionOffsets | VltavaError>

export class ClusterRequests {
  /** Every wait and request here is a step of it, so nothing more is sent once it has aborted. */
  readonly abort: CallAbort
  readonly #options: ClusterRequestsOptions
  readonly #backoffSleeper: InterruptibleSleep

  constructor(
    options: ClusterRequestsOptions,
    abort: CallAbort = neverAborted(),
    backoffSleeper: InterruptibleSleep = new InterruptibleSleep(options.clock),
  ) {
    this.abort = abort
    this.#options = options
    this.#backoffSleeper = backoffSleeper
  }

  /** The same requests for one abortable call. They also end when this instance is closed. */
  withAbort(abort: CallAbort): ClusterRequests {
    return new ClusterRequests(this.#options, abort, this.#backoffSleeper)
  }

  get view(): ClusterView {
    return this.#options.view
  }

  close(): void {
    this.#backoffSleeper.stop()
  }

  deadlineMs(timeoutMs: number = this.#options.settings.requestTimeoutMs): number {
    return this.#options.clock.monotonicMs() + timeoutMs
  }

  dial(broker: BrokerView): Promise<Connection> {
    return this.abort.step(() => this.#options.connections.dial(broker))
  }

  /** Sends one request that changes nothing, without retries. */
  query<Request, Response>(
    connection: Connection,
    api: Api<Request, Response>,
    body: NoInfer<Request>,
    options: RequestOptions,
  ): Promise<ReceivedMessage<Response>> {
    return this.abort.step(() => connection.request(api, body, options))
  }

  /**
   * Sends a request to any broker and retries until the deadline, or for at most `bootstrapTimeoutMs` if the client has never
   * reached a broker.
   * @throws VltavaError the first non-retriable error, or the last error
   */
  async sendToAny<T>(request: BrokerRequest<T>, deadlineMs: number): Promise<T> {
    const { clock, settings, anyBroker } = this.#options
    const afterBootstrapMs = Math.max(0, deadlineMs - clock.monotonicMs() - settings.bootstrapTimeoutMs)
    return await withFreezeAwareDeadline(clock, deadlineMs, async (endMs) => {
      for (let failures = 1; ; failures++) {
        try {
          return await anyBroker.send({
            request,
            attemptTimeoutMs: ATTEMPT_TIMEOUT_MS,
            deadlineMs: endMs(),
            abort: this.abort,
          })
        } catch (thrown) {
          const error = toVltavaError(thrown)
          if (retryAction(error) === 'fail') throw error
          const isReached = error.code !== 'BOOTSTRAP_UNREACHABLE'
          if (!isReached && tlsFailureCause(error) !== null) throw error
          if (!(await this.#backOff(failures, isReached ? endMs() : endMs() - afterBootstrapMs)))
            throw this.#backoffSleeper.isStopped ? closedError('client') : error
        }
      }
    })
  }

  /**
   * Retries a request while its broker is starting: other brokers list it as alive before it has caught up with the metadata.
   * @throws VltavaError errors of the request; BROKER_FENCED if the broker is still starting at the deadline
   */
  async retryWhileBrokerStarts<T>(
    deadlineMs: number,
    request: (timeoutMs: number) => Promise<T>,
  ): Promise<T> {
    for (let failures = 1; ; failures++) {
      try {
        return await this.abort.step(() => request(this.#remainingMs(deadlineMs)))
      } catch (thrown) {
        const error = toVltavaError(thrown)
        if (error.code !== 'BROKER_FENCED' || !(await this.#backOff(failures, deadlineMs))) throw error
      }
    }
  }

  /** Fetches metadata of these topics (null: all) that is no older than any seen before. */
  async metadata(topics: readonly string[] | null, deadlineMs: number): Promise<MetadataResponse> {
    const { clock, view } = this.#options
    const response = await this.sendToAny(metadataRequest(view, topics), deadlineMs)
    view.applyResponse(response, clock.monotonicMs(), () => false)
    return response
  }

  /** Fetches a topic's latest metadata. Throws UNKNOWN_TOPIC_OR_PARTITION after UNKNOWN_TOPIC_WAIT_MS. */
  async topic(name: string, deadlineMs: number): Promise<TopicSnapshot> {
    const { clock } = this.#options
    const view = new ClusterView()
    return await withFreezeAwareDeadline(clock, deadlineMs, async (endMs) => {
      for (let failures = 1; ; failures++) {
        const response = await this.metadata([name], endMs())
        view.applyResponse(response, clock.monotonicMs(), (other) => other === name)
        const topic = view.topic(name)
        if (topic !== null) return { view, topic }
        const unknown = view.unknownTopic(name)
        const state = { nowMs: clock.monotonicMs(), waitMs: UNKNOWN_TOPIC_WAIT_MS }
        const error = unknown === null ? null : unknownTopicError(name, { ...state, unknown })
        if (error !== null) throw error
        const attempt = Math.min(failures, UNKNOWN_TOPIC_BACKOFF_STEPS_MAX)
        if (!(await this.#backOff(attempt, endMs()))) throw unknown?.error ?? closedError('client')
      }
    })
  }

  /** Queries the partition leaders once. Rejects only with ABORTED: each partition gets offsets or an error. */
  async offsets(
    snapshot: TopicSnapshot,
    queries: OffsetQueries,
    isolation?: IsolationLevel,
  ): Promise<OffsetResults> {
    const { view, topic } = snapshot
    const results = new Map<PartitionIndex, PartitionOffsets | VltavaError>()
    const byLeader = new Map<BrokerView, PartitionIndex[]>()
    for (const partition of queries.keys()) {
      const leader = leaderOf(view, topic, partition)
      const outdated = this.#staleLeaderError(topic, partition, topic.partitions[partition]?.leaderEpoch)
      if (outdated !== null) {
        results.set(partition, outdated)
      } else if (leader === null) {
        const detail = `Partition ${partition} of topic "${topic.name}" has no leader at the moment.`
        results.set(partition, new VltavaError('LEADER_NOT_AVAILABLE', detail))
      } else {
        byLeader.set(leader, [...(byLeader.get(leader) ?? []), partition])
      }
    }
    await Promise.all(
      [...byLeader].map(async ([leader, partitions]) => {
        const responses = await this.#queryOffsetsFromBroker(leader, {
          snapshot,
          queries,
          partitions,
          isolation,
        })
        for (const [i, partition] of partitions.entries()) {
          const response = responses[i]!
          const epoch = response instanceof VltavaError ? undefined : response.leaderEpoch
          results.set(partition, this.#staleLeaderError(topic, partition, epoch) ?? response)
        }
      }),
    )
    this.abort.throwIfAborted()
    return results
  }

  /** Retries `offsets` with fresh metadata until all partitions succeed. Throws a non-retriable error, or the last attempt's. */
  async allOffsets(
    topic: string,
    args: {
      readonly queriesFor: (topic: TopicView) => OffsetQueries
      /** Default read_committed, with which `highWatermark` is the last stable offset. */
      readonly isolation?: IsolationLevel
      readonly deadlineMs: number
    },
  ): Promise<ReadonlyMap<PartitionIndex, PartitionOffsets>> {
    return await withFreezeAwareDeadline(this.#options.clock, args.deadlineMs, async (endMs) => {
      for (let failures = 1; ; failures++) {
        const snapshot = await this.topic(topic, endMs())
        const results = await this.offsets(snapshot, args.queriesFor(snapshot.topic), args.isolation)
        const errors = [...results.values()].filter((result) => result instanceof VltavaError)
        if (errors.length === 0) return results as ReadonlyMap<PartitionIndex, PartitionOffsets>
        const nonRetriable = errors.find((error) => retryAction(error) === 'fail')
        if (nonRetriable !== undefined) throw nonRetriable
        if (!(await this.#backOff(failures, endMs()))) throw errors[0]!
      }
    })
  }

  /** Retries with fresh metadata each time. Throws UNKNOWN_TOPIC_OR_PARTITION, a non-retriable error, or the last error. */
  async sendToLeader<T>(args: {
    readonly topic: string
    readonly partition: PartitionIndex
    readonly deadlineMs: number
    readonly request: (
      connection: Connection,
      leader: { readonly topicId: TopicId; readonly leaderEpoch: LeaderEpoch; readonly timeoutMs: number },
    ) => Promise<T>
  }): Promise<T> {
    const { clock, settings } = this.#options
    const { partition } = args
    return await withFreezeAwareDeadline(clock, args.deadlineMs, async (endMs) => {
      for (let failures = 1; ; failures++) {
        const { view, topic } = await this.topic(args.topic, endMs())
        requirePartitionExists(args.topic, partition, topic.partitions.length)
        try {
          const leader = leaderOf(view, topic, partition)
          if (leader === null)
            throw new VltavaError(
              'LEADER_NOT_AVAILABLE',
              `Partition ${partition} of "${args.topic}" has no leader.`,
            )
          const connection = await this.dial(leader)
          const timeoutMs = Math.min(this.#remainingMs(endMs()), settings.requestTimeoutMs)
          const { leaderEpoch } = topic.partitions[partition]!
          return await this.abort.step(() =>
            args.request(connection, { topicId: topic.topicId, leaderEpoch, timeoutMs }),
          )
        } catch (thrown) {
          const error = toVltavaError(thrown)
          if (retryAction(error) === 'fail' || !(await this.#backOff(failures, endMs()))) throw error
        }
      }
    })
  }

  /** Repeats the check until it returns true, throws, or the time is up. Never rejects with a VltavaError. */
  async pollUntilTrue(deadlineMs: number, check: (timeoutMs: number) => Promise<boolean>): Promise<void> {
    const { settings } = this.#options
    try {
      for (let failures = 1; ; failures++) {
        const timeoutMs = Math.min(this.#remainingMs(deadlineMs), settings.requestTimeoutMs)
        if (await this.abort.step(() => check(timeoutMs))) return
        if (!(await this.#backOff(failures, deadlineMs))) return
      }
    } catch (thrown) {
      if (!(thrown instanceof VltavaError)) throw thrown
    }
  }

  /** Waits between the rounds of a long call. Throws ABORTED or CLOSED. */
  async pause(ms: number): Promise<void> {
    await this.abort.step(() => this.#backoffSleeper.sleep(ms))
    if (this.#backoffSleeper.isStopped) throw closedError('client')
  }

  /** Returns FENCED_LEADER_EPOCH if the response's leader epoch is outdated, since a deposed leader may report stale offsets. */
  #staleLeaderError(
    topic: TopicView,
    partition: PartitionIndex,
    epoch: LeaderEpoch | undefined,
  ): VltavaError | null {
    const known = this.#options.view.topic(topic.name)
    if (epoch === undefined || known === null || known.topicId !== topic.topicId) return null
    const newest = known.partitions[partition]?.leaderEpoch ?? -1
    if (epoch >= newest) return null
    const detail = `Partition ${partition} of topic "${topic.name}" has a leader of epoch ${newest}; one of epoch ${epoch} does not count.`
    return new VltavaError('FENCED_LEADER_EPOCH', detail)
  }

  #remainingMs(deadlineMs: number): number {
    return Math.max(1, Math.ceil(deadlineMs - this.#options.clock.monotonicMs()))
  }

  /** Sleeps before the next attempt. Returns false if no time is left for one, or the client is closing. */
  async #backOff(failures: number, deadlineMs: number): Promise<boolean> {
    const { clock, random, settings } = this.#options
    const pauseMs = retryDelayMs(failures, settings, random)
    if (this.#backoffSleeper.isStopped || clock.monotonicMs() + pauseMs >= deadlineMs) return false
    await this.abort.step(() => this.#backoffSleeper.sleep(pauseMs))
    return !this.#backoffSleeper.isStopped
  }

  async #queryOffsetsFromBroker(
    leader: BrokerView,
    args: {
      readonly snapshot: TopicSnapshot
      readonly queries: OffsetQueries
      readonly isolation: IsolationLevel | undefined
      readonly partitions: readonly PartitionIndex[]
    },
  ): Promise<readonly (PartitionOffsets | VltavaError)[]> {
    const { settings } = this.#options
    const { snapshot, queries, partitions, isolation } = args
    const { topicId, partitions: views } = snapshot.topic
    const body = {
      partitions: partitions.map((partition) => ({
        topicId,
        partition,
        currentLeaderEpoch: views[partition]!.leaderEpoch,
        spec: queries.get(partition)!,
      })),
      isolation,
    }
    try {
      const connection = await this.dial(leader)
      const timeoutMs = Math.min(settings.requestTimeoutMs, ATTEMPT_TIMEOUT_MS)
      const { body: response } = await this.query(connection, listOffsets, body, { timeoutMs })
      if (response.partitions.length !== partitions.length) {
        const detail = `The answer is about ${response.partitions.length} partitions, not ${partitions.length}.`
        throw new VltavaError('PROTOCOL_VIOLATION', detail)
      }
      return response.partitions.map((result) =>
        result.error === null
          ? { ...result, lastStableOffset: result.lastStableOffset ?? result.highWatermark }
          : fromWireError(result.error),
      )
    } catch (thrown) {
      const error = toVltavaError(thrown)
      return partitions.map(() => error)
    }
  }
}
