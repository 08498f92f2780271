// The public API of a typed topic, which is a topic together with the codecs of its keys and values. `send` encodes a plain record and
// passes it to the producer. The other methods are a facade: further sends are in topic-sender.ts, `records()` in common/record-stream.ts,
// and most others in the folders keys/, jobs/ and workers/. The types before the class let the compiler infer a call's result, or its
// handler's argument, from its options.

import { isPromiseLike } from '../../base/async/promises.ts'
import type { Duration } from '../../base/units.ts'
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import type { CreatedTopic } from '../admin/create-topic.ts'
import type { JobAddress } from '../admin/queues/job-calls.ts'
import { LIST_TIMERS_OPTIONS, type ListTimersOptions, type TimerList } from '../admin/timer-admin.ts'
import type { AbortOptions } from '../common/abort.ts'
import type { AnyFields } from '../common/argument-inference.ts'
import {
  customOption,
  type OptionsInput,
  refuseOptions,
  requireObject,
  resolveOptions,
  showValue,
} from '../common/options.ts'
import { resolveWithDurations } from '../common/unit-options.ts'
import { hasDelayOptions, ONE_OPTIONS_OBJECT } from '../common/write-options.ts'
import type { Consumer } from '../consumer/consumer.ts'
import { CONSUMER_OPTIONS } from '../consumer/consumer-options.ts'
import {
  type AwaitedRecord,
  resolveWaitArguments,
  type WaitForGroupOptions,
} from '../group-wait/wait-arguments.ts'
import type { AppendReceipt } from '../keys/append-api.ts'
import type { ErasureStatus } from '../keys/erasures.ts'
import { Producer } from '../producer/producer.ts'
import { loadTable, type Table } from '../table/table.ts'
import { trackIn } from '../transactions/pending-writes.ts'
import type { TypedRecord } from './codecs/record-decoder.ts'
import { encodeRecord, hasId, type OutgoingRecord } from './codecs/record-encoder.ts'
import { withStoredForm } from './codecs/stored-form.ts'
import { CODEC_OPTIONS, type TopicCodecs, type TopicFormat, topicFormat } from './codecs/topic-codecs.ts'
import { RecordStream, type RecordsOptions } from './common/record-stream.ts'
import type { TopicClient } from './common/topic-client.ts'
import { WriteLine } from './common/write-line.ts'
import { type TopicCreateOptions, toCreateTopicOptions } from './create-options.ts'
import { Job, type JobOptions } from './jobs/job.ts'
import { type FollowJobsOptions, followJobs, type JobUpdate } from './jobs/job-follower.ts'
import {
  type DelayedJob,
  findResultKey,
  type ResultKeyOptions,
  type ResultOptions,
  waitForResult,
} from './jobs/job-result-wait.ts'
import type {
  AppendOptions,
  EraseOptions,
  ErasureStatusOptions,
  GetOptions,
  UpdateOptions,
} from './keys/key-options.ts'
import { KeyUpdate, type Unchanged, type UnchangedResult, type UpdateReceipt } from './keys/key-update.ts'
import { type LatestRecord, TopicKeys, type VersionedRecord } from './keys/topic-keys.ts'
import type {
  SendAllArgument,
  SendAllRecord,
  SendAllResult,
  SendArgument,
  SendResult,
  TimerCallOptions,
} from './send-types.ts'
import { type PlainSendOptions, type ScheduleOptions, TopicSender } from './topic-sender.ts'
import { clientTableSource, type TopicTableOptions } from './topic-table.ts'
import type {
  BatchContext,
  ExactlyOnceBatchContext,
  ExactlyOnceBatchHandler,
} from './workers/batch-handler.ts'
import { type QueueWorker, startQueueWorker } from './workers/queue-worker.ts'
import type { QueueHandler, ResultHandler } from './workers/queue-worker-handler.ts'
import type { QueueWorkerOptions } from './workers/queue-worker-options.ts'
import { Worker } from './workers/worker.ts'
import {
  type ExactlyOnceHandler,
  type ExactlyOnceRecord,
  requireHandler,
  type WorkerRecord,
} from './workers/worker-handler.ts'
import {
  type BatchWorkerOptions,
  requireGroupName,
  resolveBatchOptions,
  resolveWorkerOptions,
  type WorkerOptions,
} from './workers/worker-options.ts'

