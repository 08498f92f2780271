// One point read: finds the partition, waits at the chosen replica, and turns to the leader if that stays behind.
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import type { NodeId, PartitionIndex } from '../../model/ids.ts'
import type { ClientContext } from '../cluster/client-context.ts'
import { type BrokerView, leaderOf, type TopicView } from '../cluster/cluster-view.ts'
import { brokerTimeoutMs, retryAction, retryPauseMs } from '../cluster/retry.ts'
import { noSuchPartition } from '../cluster/start-position.ts'
import { partitionForKey } from '../producer/partitioner.ts'
import type { Marks } from '../reads/marks.ts'
import { isAboutToken, type ReplicaAnswer, readReplica, WAIT_SLICE_MS } from '../reads/replica-read.ts'
import { misfitsOf, requireFit } from '../reads/token-fit.ts'
import type { ReadMetadata } from './read-metadata.ts'
import { type ResolvedReadOptions, wireStartOf } from './read-options.ts'

/** How long a broker has to answer beyond its wait. It doubles after each time-out, for slow links whose progress is hidden. */
const FIRST_GRACE_MS = 2_000

export interface ReadCallOptions {
  readonly context: ClientContext
  readonly known: ReadMetadata
  readonly options: ResolvedReadOptions
  readonly marks: Marks
}

interface Target {
  readonly topic: TopicView
  readonly partition: PartitionIndex
}

export type ReadAnswer = ReplicaAnswer & { readonly brokerId: NodeId }

export class ReadCall {
  readonly #call: ReadCallOptions
  readonly #deadlineMs: number
  #graceMs = FIRST_GRACE_MS
  #failures = 0

  constructor(call: ReadCallOptions) {
    this.#call = call
    this.#deadlineMs = this.#nowMs() + call.options.timeoutMs
  }

