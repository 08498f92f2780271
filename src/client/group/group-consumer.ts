// The room of the consumer of several topics. membership.ts hears which partitions it has, handover.ts takes them up and gives
// them away, holdings.ts hands their records to user-loop.ts or handler-pool.ts, and committer.ts stores how far those got.
// This file is the public API.
import { VltavaError } from '../../model/errors.ts'
import type { LeaderEpoch, Offset } from '../../model/ids.ts'
import { PARTITIONS_PER_TOPIC_MAX } from '../../model/limits.ts'
import type { ClientContext } from '../cluster/client-context.ts'
import { seekPlaceOf } from '../cluster/start-position.ts'
import { isNatural, objectGiven, showValue } from '../common/options.ts'
import type { ConsumerRecord } from '../common/records.ts'
import { recordToken } from '../common/token.ts'
import type { ConsumerBatch } from '../consumer/consumer-batch.ts'
import { ReadingIterator } from '../consumer/reader.ts'
import type { Marks } from '../reads/marks.ts'
import { givenAway } from './committer.ts'
import { ConsumerLife } from './consumer-life.ts'
import type { GroupConsumerHealth } from './group-health.ts'
import type { ResolvedGroupOptions } from './group-options.ts'
import { HandlerPool } from './handler-pool.ts'
import {
  describePartition,
  nameOf,
  type TopicPartition,
  type TopicPosition,
  type Work,
} from './held-partition.ts'
import { type RecordHandler, type RunOptions, resolveRunOptions } from './run-options.ts'
import { UserLoop } from './user-loop.ts'

/**
 * Reads several topics, alone or as a member of a group. Made by `client.consumer({ group, topics })`.
 *
 * A group processes every record at least once: a position is committed only behind processed records. One loop or one `run`
 * reads at a time. The consumer joins at its first use, and stays a member until it is closed, however slow your code is.
 */
export class GroupConsumer implements AsyncIterable<ConsumerRecord> {
  readonly #life: ConsumerLife
  #loop: UserLoop<unknown> | null = null
  #stopWatching: (() => void) | null = null