/** The options of `client.topic()`. Only `value` is required. */
export interface TopicOptions<
  Value,
  Key = string,
  ValueInput = Value,
  KeyInput = Key,
  Tombstones extends boolean = false,
> extends TopicCodecs<Value, Key, ValueInput, KeyInput, Tombstones> {
  /** The producer to send with, such as `client.producer({ compression: 'lz4' })`. Default: one that the client's topics share. */
  readonly producer?: Producer | undefined
}

const TOPIC_OPTIONS = {
  ...CODEC_OPTIONS,
  producer: customOption<Producer | null>({
    fallback: null,
    allowed: 'a producer from client.producer()',
    check: (value) => value instanceof Producer,
  }),
} as const

interface TopicListTimersOptions extends Omit<ListTimersOptions, 'topic'> {
  /** Timeout including retries. `'100ms'` to `'5m'`, default `'30s'`. */
  readonly timeout?: Duration | undefined
  /** The same as `timeout`, in milliseconds. */
  readonly timeoutMs?: number | undefined
}

/** What `topic.records()` of a client adds to a `RecordStream`. */
export interface RecordVersions {
  /** The `ifVersion` that holds while this record of the stream is its key's latest: null for a tombstone. It also works after the loop. */
  readonly versionOf: (record: TypedRecord<unknown, unknown>) => string | null
}

/** The type of the values that the consumers of a topic get. */
export type TopicValue<T> = T extends Topic<infer Value, unknown, never, never> ? Value : never

/** The type of the keys that the consumers of a topic get. */
export type TopicKey<T> = T extends Topic<unknown, infer Key, never, never> ? Key : never

// This type is always `Options`. Its second branch is never taken, and only serves the inference.
/** The options of `consume()` and `consumeBatches()`. The compiler infers `Once` and `Given` from a call. */
export type WorkerArgument<Options, Once, Given> = [Once] extends [unknown]
  ? Options
  : Options & Given & { readonly exactlyOnce: Once }

/**
 * The type of an argument, from which a send's result type is chosen. It is normally `Given`, the argument's own type. But the compiler
 * infers `never` for `Given` from an empty array, and for options that a callback does not get. `Fields` then keeps its default, which has
 * every string as a key, and stands in for the argument.
 */
type OrFields<Given, Fields> = Given | (string extends keyof Fields ? Fields : never)

/**
 * Chooses `Then` for a worker with `exactlyOnce`. So a handler that uses `tx` compiles with the options `{ exactlyOnce: true }`, and does
 * not compile without that option.
 * `Once` is the type of that option, or `never` if none was inferred. Options of the type `any` also get `Then`, and `0 extends 1 & Given`
 * is the test for `any`. `Given`, the whole type of the options, serves for nothing else, because the compiler needs the handler's type
 * before it knows the whole type of options that have a callback.
 */
type IfExactlyOnce<Once, Given, Then, Otherwise> = [Once] extends [never]
  ? 0 extends 1 & Given
    ? Then
    : Otherwise
  : [Once] extends [true | object]
    ? Then
    : Otherwise

type ConsumeHandler<Value, Key, Once, Given> = (
  record: IfExactlyOnce<Once, Given, ExactlyOnceRecord<Value, Key>, WorkerRecord<Value, Key>>,
) => unknown

type ConsumeBatchesHandler<Value, Key, Once, Given> = (
  records: TypedRecord<Value, Key>[],
  context: IfExactlyOnce<Once, Given, ExactlyOnceBatchContext, BatchContext>,
) => unknown

/**
 * The handler of `work`. `Result` is `never` for a worker without the option `results`. Otherwise the handler must return a `Result`.
 * A user's `Parameters<Topic['work']>[1]` yields the second form, and `work` must accept a handler of that type without `results` too. The
 * property `~result` makes that compile: no function has it, but the compiler infers `Result` from it.
 */
type WorkHandler<Value, Key, Result> = [Result] extends [never]
  ? QueueHandler<Value, Key>
  : ResultHandler<Value, Key, NoInfer<Result>> & { readonly '~result'?: Result }

/**
 * Chooses `Then` if the function of an `update` can return `UNCHANGED`, and `Mark` is therefore `true`. Only then does the call's result
 * type include `UnchangedResult`, so a caller whose function always returns a value can read the receipt's `offset` without a check. In
 * that case, `Mark` is `never`, and so is this type.
 */