  async run(): Promise<ReadAnswer> {
    const { known, options } = this.#call
    const { readFrom } = options
    const target = await this.#target()
    const waitEndMs = Math.min(this.#nowMs() + options.maxWaitMs, this.#deadlineMs)
    if (readFrom === 'leader') return this.#fromLeader(waitEndMs)
    if (typeof readFrom === 'number') return this.#fromReplica(readFrom, waitEndMs)
    const replica = known.choose(target.topic, target.partition, readFrom)
    if (replica === null) return this.#fromLeader(this.#deadlineMs)
    try {
      return await this.#fromReplica(replica.brokerId, waitEndMs)
    } catch (thrown) {
      const error = toVltavaError(thrown)
      if (isAboutToken(error)) throw error
      const answer = await this.#fromLeader(this.#deadlineMs)
      // Only now: a request that no replica can answer must not turn other readers away from this one.
      if (error.code !== 'SERVER_BUSY') known.avoid(replica)
      return answer
    }
  }

  async #fromReplica(brokerId: NodeId, waitEndMs: number): Promise<ReadAnswer> {
    const { context, options } = this.#call
    const isNamed = options.readFrom === brokerId
    for (;;) {
      const target = await this.#target()
      const result = await this.#ask(context.metadata.view.broker(brokerId), { ...target, waitEndMs })
      if (!(result instanceof VltavaError)) return result
      const isBehind = result.code === 'REPLICA_BEHIND'
      const isOver = this.#isOver(waitEndMs)
      if (!result.retriable || (!isNamed && (isOver || !isBehind))) throw result
      if (isBehind) await this.#requireAttainable(target)
      else await this.#pause()
      // Outdated metadata is not the replica's fault, so it does not use up the replica's time.
      if (result.code === 'FENCED_LEADER_EPOCH' ? this.#isOver(this.#deadlineMs) : isOver) throw result
    }
  }

  /** A follower cannot tell a lost record from one that is on its way, but the leader can. */
  async #requireAttainable(target: Target): Promise<void> {
    const leader = leaderOf(this.#call.context.metadata.view, target.topic, target.partition)
    const result = await this.#ask(leader, { ...target, waitEndMs: 0, limit: 0 })
    if (!(result instanceof VltavaError) || result.retriable) return
    if (isAboutToken(result) || result.code === 'OFFSET_OUT_OF_RANGE') throw result
  }

  async #fromLeader(waitEndMs: number): Promise<ReadAnswer> {
    for (;;) {
      const target = await this.#target()
      const leader = leaderOf(this.#call.context.metadata.view, target.topic, target.partition)
      const result = await this.#ask(leader, { ...target, waitEndMs })
      if (!(result instanceof VltavaError)) return result
      if (!result.retriable) throw result
      const isBehind = result.code === 'REPLICA_BEHIND'
      if (!isBehind) await this.#pause()
      if (this.#isOver(isBehind ? waitEndMs : this.#deadlineMs)) throw result
    }
  }

  async #ask(
    broker: BrokerView | null,
    ask: Target & { readonly waitEndMs: number; readonly limit?: number },
  ): Promise<ReadAnswer | VltavaError> {
    const { context, options, marks } = this.#call
    const { topic, partition, waitEndMs, limit = options.limit } = ask
    const nowMs = this.#nowMs()
    // A replica that does not answer must leave time for the leader.
    const isLastResort =
      broker?.brokerId === options.readFrom || broker?.brokerId === topic.partitions[partition]!.leader
    const leftMs = Math.max(1, (this.#deadlineMs - nowMs) / (isLastResort ? 1 : 2))
    const maxWaitMs = Math.ceil(Math.max(0, Math.min(waitEndMs - nowMs, WAIT_SLICE_MS, leftMs / 2)))
    const timeoutMs = Math.ceil(Math.min(leftMs, maxWaitMs + this.#graceMs))
    const wanted = { from: wireStartOf(options.from), limit, maxBytes: options.maxBytes }
    try {
      if (broker === null) throw new VltavaError('LEADER_NOT_AVAILABLE')
      const answer = await readReplica(context, {
        broker,
        topic,
        partition,
        marks,
        wanted,
        maxWaitMs,
        timeoutMs,
      })
      return { ...answer, brokerId: broker.brokerId }
    } catch (thrown) {
      const cause = toVltavaError(thrown)
      const { code, divergence } = cause
      // Retention may pass a start that the broker has just located, and another replica repairs damage.
      const isPassing =
        code === 'CORRUPT_MESSAGE' || (code === 'OFFSET_OUT_OF_RANGE' && wanted.from.type !== 'place')
      const retriable = cause.retriable || isPassing
      if (code === 'REQUEST_TIMED_OUT') this.#graceMs *= 2
      // This broker may be cut off from the others, so they are asked first.
      if (retryAction(cause) === 'refresh') context.metadata.requestRefresh(broker?.brokerId ?? null)
      const where = `Topic "${topic.name}" partition ${partition}${broker === null ? '' : ` on broker ${broker.brokerId}`}`
      return new VltavaError(code, `${where}: ${cause.message}`, {
        cause,
        retriable,
        definite: true,
        ...(divergence && { divergence }),
      })
    }
  }

  /** The cached metadata may be older than the arguments, so only fresh metadata refuses them. */
  async #target(): Promise<Target> {
    const { context, known, options, marks } = this.#call
    const { topic: name } = options
    const cached = await known.topic(name, this.#deadlineMs)
    const doubted = misfitsOf(marks, cached, context.metadata.view.clusterId!)
    const guess = this.#partitionIn(cached)
    if (typeof guess === 'number' && doubted.length === 0) return { topic: cached, partition: guess }
    const topic = await requireFit(context, { marks, doubted, name, deadlineMs: this.#deadlineMs })
    const partition = this.#partitionIn(topic)
    if (typeof partition !== 'number') throw partition
    return { topic, partition }
  }

  #partitionIn({ name, partitions }: TopicView): PartitionIndex | VltavaError {
    const { context, options } = this.#call
    const { key, readFrom } = options
    const partitionsCount = partitions.length
    if (options.partition === null && key === null && partitionsCount > 1)
      return new VltavaError(
        'INVALID_ARGUMENT',
        `read: topic "${name}" has ${partitionsCount} partitions; give "partition" or "key".`,
      )
    const keyBytes = typeof key === 'string' ? context.environment.cpu.encodeUtf8(key) : key
    const partition =
      keyBytes === null ? (options.partition ?? 0) : partitionForKey(keyBytes, partitionsCount)
    const replicas = partitions[partition]?.replicas
    if (replicas === undefined) return noSuchPartition(name, { partition, partitionsCount })
    if (typeof readFrom !== 'number' || replicas.includes(readFrom)) return partition
    const detail = `Broker ${readFrom} has no replica of topic "${name}" partition ${partition}; read from one of ${replicas.join(', ')}.`
    return new VltavaError('NOT_LEADER_OR_FOLLOWER', detail, { definite: true })
  }

  #pause(): Promise<void> {
    const { context, known } = this.#call
    const pauseMs = retryPauseMs(++this.#failures, context.settings, context.environment.random)
    return known.pause(Math.min(pauseMs, this.#deadlineMs - this.#nowMs()))
  }

  /** No request begins in the last part of the time: its time-out would hide the error that says why. */
  #isOver(endMs: number): boolean {
    const { timeoutMs } = this.#call.options
    return this.#nowMs() >= Math.min(endMs, this.#deadlineMs - timeoutMs + brokerTimeoutMs(timeoutMs))
  }

  #nowMs(): number {
    return this.#call.context.environment.clock.monotonicMs()
  }
}