  /** For the client; users call `client.consumer()`. */
  constructor(
    context: ClientContext,
    consumer: {
      readonly options: ResolvedGroupOptions
      readonly session: Marks | null
      readonly onClosed: (consumer: GroupConsumer) => void
    },
  ) {
    this.#life = new ConsumerLife(context, consumer, () => {
      this.#stopWatching?.()
      consumer.onClosed(this)
    })
    const { signal } = consumer.options
    if (signal?.aborted === true) this.#life.beginClosing()
    else if (signal !== null)
      this.#stopWatching = context.abortWatch.add(signal, () => this.#life.beginClosing())
  }

  get group(): string | null {
    return this.#life.parts.options.group
  }

  get topics(): readonly string[] {
    return this.#life.parts.options.topics
  }

  /** From the call of `close`, the abort of the signal, or an error that ends the consumer. */
  get isClosed(): boolean {
    return this.#life.isClosing
  }

  /**
   * Reads record by record. A record is processed when the loop asks for the next one. The record at which you leave the loop
   * comes again, unless the body called `commit()`. Leaving the loop does not close the consumer.
   * @throws VltavaError (from the loop) as the loop of a Consumer does; UNRELEASED_INSTANCE_ID, FENCED_INSTANCE_ID,
   *   INCONSISTENT_GROUP_PROTOCOL and HANDLER_FAILED of a callback, which end the consumer; the coordinator's error if the
   *   first join fails for `requestTimeoutMs`.
   */
  [Symbol.asyncIterator](): AsyncIterableIterator<ConsumerRecord> {
    return this.#read(() => this.#life.parts.holdings.takeRecord())
  }

  /** Reads batch by batch. A batch is processed as a whole, by the rules for records. @throws VltavaError as that loop does. */
  batches(): AsyncIterableIterator<ConsumerBatch> {
    return this.#read(() => this.#life.parts.holdings.takeBatch())
  }

  /**
   * Calls the handler for each record, and resolves when the consumer has closed.
   * @throws VltavaError as the loop does; UNKNOWN_TOPIC_OR_PARTITION at the start if the dead-letter topic does not exist;
   *   HANDLER_FAILED after the last attempt at a record, with the handler's error as its `cause`; the error of a dead letter.
   *   After the last two the position stays at the oldest unfinished record, which the message names. The consumer stays open.
   */
  async run(handler: RecordHandler, options: RunOptions = {}): Promise<void> {
    if (typeof handler !== 'function')
      throw new VltavaError(
        'INVALID_ARGUMENT',
        `run: the handler must be a function, got ${showValue(handler)}.`,
      )
    const { parts } = this.#life
    const pool = new HandlerPool(parts, handler, resolveRunOptions(options, this.topics))
    this.#life.beginReading()
    try {
      await pool.run()
    } finally {
      // An error may end the process before the next commit in the background.
      await parts.group?.committer.commitLast(
        parts.holdings.feeds.all().filter(({ phase }) => phase === 'reading'),
      )
      this.#life.endReading()
    }
  }

  /**
   * Joins, and resolves when the start in every topic is fixed. From then on, `from: 'end'` misses no record. Partitions that
   * other members must give up first arrive later.
   * @throws VltavaError as the loop does; after `requestTimeoutMs` the one that holds the consumer up; CLOSED
   */
  ready(): Promise<void> {
    return this.#life.ready()
  }

  /** The partitions that the consumer holds now. */
  assignment(): readonly TopicPartition[] {
    return this.#life.parts.holdings.feeds.all().map(nameOf)
  }

  /** The oldest offset that is not processed, for each held partition. @throws VltavaError as `ready` does. */
  async positions(): Promise<readonly TopicPosition[]> {
    await this.#life.located()
    return this.#life.parts.holdings.feeds
      .all()
      .flatMap((held) => (held.processed === null ? [] : [{ ...nameOf(held), ...held.processed }]))
  }

  /**
   * The high watermark of every partition of the topics, held or not.
   * @throws VltavaError UNKNOWN_TOPIC_OR_PARTITION; errors of a leader after `requestTimeoutMs`; CLOSED
   */
  async endOffsets(): Promise<readonly (TopicPartition & { readonly offset: Offset })[]> {
    this.#life.checkUsable()
    const { context, options } = this.#life.parts
    const deadlineMs = context.calls.deadlineMs(options.requestTimeoutMs)
    const ends = this.topics.toSorted().map(async (topic) => {
      const offsets = await context.calls.allOffsets(topic, {
        deadlineMs,
        queriesFor: ({ partitions }) =>
          new Map(partitions.map(({ partition }) => [partition, { type: 'latest' }])),
      })
      return [...offsets]
        .map(([partition, { highWatermark }]) => ({ topic, partition, offset: highWatermark }))
        .toSorted((a, b) => a.partition - b.partition)
    })
    return (await Promise.all(ends)).flat()
  }

  /**
   * Stores the processed positions, and resolves when all in-sync replicas have them. While the body of a loop runs, the call
   * declares its record or batch processed, so do not make it from a timer. It does not do so during `onAssigned` and
   * `onRevoked`, nor for a running handler of `run`.
   * @throws VltavaError STALE_MEMBER_EPOCH when a partition was given away; OFFSET_OUT_OF_RANGE after a seek beyond the log;
   *   the coordinator's error after `requestTimeoutMs`; INVALID_ARGUMENT without a group or with an argument; CLOSED
   */
  async commit(...given: readonly never[]): Promise<void> {
    // Kafka's clients take offsets here. Ignoring them would store other positions than the caller meant.
    if (given.length > 0)
      throw new VltavaError(
        'INVALID_ARGUMENT',
        'commit: takes no offsets; it stores the processed positions. For another position, seek first.',
      )
    const { options, holdings, group } = this.#life.parts
    if (group === null)
      throw new VltavaError(
        'INVALID_ARGUMENT',
        'commit: only a group stores positions. Give the option "group".',
      )
    this.#life.checkUsable()
    const work = this.#life.handover.isCalling ? null : (this.#loop?.inBody ?? null)
    if (work !== null && (work.held.isRevoked || work.held.phase === 'gone')) throw givenAway(work.held)
    work?.held.finish(work.mark)
    await group.committer.commit(holdings.feeds.all(), options.requestTimeoutMs)
  }

  /**
   * Continues a held partition at this offset, which the next commit stores. Revives a failed partition.
   *
   * With `concurrency` above 1, unfinished records before the last one that a handler has received are still handled, and
   * the commit waits for them. To skip such a record, pass the record itself as `partition`, with an offset after it.
   * @throws VltavaError INVALID_ARGUMENT, CLOSED, UNKNOWN_TOPIC_OR_PARTITION when the consumer does not hold the partition
   */
  seek(
    partition: TopicPartition,
    to: Offset | { readonly offset: Offset; readonly leaderEpoch?: LeaderEpoch | undefined },
  ): void {
    const { holdings } = this.#life.parts
    this.#checkPartitions([partition], 'seek')
    const place = seekPlaceOf(to)
    const held = holdings.feeds.find(partition)
    if (held === null) {
      const detail = `seek: the consumer does not hold ${describePartition(partition)}. Seek in onAssigned, or look at assignment().`
      throw new VltavaError('UNKNOWN_TOPIC_OR_PARTITION', detail)
    }
    holdings.seek(held, place, 'offset' in partition && isNatural(partition.offset) ? partition.offset : null)
  }

  /**
   * Takes no more records of these partitions, whenever the consumer holds them; without the argument of all. `run` still
   * finishes the records that it has taken.
   * @throws VltavaError INVALID_ARGUMENT, CLOSED
   */
  pause(partitions?: readonly TopicPartition[]): void {
    this.#checkPartitions(partitions ?? [], 'pause')
    this.#life.parts.holdings.setPaused(partitions ?? null, true)
  }

  /** Ends `pause` for these partitions; without the argument for all. @throws VltavaError INVALID_ARGUMENT, CLOSED */
  resume(partitions?: readonly TopicPartition[]): void {
    this.#checkPartitions(partitions ?? [], 'resume')
    this.#life.parts.holdings.setPaused(partitions ?? null, false)
  }

  /**
   * The token of a record that this consumer has handed out, for the `dependsOn` of its answer.
   * @throws VltavaError INVALID_ARGUMENT for another record.
   */
  tokenOf(record: ConsumerRecord): string {
    return recordToken(
      record,
      this.#life.parts.holdings.feeds.tokenTopic(objectGiven(record, 'tokenOf').topic),
    )
  }

  /** How the consumer is doing. It sends no request, so you may call it often. */
  health(): GroupConsumerHealth {
    return this.#life.health()
  }

  /**
   * Waits for the running handlers, calls `onRevoked`, commits and leaves the group. So a handler or a callback must not await
   * it. The body of a loop may: its record counts as not processed. The option `signal` waits for that body too.
   * Never rejects: a last commit that fails is logged, and its records are repeated.
   */
  close(): Promise<void> {
    const work = this.#loop?.inBody ?? null
    if (work !== null) this.#life.parts.holdings.settle(work, false)
    return this.#life.close()
  }

  #read<T>(take: () => Work<T> | null): AsyncIterableIterator<T> {
    this.#life.beginReading()
    this.#life.parts.holdings.isConcurrent = false
    const loop = new UserLoop(this.#life.parts, take, () => {
      this.#loop = null
      this.#life.endReading()
    })
    this.#loop = loop
    return new ReadingIterator(loop)
  }

  #checkPartitions(given: unknown, call: string): void {
    this.#life.checkUsable()
    if (!Array.isArray(given))
      throw new VltavaError(
        'INVALID_ARGUMENT',
        `${call}: needs a list of { topic, partition }, got ${showValue(given)}.`,
      )
    for (const one of given as readonly (Partial<TopicPartition> | null | undefined)[]) {
      if (
        this.topics.includes(one?.topic ?? '') &&
        isNatural(one?.partition) &&
        one.partition < PARTITIONS_PER_TOPIC_MAX
      )
        continue
      const detail = `${call}: needs { topic, partition } with one of the topics ${showValue(this.topics)}, got ${showValue(one)}.`
      throw new VltavaError('INVALID_ARGUMENT', detail)
    }
  }
}