type IfUnchanged<Mark, Then> = Mark extends unknown ? Then : never

/** Always `Unchanged`. The second branch is never taken, but the compiler infers `Mark` from its property. */
type InferringUnchanged<Mark> = [Mark] extends [unknown] ? Unchanged : { readonly '~unchanged': Mark }

type Changed<Input, Mark> = Input | IfUnchanged<Mark, InferringUnchanged<Mark>>

type UpdateFunction<Value, Input, Mark> = (
  value: Value | null,
) => Changed<Input, Mark> | PromiseLike<Changed<Input, Mark>>

type UpdateOutcome<Value, Mark> = [Mark] extends [unknown]
  ? UpdateReceipt<Value> | IfUnchanged<Mark, UnchangedResult<Value>>
  : never

/**
 * An array is iterable anyway. It is listed because only for an array does a compiler error point at the wrong property of an element. The
 * compiler infers `Iterate` only from an async iterable. An overload for those would make every error list both signatures.
 */
type ListOrStream<Item, Iterate> =
  | readonly Item[]
  | Iterable<Item>
  | (AsyncIterable<Item> & { readonly [Symbol.asyncIterator]: Iterate })

type Receipts = AwaitedRecord | readonly AwaitedRecord[]

/**
 * The second argument of `waitForGroup`, which takes receipts or options. `Fields` has the argument's properties. An object with the name
 * of an option and no `offset`, such as `{ timeout: true }`, can only be the options. The type then leaves out the receipts, so that the
 * compiler's error names the wrong option. In `Parameters`, `Fields` is `unknown`, and the type has only the receipts. The last branch is
 * never taken, but the compiler infers `Fields` from it.
 */
type ReceiptsOrOptions<Fields> = [Fields] extends [unknown]
  ? [Fields] extends [object]
    ?
        | WaitForGroupOptions
        | ([keyof Fields & keyof WaitForGroupOptions] extends [never]
            ? Receipts
            : 'offset' extends keyof Fields
              ? Receipts
              : never)
    : Receipts
  : Receipts & { [Name in keyof Fields]: Fields[Name] }

/**
 * A topic with typed keys and values, created by `client.topic()`. It holds no connection and needs no closing.
 *
 * `Value` and `Key` are the types that consumers get. `ValueInput` and `KeyInput` are the types that are sent; they differ only if
 * a schema has defaults or transforms. `_Name` only serves `client.work()`: topics of different names are assignable to each other.
 * @example
 * ```ts
 * import { createClient, json } from 'vltava/client'
 * import { z } from 'zod'
 *
 * const Order = z.object({ customer: z.string(), cents: z.number().int() })
 *
 * await using client = createClient({ bootstrap: '127.0.0.1:7101' })
 * const orders = client.topic('orders', { value: json(Order) })
 * await orders.create({ partitions: 6, retention: '7d', ifNotExists: true })
 * await orders.send({ customer: 'ada', cents: 1250 }, { key: 'ada' })
 * for await (const { value } of orders.records({ follow: false })) console.log(value.cents)
 * ```
 */
export class Topic<Value, Key = string, ValueInput = Value, KeyInput = Key, _Name extends string = string> {
  /** The name of the topic. */
  readonly name: string
  readonly #client: TopicClient
  readonly #format: TopicFormat
  readonly #line: WriteLine
  readonly #keys: TopicKeys
  /** Takes the sends that need more than a call of the producer. It is unrelated to the producer's own `Sender`. */
  readonly #sender: TopicSender

  /** Internal; use `client.topic()`. */
  constructor(client: TopicClient, name: string, options: object) {
    const { producer, ...codecs } = resolveOptions(
      TOPIC_OPTIONS,
      options as OptionsInput<typeof TOPIC_OPTIONS>,
      { call: 'topic', required: ['value'] },
    )
    this.name = name
    this.#client = client
    this.#format = withStoredForm(topicFormat(name, codecs), client.context.environment.clock)
    this.#line = new WriteLine(client, name, producer)
    this.#keys = new TopicKeys(client, this.#format, this.#line)
    this.#sender = new TopicSender(client, this.#format, this.#line, this.#keys)
  }

  /**
   * Creates the topic in the cluster.
   * @throws VltavaError TOPIC_ALREADY_EXISTS unless `ifNotExists` is set; otherwise as `admin.createTopic` does
   */
  async create(options: TopicCreateOptions = {}): Promise<CreatedTopic> {
    return await this.#client.admin.createTopic(toCreateTopicOptions(this.name, options))
  }

  /**
   * Sends one record. Records are sent in the order of the calls, so for throughput, call it many times and await them together.
   * With `delay` or `at`, the broker publishes the record later. With an `id`, the call stores nothing if the log or a delayed job
   * has this key and id; that needs the key index.
   * @returns the record's partition and offset, once it is acknowledged. With an `id`, the receipt also has `duplicate` and
   * `version`. A delayed record without an `id` gives the id of its timer instead. The output of an `exactlyOnce` handler is written
   * later, so it gives no receipt.
   * @throws VltavaError INVALID_VALUE, which names the invalid field; REQUEST_TIMED_OUT; otherwise as `Producer.send` does, or with an
   * `id` as `append` does
   */
  send<Given = undefined, Fields = AnyFields>(
    value: ValueInput,
    // At most one. `Inferred` in ../common/argument-inference.ts says why this is a rest parameter.
    ...options: SendArgument<KeyInput, Given, Fields>[]
  ): Promise<SendResult<OrFields<Given, Fields>>>
  // Not async, because a second promise for each record would cost a tenth of the throughput.
  send(
    value: ValueInput,
    options: PlainSendOptions & { readonly tx?: unknown } = {},
    extra?: unknown,
  ): Promise<unknown> {
    const tx = options?.tx
    const refusal = refuseExtraArgument(extra, 'send', ONE_OPTIONS_OBJECT, tx)
    if (refusal !== null) return refusal
    if (tx !== undefined) return this.#sender.sendInTransaction(tx, value, options)
    if (hasId(options)) return this.#keys.send(value, options)
    try {
      // The line is clear unless this record may have to wait for an earlier write of the topic.
      const isClear = this.#line.isClearFor('producer')
      const record = encodeRecord(this.#format, value, options, null, !isClear)
      const span = this.#client.tracing.startSend(this.#format.topic, null)
      // The usual case: the record goes straight to the producer. The top of ../producer/producer.ts shows its way from there.
      if (isClear && span === null && options.timeout === undefined && !isPromiseLike(record)) {
        const { signal, delay, at, timerId } = options
        return signal === undefined && !hasDelayOptions(options)
          ? this.#line.producer.send(record)
          : this.#line.producer.send(record, { signal, delay, at, timerId } as AbortOptions)
      }
      const sending = this.#sender.sendInOrder(record, options, span)
      return span === null ? sending : span.endAfter(sending)
    } catch (thrown) {
      return Promise.reject(toVltavaError(thrown))
    }
  }

  /**
   * Sends many records. It validates all of them before it sends any. Without `tx` it is not atomic: after any other error, some may
   * be stored. The call's `delay` or `at` applies to the records that have neither. If each record has an `id`, it is safe to repeat
   * the call after an error, and `timeout` applies to each record.
   * An async iterable, such as a Node stream, is read only as fast as it is sent, and each record is validated as it arrives.
   * @returns what `send` returns for each record, in the order of the records; nothing in the output of an `exactlyOnce` handler. For
   * an async iterable, the number of records.
   * @throws VltavaError INVALID_VALUE, with the index of the record; or the error of the first record that failed, which is
   * `definite` only if none of them was stored
   */
  sendAll<Item = never, ItemFields = AnyFields, Given = undefined, Fields = AnyFields, Iterate = unknown>(
    records: ListOrStream<SendAllRecord<ValueInput, KeyInput, Item, ItemFields>, Iterate>,
    ...options: SendAllArgument<Given, Fields, ItemFields>[]
  ): Promise<SendAllResult<OrFields<Item, ItemFields>, OrFields<Given, Fields>, Iterate>>
  sendAll(
    records:
      | Iterable<OutgoingRecord<ValueInput, KeyInput>>
      | AsyncIterable<OutgoingRecord<ValueInput, KeyInput>>,
    options: AbortOptions & { readonly tx?: unknown } = {},
    extra?: unknown,
  ): Promise<unknown> {
    const tx = options?.tx
    const refusal = refuseExtraArgument(extra, 'sendAll', ONE_OPTIONS_OBJECT, tx)
    if (refusal !== null) return refusal
    return tx === undefined
      ? this.#sender.sendAll(records, options)
      : this.#sender.sendAllInTransaction(tx, records, options)
  }

  /**
   * Appends the values to a key, all or none, if the condition holds. Retries never store them twice. Concurrent calls share requests,
   * and those of one key keep their order. It needs the key index, except with `ifEndOffset` and no `id`.
   * @returns the receipt, once all in-sync replicas have the records
   * @throws VltavaError CONDITION_FAILED, with `currentVersion` or `endOffset`; KEY_INDEX_REQUIRED; INVALID_TOKEN or TOKEN_TRUNCATED
   * for a version that is not from this log; INVALID_VALUE, INVALID_ARGUMENT, BUFFER_FULL, ABORTED, CLOSED, or
   * the last error after `timeout`. The records may be stored unless the error is `definite`.
   */
  append(key: KeyInput | null, values: readonly ValueInput[], options?: AppendOptions): Promise<AppendReceipt>
  append(
    key: KeyInput | null,
    values: readonly ValueInput[],
    options: AppendOptions = {},
    extra?: unknown,
  ): Promise<AppendReceipt> {
    return refuseExtraArgument(extra, 'append', THIRD_ARGUMENT) ?? this.#keys.append(key, values, options)
  }

  /**
   * Permanently erases all records that a key has so far. Reads stop returning them at once, and their bytes leave the
   * brokers within `log.cleaner.erase.max.lag.ms`, a day by default. It needs a key index, and the `delete` permission.
   * @returns the receipt of the marker that stays in the log, which is a tombstone with the key
   * @throws VltavaError KEY_INDEX_REQUIRED, TOPIC_AUTHORIZATION_FAILED,
   * INVALID_ARGUMENT, BUFFER_FULL, ABORTED, CLOSED, or the last error after `timeout`
   */
  erase(key: KeyInput, options: EraseOptions = {}): Promise<AppendReceipt> {
    return this.#keys.erase(key, options)
  }

  /**
   * Checks with every broker whether the bytes of the key's latest erasure are gone. It needs the `delete` permission.
   * @returns null if the log has no erasure of the key
   * @throws VltavaError KEY_INDEX_REQUIRED, TOPIC_AUTHORIZATION_FAILED, INVALID_ARGUMENT, ABORTED, CLOSED, or
   * the last error after `timeout`
   */
  erasureStatus(key: KeyInput, options: ErasureStatusOptions = {}): Promise<ErasureStatus | null> {
    return this.#keys.erasureStatus(key, options)
  }

  /**
   * Reads the latest committed record of a key. The read is linearizable: it sees every write that any client committed before the
   * call, or else it fails. Only a `readFrom` that chooses another replica can return an older record.
   * @returns null if the key has no record, or its latest is a tombstone
   * @throws VltavaError KEY_INDEX_REQUIRED, DECODE_FAILED, REPLICA_BEHIND, INVALID_TOKEN, TOKEN_TRUNCATED, INVALID_ARGUMENT,
   * BUFFER_FULL, ABORTED, CLOSED, or the last error after `timeout`
   */
  get(key: KeyInput, options: GetOptions = {}): Promise<VersionedRecord<NonNullable<Value>, Key> | null> {
    return this.#keys.get(key, options) as Promise<VersionedRecord<NonNullable<Value>, Key> | null>
  }

  /**
   * Replaces the value of a key with what `change` returns for it, and starts over if another writer came first. At most one result
   * is stored. A client's updates of one key run one at a time.
   * @param change gets null for an absent key. It may run several times, so it should have no side effects. Throw to store nothing;
   * if its value turns out to be stale, it runs again.
   * @returns the receipt with the stored value. If `change` returned `UNCHANGED`, the call stores nothing, and returns the key's value
   * once it has confirmed that the value was current.
   * @throws VltavaError CONDITION_FAILED after the last of `attempts`; INVALID_VALUE if the result is invalid, if the schema would
   * transform it, or if the stored value has fields that the schema hides from `change`; otherwise what `change`, `get` or
   * `append` throws
   */
  update<Mark extends NonNullable<unknown> = never>(
    key: KeyInput,
    change: UpdateFunction<Value, ValueInput, Mark>,
    options?: UpdateOptions,
  ): Promise<UpdateOutcome<Value, Mark>>
  async update(
    key: KeyInput,
    change: (value: Value | null) => unknown,
    options: UpdateOptions = {},
    extra?: unknown,
  ): Promise<unknown> {
    if (extra !== undefined) refuseOptions(extra, 'update', THIRD_ARGUMENT)
    return await new KeyUpdate(this.#keys, change as (value: unknown) => unknown, options).run(key)
  }

  /**
   * Makes the cluster publish the value again and again, by a cron pattern or at an interval, until `cancelTimer(id)`. It replaces
   * the topic's timer with this id without losing or repeating a run, so a service can call it at each start.
   * @throws VltavaError INVALID_RECORD for an invalid or impossible pattern, or an unknown time zone; otherwise as
   * a delayed `send` does
   */
  schedule(
    id: string,
    value: ValueInput,
    options: ScheduleOptions<KeyInput> & ({ readonly cron: string } | { readonly every: Duration }),
  ): Promise<void>
  schedule(
    id: string,
    value: ValueInput,
    options: ScheduleOptions<KeyInput>,
    extra?: unknown,
  ): Promise<void> {
    return refuseExtraArgument(extra, 'schedule', THIRD_ARGUMENT) ?? this.#sender.schedule(id, value, options)
  }

  /**
   * Cancels a delayed record or a schedule of this topic. It also succeeds if there is no such timer, as when the record is already published.
   * @throws VltavaError as `Producer.cancelTimer` does
   */
  cancelTimer(timerId: string, options: TimerCallOptions = {}): Promise<void> {
    return this.#sender.cancelTimer(timerId, options)
  }

  /**
   * Lists the delayed records and schedules of this topic that are due first.
   * @throws VltavaError as `admin.timers.list` does
   */
  async listTimers(options: TopicListTimersOptions = {}): Promise<TimerList> {
    const { topic: _, ...table } = LIST_TIMERS_OPTIONS
    const resolved = resolveWithDurations(table, options, 'listTimers')
    return await this.#client.admin.timers.list({ ...resolved, topic: this.name })
  }

  /**
   * Starts a worker, which calls the handler for each record. The workers of one group share the partitions. With `exactlyOnce`, the
   * handler gets a `tx`, and the worker commits what the handler sends with it together with the offsets of the handled records.
   * @throws VltavaError INVALID_ARGUMENT, INVALID_GROUP_ID, INVALID_TOPIC, CLOSED. Later errors reject `worker.done`.
   */
  consume<Once = never, Given = unknown>(
    group: string,
    handler: ConsumeHandler<Value, Key, Once, Given>,
    options?: WorkerArgument<WorkerOptions<Value, Key>, Once, Given>,
  ): Worker
  consume(
    group: string,
    handler: ExactlyOnceHandler<Value, Key>,
    options: WorkerOptions<Value, Key> = {},
  ): Worker {
    const resolved = resolveWorkerOptions(this.name, group, options as WorkerOptions)
    return new Worker(this.#client, this.#format, resolved, requireHandler(handler, 'consume'))
  }

  /**
   * Starts a worker, which calls the handler with arrays of consecutive records of one partition. A batch that fails its last attempt
   * is split, so only a record that fails alone becomes a dead letter or stops the worker. With `exactlyOnce`, the handler gets a
   * `tx`, and the worker commits what the handler sends with it together with the offsets of the batch.
   * @throws VltavaError INVALID_ARGUMENT, INVALID_GROUP_ID, INVALID_TOPIC, CLOSED. Later errors reject `worker.done`.
   */
  consumeBatches<Once = never, Given = unknown>(
    group: string,
    handler: ConsumeBatchesHandler<Value, Key, Once, Given>,
    options?: WorkerArgument<BatchWorkerOptions<Value, Key>, Once, Given>,
  ): Worker
  consumeBatches(
    group: string,
    handler: ExactlyOnceBatchHandler<Value, Key>,
    options: BatchWorkerOptions<Value, Key> = {},
  ): Worker {
    const resolved = resolveBatchOptions(this.name, group, options)
    return new Worker(this.#client, this.#format, resolved, requireHandler(handler, 'consumeBatches'))
  }

  /**
   * Waits until a consumer group, in any process, has committed past the records. A worker commits as soon as it has finished
   * them, without waiting for its commit interval. A record that was skipped or became a dead letter also counts as passed.
   * @param receipts what `send` or `sendAll` returned, also after JSON, or a receipt's `token`. Without receipts, it waits for every
   * record that is in the topic now, and the options can take their place.
   * @throws VltavaError REQUEST_TIMED_OUT, with the committed offset and the likely cause; INCONSISTENT_GROUP_PROTOCOL for a queue;
   * UNKNOWN_TOPIC_ID if the topic was deleted; UNKNOWN_TOPIC_OR_PARTITION, GROUP_AUTHORIZATION_FAILED, TOPIC_AUTHORIZATION_FAILED,
   * INVALID_ARGUMENT, INVALID_GROUP_ID, INVALID_TOKEN, SERVER_BUSY, ABORTED, CLOSED
   */
  waitForGroup<Fields = object>(
    group: string,
    receipts?: ReceiptsOrOptions<Fields>,
    options?: WaitForGroupOptions,
  ): Promise<void>
  async waitForGroup(group: string, receiptsOrOptions?: unknown, options?: unknown): Promise<void> {
    requireGroupName(group, 'waitForGroup')
    await this.#client.groupWaits.wait(resolveWaitArguments(this.name, group, receiptsOrOptions, options))
  }

  /**
   * Starts a queue worker, which calls the handler for each record. The workers of one group share the records, so there can be more
   * workers than partitions, and a slow or failing record holds up no other. Without `orderByKey`, records run in no particular order.
   * @throws VltavaError INVALID_ARGUMENT, INVALID_GROUP_ID, INVALID_TOPIC, CLOSED. Later errors reject `worker.done`.
   */
  // `topic[method](...)` compiles only if `work`, `consume` and `consumeBatches` have matching type parameters.
  work<Result = never, _Given = unknown>(
    group: string,
    handler: WorkHandler<Value, Key, Result>,
    options: QueueWorkerOptions<Value, Key, Result> = {},
  ): QueueWorker {
    return startQueueWorker(this.#client, [this.#format], group, handler, options)
  }

  /**
   * Loads the latest value of each key into memory, and keeps it up to date until the table is closed.
   * @throws VltavaError BUFFER_FULL beyond `maxBytes`; DECODE_FAILED, REQUEST_TIMED_OUT, TRANSACTION_STILL_OPEN; INVALID_CONFIG if
   * `delete.retention.ms` is too short; UNKNOWN_TOPIC_OR_PARTITION, TOPIC_AUTHORIZATION_FAILED, INVALID_ARGUMENT, ABORTED, CLOSED
   */
  async table(
    options: TopicTableOptions<KeyInput> = {},
  ): Promise<Table<NonNullable<Value>, Key, NonNullable<ValueInput>, KeyInput>> {
    const { readFrom, ...rest } = requireObject(options, 'table')
    return await loadTable(
      clientTableSource(this.#format, this.#client, readFrom),
      rest,
      ({ key, value, signal, usesAppend }) =>
        usesAppend
          ? this.append(key as KeyInput, [value as ValueInput], { signal })
          : this.send(value as ValueInput, { key: key as KeyInput, signal }),
    )
  }

  /**
   * Names a job by its id or its receipt, to get its status or its result, or to cancel it. It sends no request.
   * @throws VltavaError INVALID_ARGUMENT, INVALID_GROUP_ID
   */
  job(options: JobOptions<KeyInput>): Job
  job(options: JobOptions<KeyInput>, extra?: unknown): Job {
    if (extra !== undefined) refuseOptions(extra, 'job', 'Put all options into the first argument.')
    return new Job(this.#keys, options)
  }

  /**
   * Reports the status of each job with this key, also of later ones, and then its changes until it ends. It checks once a second, so
   * it can miss a short state. A token needs only the `topic-key` scope. Leaving the loop or aborting `signal` ends it.
   * @throws VltavaError (from the loop) as `records` and `job.status` do
   */
  followJobs(options: FollowJobsOptions<KeyInput>): AsyncIterableIterator<JobUpdate<Value>> {
    return followJobs(this.#keys, (given) => this.records(given), options)
  }

  /**
   * Waits for what the handler of a job returns, in any process. The queue's workers need the option `results`.
   * @param job what `send` returned, also after JSON, or a `DelayedJob`
   * @throws VltavaError JOB_FAILED if the job is a dead letter; RESULT_UNAVAILABLE if it has ended and its outcome is unknown;
   * REQUEST_TIMED_OUT, with the job's state; KEY_INDEX_REQUIRED, UNKNOWN_TOPIC_OR_PARTITION, DECODE_FAILED,
   * TOPIC_AUTHORIZATION_FAILED, GROUP_AUTHORIZATION_FAILED, INVALID_ARGUMENT, ABORTED, CLOSED
   */
  result<Result>(job: JobAddress | DelayedJob, options: ResultOptions<Result>): Promise<Result> {
    return waitForResult(this.#client, this.name, job, options) as Promise<Result>
  }

  /**
   * Returns the key of a job's progress and result, for `records({ keys })` and for a token's scope. For a `DelayedJob`, or the
   * receipt of a delayed send, it waits until the job is published. Such a receipt needs the permissions of `job.status()`.
   * @throws VltavaError RESULT_UNAVAILABLE if it finds no such job; JOB_CANCELLED for the receipt of a job that was cancelled while
   * delayed; REQUEST_TIMED_OUT, GROUP_AUTHORIZATION_FAILED, TOPIC_AUTHORIZATION_FAILED, INVALID_ARGUMENT, ABORTED, CLOSED
   */
  resultKey(job: JobAddress | DelayedJob, options: ResultKeyOptions): Promise<string> {
    return findResultKey(this.#client, this.name, job, options)
  }

  /** Internal. `vltava/http` checks request bodies with the topic's codecs. */
  static formatOf(topic: Topic<unknown, unknown, never, never>): TopicFormat {
    return topic.#format
  }

  /** Internal. `vltava/http` follows a key from where the log ended when it got the key's latest record. */
  static getLatest<Value>(
    topic: Topic<Value>,
    key: string,
    timeoutMs: number,
  ): Promise<LatestRecord<NonNullable<Value>> | null> {
    return topic.#keys.getLatest(key, timeoutMs) as Promise<LatestRecord<NonNullable<Value>> | null>
  }

  /** Internal. Checks the topics of `client.work()`. */
  static formatsOf(client: TopicClient, topics: unknown): readonly TopicFormat[] {
    if (Array.isArray(topics) && [...topics].every((one) => one instanceof Topic && one.#client === client))
      return topics.map((one: Topic<unknown>) => one.#format)
    const detail = `work: the first argument must be an array of topics from this client's topic(), got ${showValue(topics)}.`
    throw new VltavaError('INVALID_ARGUMENT', detail)
  }

  /**
   * Reads the topic in a `for await` loop, without a group and without committing offsets.
   * @throws VltavaError INVALID_ARGUMENT, CLOSED
   */
  records(options: RecordsOptions<KeyInput> = {}): RecordStream<Value, Key> & RecordVersions {
    let consumer: Consumer | undefined
    const stream = new RecordStream<Value, Key>(this.#format, options, ({ topic, ...rest }) => {
      consumer = this.#client.createConsumer({
        topic,
        ...resolveWithDurations(CONSUMER_OPTIONS, rest, 'consumer'),
      })
      return consumer
    })
    // `versionOf` is no part of RecordStream, because the browser's reader cannot append, and need not carry the code for versions. A
    // version includes the topic's id. That is taken from the stream's latest consumer, because the client's metadata may already describe
    // a new topic of the same name (KEY-07).
    const versionOf: RecordVersions['versionOf'] = (record) => {
      const raw = requireObject(record?.raw, { call: 'versionOf', required: ['raw'] })
      return raw.value === null ? null : consumer!.tokenOf(raw)
    }
    return Object.assign(stream, { versionOf })
  }
}

const THIRD_ARGUMENT = 'Put all options into the third argument.'

/**
 * Returns a rejection if the argument has options, which the types do not catch in JavaScript or in a rest parameter. Like any failed
 * send, it fails the transaction.
 */
function refuseExtraArgument(
  extra: unknown,
  call: string,
  remedy: string,
  tx?: unknown,
): Promise<never> | null {
  if (extra === undefined) return null
  try {
    refuseOptions(extra, call, remedy)
    return null
  } catch (error) {
    return tx === undefined ? Promise.reject(error) : trackIn(tx, call, () => Promise.reject(error))
  }
}
